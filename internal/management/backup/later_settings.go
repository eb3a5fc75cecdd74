package backup

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/stream"
)

// changedParts says how two versions of a definition differ, so that an operator can find the mistake. It shows no
// value, since that may be a URL or a secret.
func changedParts(before, after *catalog.Destination) string {
	var parts []string
	oldTarget, errOld := kinds.TargetOf(before)
	newTarget, errNew := kinds.TargetOf(after)
	settings := changes.Change{Before: settingsOf(before), After: settingsOf(after)}.Settings()
	say := func(happened bool, words string, fields ...string) {
		if happened {
			parts = append(parts, words)
			settings = slices.DeleteFunc(settings, func(path string) bool {
				return slices.ContainsFunc(fields, func(field string) bool { return strings.Contains(path, field) })
			})
		}
	}
	if errOld == nil && errNew == nil && !stream.IsKey(after.Name) {
		say(oldTarget.LaneKey() != newTarget.LaneKey(), "new URL or address", ".url")
		say(!reflect.DeepEqual(oldTarget.Secrets(), newTarget.Secrets()), "new secret", "secret")
	}
	say(!before.SwitchedOff && after.SwitchedOff, "switched off", "switched_off")
	say(before.SwitchedOff && !after.SwitchedOff, "switched on", "switched_off")
	return cmp.Or(firstFew(append(parts, settings...), ", "), "other settings")
}

// settingsOf returns a definition as the API shows it, as far as it can be decoded.
func settingsOf(d *catalog.Destination) proto.Message {
	if stream.IsStream(d.Name) {
		s, _ := stream.Decode[stream.Stream](d.Target.Spec)
		return &sealanev1.Stream{
			RetentionMaxAge: durationpb.New(s.MaxAge),
			RetentionMaxlen: s.Maxlen,
			MaxBytes:        s.MaxBytes,
		}
	}
	if stream.IsSubscription(d.Name) {
		s, _ := stream.Decode[stream.Subscription](d.Target.Spec)
		options := &sealanev1.Subscription{}
		_ = proto.Unmarshal(s.Options, options)
		return options
	}
	shown, _ := convert.DestinationOf(&catalog.Version{Spec: *d})
	return shown
}

// changedPlatform names the settings that a change of the platform's definition has changed, if that is known.
func changedPlatform(before catalog.Command, after *catalog.SetPlatform) string {
	former, known := before.(*catalog.SetPlatform)
	was, is := &sealanev1.Platform{}, &sealanev1.Platform{}
	if !known || proto.Unmarshal(former.Spec, was) != nil || proto.Unmarshal(after.Spec, is) != nil {
		return ""
	}
	return ": " + cmp.Or(firstFew(changes.Change{Before: was, After: is}.Settings(), ", "), "other settings")
}

// maxNamed bounds the settings or IDs in the description of a change.
const maxNamed = 5

func firstFew(names []string, separator string) string {
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed:maxNamed], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, separator)
}
