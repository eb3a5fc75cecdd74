package changes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/secrecy/conceal"
	"github.com/sealane/sealane/policy"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	hidden       = conceal.Hidden
	maxTextBytes = 1024
)

// Show returns the changed fields with their values. given is the definition in the request.
func (c Change) Show(given proto.Message) (list []*sealanev1.FieldChange) {
	paths, before, after := c.compare()
	set := settingsOf(given)
	isSetting := len(c.Settings()) > 0
	for _, path := range paths {
		list = append(list, &sealanev1.FieldChange{
			Field:   path,
			Before:  before[path].text(value{}),
			After:   after[path].text(before[path]),
			Omitted: isSetting && !set[path].IsValid(),
		})
	}
	return list
}

// Untouched returns the settings that keep their values although the definition in the request omits them.
func (c Change) Untouched(given proto.Message) (list []*sealanev1.FieldChange) {
	before, after, set := settingsOf(c.Before), settingsOf(c.After), settingsOf(given)
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if !set[path].IsValid() && before[path].Equal(after[path].Value) {
			text := before[path].text(value{})
			list = append(list, &sealanev1.FieldChange{Field: path, Before: text, After: text, Omitted: true})
		}
	}
	return list
}

// text shows a value. earlier is the value that it replaces, if any.
func (v value) text(earlier value) string {
	if !v.IsValid() {
		return ""
	}
	text := textOf(v.field, v.Value, earlier.Value)
	if len(text) > maxTextBytes {
		return strings.ToValidUTF8(text[:maxTextBytes-len("…")], "") + "…"
	}
	return text
}

func textOf(field protoreflect.FieldDescriptor, v, earlier protoreflect.Value) string {
	// The caller may see its settings, but the output of a dry run ends up in the logs of pipelines.
	if hide.ContentOf(field) == sealanev1.Content_SETTING {
		return hidden
	}
	if field.IsMap() {
		field = field.MapValue()
	}
	switch x := v.Interface().(type) {
	case protoreflect.List:
		items := make([]string, x.Len())
		for i := range items {
			items[i] = textOf(field, x.Get(i), protoreflect.Value{})
		}
		return "[" + strings.Join(items, ", ") + "]"
	case protoreflect.Message:
		return messageText(x.Interface())
	case protoreflect.EnumNumber:
		if known := field.Enum().Values().ByNumber(x); known != nil {
			return string(known.Name())
		}
	case []byte:
		return fmt.Sprintf("(%d bytes)", len(x))
	case uint32:
		if input.TakesUnlimited(field) && x == policy.Unlimited {
			return input.Unlimited
		}
	case string:
		if x == "" {
			return `""`
		}
		if isWebURL(field) {
			earlierURL, _ := earlier.Interface().(string)
			return conceal.URL(x, earlierURL)
		}
		return conceal.Text(x)
	}
	return v.String()
}

func messageText(m proto.Message) string {
	switch m := m.(type) {
	case *durationpb.Duration:
		return input.FormatDuration(m.AsDuration())
	case *timestamppb.Timestamp:
		return m.AsTime().Format(time.RFC3339Nano)
	case *structpb.ListValue:
		field := m.ProtoReflect().Descriptor().Fields().ByName("values")
		return textOf(field, m.ProtoReflect().Get(field), protoreflect.Value{})
	case *structpb.Value:
		return m.GetStringValue()
	case eventType:
		return m.GetName()
	case *sealanev1.SecretReference:
		if m.GetEnv() != "" {
			return "{env: " + conceal.Variable(m.GetEnv()) + "}"
		}
		if m.GetFile() != "" {
			return "{file: " + conceal.Text(m.GetFile()) + "}"
		}
	}
	return hidden
}

// isWebURL reports whether a field is an HTTP URL, whose path or query can hold a token. Validation allows no
// credentials in the URL of a broker or a queue.
func isWebURL(field protoreflect.FieldDescriptor) bool {
	switch field.ContainingMessage().Name() {
	case "NatsTarget", "RedisTarget", "SqsTarget":
		return false
	}
	return strings.HasSuffix(string(field.Name()), "url")
}
