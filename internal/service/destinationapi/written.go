package destinationapi

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/policy"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A stored definition has every default filled in, and a list of the settings that were written. Responses name the
// other settings in set_by_default. Every edit leaves those out and fills them in again, so that a changed default
// reaches the definition while a written value holds.

// defaultedFields are the settings that have a built-in default. http.header_case is not among them, because its
// default applies only to a new destination.
var defaultedFields = []string{
	"retry", "uncertainty", "circuit", "lane", "dead_letter", "retention", "idempotency_window", "follow_newest",
	"http.timeout", "http.status_verdicts", "http.webhook_id", "sqs.timeout", "sqs.webhook_id", "kafka.timeout",
	"nats.timeout", "redis.timeout", "redis.receipt_ttl", "grpc.timeout", "grpc.status.in_flight_bound",
}

const retryPreset = "retry.preset"

// within reports whether a field is the group, or one of its parts.
func within(field, group string) bool { return strings.HasPrefix(field+".", group+".") }

// defaultedIn returns the sorted defaultedFields that d sets, apart from those in except.
func defaultedIn(d *sealanev1.Destination, except ...[]string) []string {
	excepted := slices.Concat(except...)
	return slices.DeleteFunc(input.SetPaths(d.ProtoReflect()), func(field string) bool {
		return slices.Contains(excepted, field) ||
			!slices.ContainsFunc(defaultedFields, func(group string) bool { return within(field, group) })
	})
}

// without returns a copy of d that lacks the given fields.
func without(d *sealanev1.Destination, fields []string) *sealanev1.Destination {
	d = proto.CloneOf(d)
	for _, p := range pathsOf(fields) {
		p.Prune(d.ProtoReflect())
	}
	return d
}

// ownSettings returns a copy of a definition, as the API shows it, with only what was written.
func ownSettings(current *sealanev1.Destination) *sealanev1.Destination {
	d := without(withoutProfileValues(current), current.GetSetByDefault())
	d.SetByDefault = nil
	return d
}

// withoutRepeatedDefaults returns a request's definition without the defaults that it only carries over from a
// response. It carries them if it names them in set_by_default, or if it replaces the current version, which may be
// nil, and spells out every default of that version.
func withoutRepeatedDefaults(d, current, defaults *sealanev1.Destination, replaces bool) *sealanev1.Destination {
	given := defaultedIn(d)
	omitted := func(field string) bool { return !slices.Contains(given, field) }
	unnamed := func(field string) bool { return !slices.Contains(d.SetByDefault, field) }
	carried := slices.DeleteFunc(slices.Clone(given), unnamed)
	if len(carried) == 0 && replaces && !slices.ContainsFunc(current.GetSetByDefault(), omitted) {
		carried = current.GetSetByDefault()
		// Earlier releases also printed a default retention of dead letters.
		printed := d.GetDeadLetter().GetRetention().AsDuration() == catalog.DefaultDeadLetterKeep
		if printed && len(carried) > 0 && current.GetDeadLetter().GetRetention() == nil {
			d = without(d, []string{convert.DeadLetterRetention})
		}
	}
	// The value of such a field may depend on another that the request changes, so it is compared with what was read.
	var repeated, others []string
	for _, p := range pathsOf(carried) {
		is, _ := p.Get(d.ProtoReflect())
		was, _ := p.Get(current.ProtoReflect())
		if slices.Contains(current.GetSetByDefault(), p.String()) && is.Equal(was) {
			repeated = append(repeated, p.String())
		} else {
			others = append(others, p.String())
		}
	}
	d = without(d, repeated)
	return without(d, needless(d, d, others, defaults))
}

// recordWritten notes in spec which of its settings were written. given is the definition that spec was made of.
func (s *Service) recordWritten(spec *catalog.Destination, given *sealanev1.Destination, base *editBase) error {
	written := defaultedIn(given, spec.SetByProfile)
	spec.Written = written
	spec.RecordsWritten = true
	next := base.last
	next.Spec = *spec
	shown, defaults, err := s.showValues(&next)
	if err != nil {
		return err
	}
	// A written value can end up in another field. For example, an initial_backoff of zero is stored in the schedule.
	own := withoutProfileValues(shown)
	shown.SetByDefault = needless(own, shown, defaultedIn(own, written), defaults)
	spec.Written = defaultedIn(own, shown.SetByDefault)
	if changesOnlyTheRecord(base, spec, shown) {
		spec.Written = base.last.Spec.Written
		spec.RecordsWritten = false
	}
	return nil
}

