package record

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// Message is what the client submitted, stored once for all generations. The payload is in Small, under KeyPayload if
// it is larger than SmallPayload, or in a stream's entry if the message shares it (see Partition).
type Message struct {
	ID             MessageID
	Namespace      string
	Destination    string
	Slot           uint32
	Lane           LaneID
	OrderingKey    string
	IdempotencyKey string
	ContentType    string
	TraceParent    string
	TraceState     string
	Headers        []Attribute
	Attributes     []Attribute
	PayloadHash    [32]byte
	PayloadBytes   uint64
	Small          []byte      // the payload, if it has at most SmallPayload bytes
	DeliverAt      policy.Time // as submitted
	ExpireAt       policy.Time // as submitted
	AcceptedAt     policy.Time
	AcceptedIndex  uint64
	Current        uint32 // newest generation
	Kept           uint32 // generations not yet trimmed
	TrimmedUnknown uint32 // attempts that were still UNKNOWN when their generation was trimmed
	MayBeDelivered bool   // a generation that was trimmed since may have been delivered

	// Source is nil unless a subscription made the message, or the message is a delayed publish that was appended.
	Source *Source

	// PayloadRemovedAt is when the payload was removed, or 0. Its size and hash stay, so that a repeated submit is
	// still recognized.
	PayloadRemovedAt policy.Time

	// ErasedAt is when the message's content was erased, or 0. PayloadRemovedAt is then set too, and PayloadHash is
	// cleared. The IdempotencyKey of a submitted message may then be a hash.
	ErasedAt policy.Time

	// Place is where the message stood in the order of its ordering key before its first replay, as an
	// OrderPlacePrefix. That replay stores it, because retention may remove the original generation.
	Place string

	KeyIndexed bool     // the message is in the index by idempotency key
	SharedIn   uint32   // the ID of the partition whose entry or MovedPayload has the payload, or 0
	KeyHash    [16]byte // the OrderHash of the ordering key, kept when an erasure removes the key itself

	// DeliveredAt is when a generation was delivered that retention has removed since. From apply version 12.
	DeliveredAt policy.Time
	// HadReceiverError is that of the generations that retention has removed. From apply version 14.
	HadReceiverError bool
	// Delayed has the labels, without the attributes, of a delayed publish that has not been appended.
	Delayed *stream.Labels
	OfEvent
	Slice Slice // of the payload that it shares
}

// Attribute is one name and value that the client gave with a message. The order of attributes is kept.
type Attribute struct{ Name, Value string }

// OwnsKey reports whether the message's idempotency key deduplicates submits to its destination. The key of a relayed
// message is the publisher's, and serves only to find it.
func OwnsKey(m *Message) bool { return m.IdempotencyKey != "" && m.Source == nil }

// ShownKey returns the idempotency key that the message was given, or "" if an erasure has removed it.
func ShownKey(m *Message) string {
	if m.ErasedAt != 0 {
		return ""
	}
	return m.IdempotencyKey
}

// StoredMessage reads a message's record, or returns nil. It does not find a message that exists only as a row of a
// LeaseRecord.
func StoredMessage(r Reader, space KeyBuilder, id MessageID) (*Message, error) {
	b, ok, err := r.Get(MessageKey(space, id.Local()))
	if err != nil || !ok {
		return nil, err
	}
	m, err := DecodeMessage(b)
	if err != nil {
		return nil, err
	}
	if m.ID != id {
		return nil, nil // another incarnation's id with the same local part: not this message
	}
	return m, nil
}

