package record

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// StreamEntry is one entry of a partition.
type StreamEntry struct {
	Offset uint64
	At     policy.Time
	stream.Labels
	OrderingKey    string
	IdempotencyKey string
	ContentType    string
	TraceParent    string
	TraceState     string
	PayloadHash    [32]byte
	PayloadBytes   uint64
	Payload        []byte // left out by a scan if it is larger than SmallPayload; see Partition.LoadPayload

	KeyUntil policy.Time // when its idempotency key expires
	ErasedAt policy.Time // 0 unless the entry was erased
	ExpireAt policy.Time // of each message that is made of it; 0: none
	// Repeated marks an entry that the cluster from before a restore may have appended too: that of a delayed publish,
	// or a lost event. Its messages are possible duplicates.
	Repeated bool

	Given      stream.EventID // the ID of a delayed or lost event, or zero; from apply version 15, like Originals
	Originals  stream.Originals
	OriginalAt policy.Time // see OfEvent
	Slice      Slice       // not stored; see In
}

// entryOverhead is the Size of an empty entry.
const entryOverhead = 128

// Size estimates the bytes that the entry takes in a record or a response.
func (e *StreamEntry) Size() int {
	n := entryOverhead + int(e.PayloadBytes) + len(e.EventType) + len(e.Origin) + len(e.OrderingKey) +
		len(e.IdempotencyKey) + len(e.ContentType) + len(e.TraceParent) + len(e.TraceState)
	for _, a := range e.Attributes {
		n += 8 + len(a.Name) + len(a.Value)
	}
	for _, version := range e.Versions {
		n += 2 + len(version)
	}
	for _, part := range e.Parts {
		n += 4 + len(part.Type) + len(part.Hash)
	}
	return n + len(e.Originals)
}

// Erased reports whether the entry was erased. Only its offset and time may be shown then. Two things keep an erased
// entry from coming back: an erasure mark stops a late Relay, and a hash of the idempotency key stops a publisher's
// retry.
func (e *StreamEntry) Erased() bool { return e.ErasedAt != 0 }

// SelectedBy reports whether a subscription with this filter reads the entry.
func (e *StreamEntry) SelectedBy(f *stream.Filter) bool {
	return !e.Erased() && f.MatchesAt(e.Labels, e.Offset)
}

// Outline returns a copy of an entry without its payload, which is enough to tell who takes it.
func Outline(e *StreamEntry) *StreamEntry {
	outline := *e
	outline.Payload = nil
	return &outline
}

// CastAttributes converts between the attributes of messages and those of entries.
func CastAttributes[To, From ~struct{ Name, Value string }](list []From) (out []To) {
	for _, a := range list {
		out = append(out, To(a))
	}
	return out
}

// Entry appends an entry. payload is what the record itself holds, which is nothing for a payload that is stored
// separately.
func (e *Encoder) Entry(v *StreamEntry, payload []byte) {
	e.Labels(v)
	e.optionalUint(tagErased, uint64(v.ErasedAt))
	e.optionalUint(tagEntryExpireAt, uint64(v.ExpireAt))
	if v.Whole {
		e.optionalTexts(tagWholeVersions, v.Versions)
	} else {
		e.optionalTexts(tagVersions, v.Versions)
	}
	e.optionalBool(tagRepeated, v.Repeated)
	e.Optional(tagParts, PackParts(v.Parts))
	e.given(v.Given)
	e.Optional(tagOriginals, []byte(v.Originals))
	e.optionalUint(tagOriginalAt, uint64(v.OriginalAt))
	e.Bytes(payload)
}

// Labels appends the part of an entry that precedes its optional fields and its payload.
func (e *Encoder) Labels(v *StreamEntry) {
	e.Uints(v.Offset, v.PayloadBytes)
	e.Time(v.At)
	e.Time(v.KeyUntil)
	e.Texts(v.EventType, v.Origin, v.OrderingKey, v.IdempotencyKey, v.ContentType, v.TraceParent, v.TraceState)
	e.Uint(uint64(len(v.Attributes)))
	for _, a := range v.Attributes {
		e.Texts(a.Name, a.Value)
	}
	e.Raw(v.PayloadHash[:])
}