// changesOnlyTheRecord reports whether the newest version is from before apply version 14, and the next one would
// differ from it only by recording what was written. Applying an unchanged file must not make such a version.
func changesOnlyTheRecord(base *editBase, spec *catalog.Destination, shown *sealanev1.Destination) bool {
	last := &base.last.Spec
	if base.current == nil || last.RecordsWritten || !bytes.Equal(spec.Defaults, last.Defaults) {
		return false
	}
	nowWritten := func(field string) bool { return slices.Contains(spec.Written, field) }
	// show changes these after showValues.
	ignored := []string{"set_by_default", "first_applied_at", "namespace_creation_id", "subscribe"}
	return !slices.ContainsFunc(base.current.GetSetByDefault(), nowWritten) &&
		proto.Equal(convert.SubscribeOf(spec.Subscribe), convert.SubscribeOf(last.Subscribe)) &&
		proto.Equal(without(shown, ignored), without(base.current, ignored))
}

// setByDefault returns the fields of a stored definition that show a built-in default.
func setByDefault(spec *catalog.Destination, shown, defaults *sealanev1.Destination) []string {
	if spec.RecordsWritten {
		return defaultedIn(shown, spec.Written, spec.SetByProfile)
	}
	// An older version does not say what was written. A value counts as written if the definition would be different
	// without it, or if it took the place of a platform's default.
	written := slices.Concat(spec.Written, input.SetPaths(defaults.ProtoReflect()))
	// A shard reads the default lifetime of such a version as not written, whoever gave it.
	written = slices.DeleteFunc(written, func(field string) bool {
		return field == "retry.lifetime" && spec.Retry.Lifetime == policy.DefaultRetry().Lifetime
	})
	former := slices.DeleteFunc(formerDefaults(spec, shown), func(f string) bool { return slices.Contains(written, f) })
	whole := without(shown, former)
	own := withoutProfileValues(whole)
	own = without(own, needless(own, whole, defaultedIn(own, written), defaults))
	return defaultedIn(shown, defaultedIn(own), spec.SetByProfile)
}

// formerDefaults returns the fields of a retry policy without a preset that have the defaults of such a policy. Earlier
// releases stored one whenever a retry field was written.
func formerDefaults(spec *catalog.Destination, shown *sealanev1.Destination) (fields []string) {
	if spec.Retry.Preset != policy.PresetNone {
		return nil
	}
	r := policy.DefaultRetry()
	former := &sealanev1.Destination{Retry: &sealanev1.RetryPolicy{
		MaxAttempts:    r.MaxAttempts,
		InitialBackoff: durationpb.New(min(r.InitialBackoff, spec.Retry.MaxBackoff)),
		Multiplier:     r.Multiplier,
		MaxBackoff:     durationpb.New(r.MaxBackoff),
	}}
	if spec.Uncertainty.AcceptDuplicates {
		former.Uncertainty = &sealanev1.UncertaintyPolicy{MaxRetries: spec.Retry.MaxAttempts - 1}
	}
	for _, p := range pathsOf(defaultedIn(former)) {
		was, _ := p.Get(former.ProtoReflect())
		if is, set := p.Get(shown.ProtoReflect()); set && is.Equal(was) {
			fields = append(fields, p.String())
		}
	}
	return fields
}

// needless returns those of the candidates without which the settings own are stored in the same way as whole.
func needless(own, whole *sealanev1.Destination, candidates []string, defaults *sealanev1.Destination) (list []string) {
	if len(candidates) == 0 {
		return nil
	}
	want := resolved(whole, whole, defaults)
	drop := func(fields ...string) bool {
		less := without(own, fields)
		same := want != nil && reflect.DeepEqual(want, resolved(less, whole, defaults))
		if same {
			own = less
			list = append(list, fields...)
		}
		return same
	}
	if drop(candidates...) {
		return list
	}
	// The preset goes first, because it keeps some of the platform's defaults from applying.
	if i := slices.Index(candidates, retryPreset); i >= 0 && drop(retryPreset) {
		candidates = slices.Concat(candidates[:i], candidates[i+1:])
	}
	// Most groups have only defaults, so trying each as a whole saves most of the work.
	for _, group := range defaultedFields {
		fields := slices.DeleteFunc(slices.Clone(candidates), func(field string) bool { return !within(field, group) })
		if len(fields) == 0 || drop(fields...) || len(fields) == 1 {
			continue
		}
		for _, field := range fields {
			drop(field)
		}
	}
	return list
}

// resolved returns the definition that would be stored for the settings own under the given defaults, with the signing
// settings of whole. It returns nil if that definition is invalid.
func resolved(own, whole, defaults *sealanev1.Destination) *catalog.Destination {
	d := proto.CloneOf(own)
	if _, err := applyProfile(d, nil, defaults); err != nil {
		return nil
	}
	keepHeaderCase(d, whole)
	if takesProfile(d) {
		setSigning(d, cmp.Or(whole.GetHttp().GetSigning(), whole.GetSqs().GetSigning()))
	}
	spec, err := convert.DestinationSpec(d)
	if err != nil {
		return nil
	}
	return new(spec.WithOutageDefaults(convert.GivenIn(d)))
}
