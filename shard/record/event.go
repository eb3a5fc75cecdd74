package record

import (
	"cmp"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// Source identifies the stream entry that a subscription made a message of.
type Source struct {
	Subscription string // the subscription's key; the stream's for a delayed publish
	Entry        stream.EntryID
	PublishedAt  policy.Time
	EventType    string
	Origin       string
}

// AttributeEventType is the attribute in which a destination receives the event type of an entry, unless the publisher
// used that name.
const AttributeEventType = "event-type"

// AttributeTest, with the value "true", marks a message by which somebody tries a receiver.
const AttributeTest = "test-event"

// EventID returns the event ID that has the position and the time of the entry that s names.
func EventID(s *Source, namespace string) stream.EventID {
	return stream.NewEventID(namespace, s.Subscription, s.Entry, s.PublishedAt)
}

// EventID is the event ID of an entry. p may name the stream or one of its subscriptions.
func (p Part) EventID(e *StreamEntry) stream.EventID {
	if !e.Given.IsZero() {
		return e.Given
	}
	return stream.NewEventID(p.Namespace, p.Key, stream.EntryID{Partition: p.Partition, Offset: e.Offset}, e.At)
}

// EventID is the event ID of the entry that the message was made of, or else the message's own ID.
func (m *Message) EventID() string { return m.OfEvent.ID(m.ID, m.Source, m.Namespace) }

// OfEvent is what a message keeps of its event, beside its content. From apply version 15.
type OfEvent struct {
	Given     stream.EventID // zero unless the event was delayed, or lost in a restore
	Originals stream.Originals
	// OriginalAt is when the event that this is a copy of was published, or what a restore has lost was first sent. It
	// is 0 for an export, and if Given has that time.
	OriginalAt policy.Time
	// Whole is set only for a message that is going to be an entry, and says that it is not one of a pair.
	Whole bool
	Parts stream.Parts // of the payload of such a message
}

// ID returns the event ID of a message.
func (o *OfEvent) ID(message MessageID, s *Source, namespace string) string {
	switch {
	case !o.Given.IsZero():
		return o.Given.String()
	case s == nil:
		return message.String()
	}
	return EventID(s, namespace).String()
}

// PublishedAt returns the Publication.At of an event whose entry was appended at a time.
func (o *OfEvent) PublishedAt(appendedAt policy.Time) policy.Time {
	return cmp.Or(o.OriginalAt, o.Given.PublishedAt(), appendedAt)
}

func (e *Encoder) ofEvent(o *OfEvent) {
	e.given(o.Given)
	e.Optional(tagOriginals, []byte(o.Originals))
	e.optionalBool(tagWhole, o.Whole)
	e.Optional(tagParts, PackParts(o.Parts))
	e.optionalUint(tagOriginalAt, uint64(o.OriginalAt))
}

func (d *Decoder) ofEvent() OfEvent {
	return OfEvent{
		Given:      d.given(),
		Originals:  stream.Originals(d.Optional(tagOriginals)),
		Whole:      d.optionalBool(tagWhole),
		Parts:      d.parts(),
		OriginalAt: policy.Time(d.optionalUint(tagOriginalAt, uint64(policy.MaxTime))),
	}
}

func (e *Encoder) given(id stream.EventID) {
	if !id.IsZero() {
		e.Optional(tagGiven, id[:])
	}
}

func (d *Decoder) given() (id stream.EventID) {
	if b := d.Optional(tagGiven); b != nil && (copy(id[:], b) != len(id) || len(b) != len(id) || id.IsZero()) {
		d.fail("malformed event ID")
	}
	return id
}

// EncodeGivenOffset returns the value under a GivenKey.
func EncodeGivenOffset(space []byte, offset uint64) []byte {
	e := NewRecordIn(space, 0)
	e.Uint(offset)
	return e.B
}

func DecodeGivenOffset(b []byte) (*uint64, error) {
	d := OpenRecord("offset of an event", b)
	offset := d.Uint()
	return &offset, d.Finish()
}

// EventType is the event type of the entry that the message was made of. A directly submitted message has its type in
// an attribute.
func (m *Message) EventType() string {
	if m.Source != nil {
		return m.Source.EventType
	}
	if m.Delayed != nil {
		return m.Delayed.EventType
	}
	for _, a := range m.Attributes {
		if a.Name == AttributeEventType {
			return a.Value
		}
	}
	return ""
}

func (e *Encoder) source(s *Source) {
	if s != nil {
		field := Encoder{B: make([]byte, 0, 128)}
		field.Texts(s.Subscription, s.EventType, s.Origin)
		field.Uints(uint64(s.Entry.Partition), s.Entry.Offset)
		field.Time(s.PublishedAt)
		e.Optional(tagSource, field.B)
	}
}

func (d *Decoder) source() *Source {
	field := Decoder{B: d.Optional(tagSource)}
	if field.B == nil {
		return nil
	}
	s := &Source{
		Subscription: field.Text(),
		EventType:    field.Text(),
		Origin:       field.Text(),
		Entry:        stream.EntryID{Partition: field.U32(), Offset: field.Uint()},
		PublishedAt:  field.Time(),
	}
	if field.Finish() != nil {
		d.fail("malformed source")
	}
	return s
}

func (e *Encoder) delayed(l *stream.Labels) {
	if l != nil {
		e.optionalTexts(tagDelayed, append([]string{l.EventType, l.Origin}, l.Versions...))
	}
}

func (d *Decoder) delayed() *stream.Labels {
	texts := d.optionalTexts(tagDelayed)
	switch len(texts) {
	case 0:
		return nil
	case 1:
		d.fail("malformed labels of a delayed publish")
		return nil
	}
	return &stream.Labels{EventType: texts[0], Origin: texts[1], Versions: append([]string(nil), texts[2:]...)}
}