// Entry reads what Encoder.Entry wrote. It does not copy the payload.
func (d *Decoder) Entry() StreamEntry {
	v := StreamEntry{
		Offset:         d.Uint(),
		PayloadBytes:   d.Uint(),
		At:             d.Time(),
		KeyUntil:       d.Time(),
		Labels:         stream.Labels{EventType: d.Text(), Origin: d.Text()},
		OrderingKey:    d.Text(),
		IdempotencyKey: d.Text(),
		ContentType:    d.Text(),
		TraceParent:    d.Text(),
		TraceState:     d.Text(),
	}
	for range d.Count() {
		v.Attributes = append(v.Attributes, stream.Attribute{Name: d.Text(), Value: d.Text()})
	}
	d.Fixed(v.PayloadHash[:])
	v.ErasedAt = policy.Time(d.optionalUint(tagErased, uint64(policy.MaxTime)))
	v.ExpireAt = policy.Time(d.optionalUint(tagEntryExpireAt, uint64(policy.MaxTime)))
	v.Versions = d.optionalTexts(tagWholeVersions)
	v.Whole = v.Versions != nil
	if !v.Whole {
		v.Versions = d.optionalTexts(tagVersions)
	}
	v.Repeated = d.optionalBool(tagRepeated)
	v.Parts = d.parts()
	v.Given = d.given()
	v.Originals = stream.Originals(d.Optional(tagOriginals))
	v.OriginalAt = policy.Time(d.optionalUint(tagOriginalAt, uint64(policy.MaxTime)))
	v.Payload = d.take(d.Uint())
	return v
}

func DecodeEntry(b []byte) (*StreamEntry, error) {
	d := OpenRecord("stream entry", b)
	v := d.Entry()
	return &v, d.Finish()
}

// Published is the record of an entry's idempotency key. It outlives the entry, so it holds fingerprints to compare a
// repeated publish with.
type Published struct {
	Offset, Index uint64
	Until         policy.Time // when the idempotency key expires
	Fingerprints  [len(ComparedFields)]uint64
	At            policy.Time // when the entry was published, for its event ID; 0 before apply version 9
	Delayed       MessageID   // the scheduled message that became the entry, if any
	// Given and DeliverAt are those of that message. From apply version 15.
	Given     stream.EventID
	DeliverAt policy.Time
}

// EventID returns the ID of the event that has used the key in a partition.
func (f *Published) EventID(p Part) stream.EventID {
	return p.EventID(&StreamEntry{Offset: f.Offset, At: f.At, Given: f.Given})
}

// ComparedFields names the fields of an entry that Published.Fingerprints stand for, in the same order.
var ComparedFields = [...]string{"payload", "content_type", "event_type", "origin_stream", "attributes"}

func (f *Published) Encode(space []byte) []byte {
	e := NewRecordIn(space, 64)
	e.Uints(f.Offset, f.Index)
	e.Time(f.Until)
	e.Uints(f.Fingerprints[:]...)
	e.optionalUint(tagPublishedAt, uint64(f.At))
	if !f.Delayed.IsZero() {
		e.Optional(tagDelayed, f.Delayed[:])
	}
	e.given(f.Given)
	e.optionalUint(tagDeliverAt, uint64(f.DeliverAt))
	return e.B
}

func DecodePublished(b []byte) (*Published, error) {
	d := OpenRecord("entry key", b)
	f := &Published{
		Offset: d.Uint(),
		Index:  d.Uint(),
		Until:  d.Time(),
	}
	for i := range f.Fingerprints {
		f.Fingerprints[i] = d.Uint()
	}
	f.At = policy.Time(d.optionalUint(tagPublishedAt, uint64(policy.MaxTime)))
	if id := d.Optional(tagDelayed); id != nil {
		copy(f.Delayed[:], id)
		if len(id) != IDBytes || f.Delayed.IsZero() {
			d.fail("malformed ID of a delayed publish")
		}
	}
	f.Given = d.given()
	f.DeliverAt = policy.Time(d.optionalUint(tagDeliverAt, uint64(policy.MaxTime)))
	return f, d.Finish()
}