func EncodeMessage(space []byte, m *Message) []byte {
	e := NewRecordIn(space, 192+len(m.OrderingKey)+len(m.IdempotencyKey)+len(m.Small))
	e.source(m.Source)
	e.Raw(m.ID[:])
	e.Text(m.Namespace)
	e.Text(m.Destination)
	e.U32(m.Slot)
	e.U32(uint32(m.Lane))
	e.delayed(m.Delayed)
	e.Text(m.OrderingKey)
	e.Text(m.IdempotencyKey)
	e.optionalBool(tagKeyIndexed, m.KeyIndexed)
	e.Text(m.ContentType)
	e.Text(m.TraceParent)
	e.pairs(m.Attributes)
	e.Raw(m.PayloadHash[:])
	e.Uint(m.PayloadBytes)
	e.Time(m.DeliverAt)
	e.Time(m.ExpireAt)
	e.Time(m.AcceptedAt)
	e.Uint(m.AcceptedIndex)
	e.U32(m.Current)
	e.U32(m.Kept)
	e.U32(m.TrimmedUnknown)
	e.Bool(m.MayBeDelivered)
	e.optionalUint(tagDeliveredAt, uint64(m.DeliveredAt))
	e.optionalBool(tagHadReceiverError, m.HadReceiverError)
	e.Bytes(m.Small)
	e.optionalUint(tagSharedIn, uint64(m.SharedIn))
	e.optionalUint(tagPayloadRemoved, uint64(m.PayloadRemovedAt))
	e.optionalUint(tagErased, uint64(m.ErasedAt))
	if m.KeyHash != [16]byte{} {
		e.Optional(tagOrderHash, m.KeyHash[:])
	}
	e.Optional(tagOriginalPlace, []byte(m.Place))
	e.Optional(tagTraceState, []byte(m.TraceState))
	if len(m.Headers) > 0 {
		var list Encoder
		list.pairs(m.Headers)
		e.Optional(tagHeaders, list.B)
	}
	e.ofEvent(&m.OfEvent)
	e.optionalUints(tagSlice, m.Slice.From, m.Slice.Of)
	return e.B
}

// DecodeMessage does not copy the payload: Small refers to b.
func DecodeMessage(b []byte) (*Message, error) {
	d := OpenRecord("message", b)
	m := &Message{Source: d.source()}
	d.Fixed(m.ID[:])
	m.Namespace = d.Text()
	m.Destination = d.Text()
	m.Slot = d.U32()
	m.Lane = LaneID(d.U32())
	m.Delayed = d.delayed()
	m.OrderingKey = d.Text()
	m.IdempotencyKey = d.Text()
	m.KeyIndexed = d.optionalBool(tagKeyIndexed)
	m.ContentType = d.Text()
	m.TraceParent = d.Text()
	m.Attributes = d.pairs()
	d.Fixed(m.PayloadHash[:])
	m.PayloadBytes = d.Uint()
	m.DeliverAt = d.Time()
	m.ExpireAt = d.Time()
	m.AcceptedAt = d.Time()
	m.AcceptedIndex = d.Uint()
	m.Current = d.U32()
	m.Kept = d.U32()
	m.TrimmedUnknown = d.U32()
	m.MayBeDelivered = d.Bool()
	m.DeliveredAt = policy.Time(d.optionalUint(tagDeliveredAt, uint64(policy.MaxTime)))
	m.HadReceiverError = d.optionalBool(tagHadReceiverError)
	if n := d.Uint(); n > 0 {
		m.Small = d.take(n)
	}
	m.SharedIn = uint32(d.optionalUint(tagSharedIn, maxUint32))
	if m.SharedIn != 0 && m.Source == nil {
		d.fail("shares a payload and has no entry")
	}
	m.PayloadRemovedAt = policy.Time(d.optionalUint(tagPayloadRemoved, maxUint64))
	m.ErasedAt = policy.Time(d.optionalUint(tagErased, maxUint64))
	if hash := d.Optional(tagOrderHash); hash != nil {
		copy(m.KeyHash[:], hash)
		if len(hash) != len(m.KeyHash) || m.KeyHash == [16]byte{} {
			d.fail("malformed hash of an ordering key")
		}
	}
	m.Place = string(d.Optional(tagOriginalPlace))
	m.TraceState = string(d.Optional(tagTraceState))
	if b := d.Optional(tagHeaders); b != nil {
		list := Decoder{B: b}
		m.Headers = list.pairs()
		if list.Finish() != nil || m.Headers == nil {
			d.fail("malformed headers")
		}
	}
	m.OfEvent = d.ofEvent()
	d.optionalUints(tagSlice, &m.Slice.From, &m.Slice.Of)
	return m, d.Finish()
}

func (e *Encoder) pairs(list []Attribute) {
	e.Uint(uint64(len(list)))
	for _, a := range list {
		e.Text(a.Name)
		e.Text(a.Value)
	}
}

func (d *Decoder) pairs() (list []Attribute) {
	if n := d.Count(); n > 0 {
		list = make([]Attribute, n)
		for i := range list {
			list[i] = Attribute{Name: d.Text(), Value: d.Text()}
		}
	}
	return list
}

// DecodeDedup decodes the value under a DedupKey: the message that holds the idempotency key, and when the key expires.
func DecodeDedup(b []byte) (id MessageID, until policy.Time, err error) {
	d := OpenRecord("dedup", b)
	d.Fixed(id[:])
	until = d.Time()
	return id, until, d.Finish()
}
