package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"

	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// Limits of what a caller can put into a line.
const (
	maxTextBytes     = 256
	maxItems         = 16
	maxChangedFields = 64
	maxObjects       = 64
)

// shownTexts are the text fields that a line may hold, at any depth. Numbers, flags, enums and times are always shown.
var shownTexts = []protoreflect.Name{
	"confirms", "destination", "entry_id", "error", "error_class", "event_type", "event_types", "from_node_id", "id",
	"message_id", "message_ids", "name", "namespace", "node_id", "operation_id", "paths", "peer_address", "reason",
	"roles", "scheme", "selector", "stream", "streams", "subscription", "to", "to_node_id", "update_mask",
	"user", "version",
}

// shownMessages are the message fields whose contents may be recorded, in addition to the parameters of operations.
// Definitions are left out, because even a URL may contain a secret.
var shownMessages = []protoreflect.Name{"change", "filter", "quota", "update_mask"}

// describe returns the fields of a request that are safe to record, or nil.
func describe(request proto.Message) json.RawMessage {
	out, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(shown(request.ProtoReflect()).Interface())
	if err != nil || string(out) == "{}" {
		return nil // JSON has no form for an invalid time or mask
	}
	return out
}

// shown returns a copy of a message with only the fields that may appear in the audit log.
func shown(m protoreflect.Message) protoreflect.Message {
	out := m.New()
	for f, v := range m.Range {
		isText := f.Kind() == protoreflect.StringKind && slices.Contains(shownTexts, f.Name())
		switch {
		case isText && f.IsList():
			list := out.Mutable(f).List()
			for i := range min(v.List().Len(), maxItems) {
				item := text(v.List().Get(i).String())
				if f.Name() == "update_mask" { // a path may end in a map key, which can hold a secret
					item = conceal.Key(item)
				}
				list.Append(protoreflect.ValueOfString(item))
			}
		case isText:
			out.Set(f, protoreflect.ValueOfString(text(v.String())))
		case f.IsList(), f.IsMap(), f.Kind() == protoreflect.StringKind, f.Kind() == protoreflect.BytesKind:
		case f.Message() == nil:
			out.Set(f, v)
		case isShownMessage(f):
			out.Set(f, protoreflect.ValueOfMessage(shown(v.Message())))
		}
	}
	return out
}

func isShownMessage(f protoreflect.FieldDescriptor) bool {
	if oneof := f.ContainingOneof(); oneof != nil && oneof.Name() == "parameters" {
		return true
	}
	kind := f.Message().FullName()
	return kind == "google.protobuf.Timestamp" || kind == "google.protobuf.Duration" ||
		slices.Contains(shownMessages, f.Name())
}

// objectOf returns kind/name for what a call acts on, or only the kind if it has no name.
func objectOf(kind string, request, response proto.Message) string {
	m := request.ProtoReflect()
	name := cmp.Or(textField(m, "name"), textField(m, "id"), textField(m, "node_id"), textField(m, "operation_id"))
	if f := m.Descriptor().Fields().ByName(protoreflect.Name(kind)); name == "" && f != nil && f.Message() != nil {
		name = textField(m.Get(f).Message(), "name") // a definition may carry its own name
	}
	if _, ok := request.(*sealanev1.CreateApiKeyRequest); ok { // the names of keys are not unique
		created, _ := response.(*sealanev1.CreateApiKeyResponse)
		name = created.GetApiKey().GetId()
	}
	return objectName(kind, name)
}

func objectName(kind, name string) string {
	if name == "" {
		return kind
	}
	return kind + "/" + text(name)
}

// objectsOf names the definitions of a dry run, each once.
func objectsOf(dryRun *sealanev1.PreviewApplyResponse) (names []string) {
	for _, d := range dryRun.GetDefinitions() {
		names = append(names, objectName(d.GetKind(), d.GetName()))
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if more := len(names) - maxObjects; more > 0 {
		return slices.Concat(names[:maxObjects], []string{fmt.Sprintf("and %d more", more)})
	}
	return names
}

func textField(m protoreflect.Message, name protoreflect.Name) string {
	if f := m.Descriptor().Fields().ByName(name); f != nil {
		return m.Get(f).String()
	}
	return ""
}

// text prepares a caller's text for the audit log: it truncates the text, makes it valid UTF-8, and redacts secrets.
// The result shares no memory with the request.
func text(s string) string {
	if len(s) > maxTextBytes {
		s = strings.ToValidUTF8(s[:maxTextBytes], "") + "…"
	}
	return strings.Clone(conceal.Text(strings.ToValidUTF8(s, "?")))
}

// lastHops shortens an X-Forwarded-For value by dropping hops from the left, because the nearest and most trustworthy
// proxy writes the right end.
func lastHops(s string) string {
	for len(s) > maxTextBytes {
		_, s, _ = strings.Cut(s, ",")
	}
	return text(strings.TrimSpace(s))
}
