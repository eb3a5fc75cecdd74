package request

import (
	"fmt"
	"maps"
	"strings"
	"unicode"
	"unicode/utf8"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Limits of the event types that a stream declares.
const (
	maxDeclaredTypes   = 256
	maxTypeDescription = 512
	maxDeclaredBytes   = 32 << 10
)

// withEventType adds the event type of a submit to its attributes.
func (c *Checker) withEventType(attributes map[string]string, eventType string) map[string]string {
	if eventType == "" {
		return attributes
	}
	given, taken := attributes[record.AttributeEventType]
	switch {
	case !ValidLabel(eventType):
		c.label("event_type", eventType)
	case taken && given != eventType:
		c.Fail("event_type", "is %q, and the attribute %s, which carries it, is %q", Clipped(eventType),
			record.AttributeEventType, Clipped(given))
	case !taken && len(attributes) == record.MaxAttributes:
		c.Fail("event_type", "counts as an attribute, and the limit of %d is reached", record.MaxAttributes)
	default:
		all := map[string]string{record.AttributeEventType: eventType}
		maps.Copy(all, attributes)
		return all
	}
	return attributes
}

// TypePattern validates a listing's event type filter: a comma-separated list of event types or prefixes.
func (c *Checker) TypePattern(field, pattern string) string {
	if !ValidLabel(strings.TrimSuffix(strings.ReplaceAll(pattern, "*,", ","), "*")) {
		c.Fail(field, "is %q, which is neither a valid name nor a prefix such as order.*", Clipped(pattern))
	}
	return pattern
}

// DeclaredTypes checks the event types of a stream and returns their stored form.
func (c *Checker) DeclaredTypes(field string, types []*sealanev1.EventType) (out []stream.EventType) {
	if len(types) > maxDeclaredTypes {
		c.Fail(field, "has %d entries, the limit is %d", len(types), maxDeclaredTypes)
		return nil
	}
	seen, total := map[string]bool{}, 0
	for i, t := range types {
		one := c.DeclaredType(fmt.Sprintf("%s[%d]", field, i), t, seen)
		total += len(one.Name) + len(one.Description)
		out = append(out, one)
	}
	if total > maxDeclaredBytes {
		c.Fail(field, "has %d bytes of names and descriptions together, the limit is %d", total, maxDeclaredBytes)
	}
	return out
}

// Described is the name and description of an event type, as declared by a stream or by the platform's catalog.
type Described interface {
	GetName() string
	GetDescription() string
}

// DeclaredType validates one event type of a list. It adds the name to seen, in order to detect duplicates.
func (c *Checker) DeclaredType(field string, t Described, seen map[string]bool) stream.EventType {
	name := t.GetName()
	text := strings.TrimSpace(t.GetDescription())
	switch {
	case name == "":
		c.Fail(field+".name", "is required")
	case seen[name]:
		c.Fail(field+".name", "is %q, which is declared twice", Clipped(name))
	default:
		c.label(field+".name", name)
	}
	if len(text) > maxTypeDescription || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		c.Fail(field+".description", "must be one line of at most %d bytes of UTF-8", maxTypeDescription)
	}
	seen[name] = true
	return stream.EventType{Name: name, Description: text}
}

// DeclaredAttributes checks the attributes of the platform's catalog, and trims their descriptions.
func (c *Checker) DeclaredAttributes(field string, all []*sealanev1.CatalogAttribute) {
	if len(all) > record.MaxAttributes {
		c.Fail(field, "has %d entries, the limit is %d", len(all), record.MaxAttributes)
		return
	}
	seen := map[string]bool{}
	for i, a := range all {
		before := len(c.Violations)
		a.Description = c.DeclaredType(fmt.Sprintf("%s[%d]", field, i), a, seen).Description
		if len(c.Violations) == before {
			c.attributes(field, map[string]string{a.Name: ""})
		}
	}
}

// EventID reads the event ID of an entry.
func (c *Checker) EventID(field, text string) stream.EventID {
	id, ok := stream.ParseEventID(text)
	if !ok {
		c.Fail(field, "is %q, want %s and 40 digits or lower-case letters, as a publish returns it", Clipped(text),
			stream.EventIDPrefix)
	}
	return id
}

// Entry is a request's reference to a stream entry, by entry ID or by event ID.
type Entry struct {
	stream.EntryID
	ByEvent bool
	Event   stream.EventID
}

// Is reports whether the entry at this offset, published at the given time, is the entry that the request means. An
// event ID includes the publish time, so it does not match a later entry that reuses the offset.
func (e Entry) Is(publishedAt policy.Time) bool {
	return !e.ByEvent || e.Event.PublishedAt() == publishedAt
}

// EntryOrEvent is like EntryID, but also accepts an event ID. The caller must check that an event ID belongs to the
// right stream.
func (c *Checker) EntryOrEvent(field, text string, partitions int) Entry {
	if !strings.HasPrefix(text, stream.EventIDPrefix) {
		return Entry{EntryID: c.EntryID(field, text, partitions)}
	}
	id := c.EventID(field, text)
	return Entry{EntryID: id.Entry(), ByEvent: true, Event: id}
}
