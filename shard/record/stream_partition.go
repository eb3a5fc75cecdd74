package record

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// Part names a partition, or a subscription's cursor in one.
type Part struct {
	Namespace string
	Key       string // of the stream or the subscription
	Partition uint32
}

// Stream returns the partition that a cursor reads.
func (p Part) Stream() Part { return Part{p.Namespace, stream.Of(p.Key), p.Partition} }

// Partition is the state of one partition of a stream. Readers see the entries in (Trimmed, Head].
// A restore leaves a gap in their offsets, so count them with Len or Count.
//
// Shared payloads. From apply version 9, the message that a group makes of an entry stores no payload, because a copy
// for each group would multiply the bytes written. The message names the partition in Message.SharedIn and the
// offset in its Source. A message may outlive its entry's place in the stream, so trimming cannot simply delete the
// entry. A trimmed entry that a group may share is retained: its records stay under their keys, where readers no longer
// look. Retained entries lie in (Freed, Trimmed], and no group needs one after Shared. There is no
// reference count, which every lease and ack would have to write. Instead, KeyRetainedRun lists the retained entries by
// the time of their trim, and a later Release frees them.
//
// From apply version 10 the messages of endpoints in the same shard share payloads too. Those are always ordinary
// messages, so a trim looks them up, and retains an entry through Pushed if it finds one.
//
// From apply version 11 a freed entry leaves a MovedPayload for the messages that still need its payload.
type Partition struct {
	Part
	Head          uint64   // offset of the newest entry
	Trimmed       uint64   // entries through this offset have left the stream
	Bytes         uint64   // of the payloads that are kept
	DroppedUnread uint64   // entries that retention removed before they were read
	Revision      uint64   // counts the changes of definitions, and seeks
	Relayed       uint64   // see Cursor.Following
	Restored      []uint64 // the head at each restore of the shard; 0 or missing if the partition did not exist then
	Deleted       bool

	// Retained counts the retained entries, and RetainedBytes the bytes of their payloads.
	Retained, RetainedBytes uint64

	// Erasures counts the erasures that have begun. When it changes, a reader must read again any entries that it
	// holds.
	Erasures uint64

	// DroppedAt is when DroppedUnread last rose. From apply version 14.
	DroppedAt policy.Time

	// ReadThrough is the offset through which deleted subscriptions have read every entry. From apply version 14.
	ReadThrough uint64

	HiddenUntil  policy.Time // when the last idempotency key of an erased entry expires
	UndatedUntil policy.Time // once FirstRecorded is set, no Undated idempotency key expires later

	ID     uint32 // stands for the partition in the keys of its entries
	Shared uint64 // no group has made a message that shares the payload of a later entry
	Freed  uint64 // no entry through this offset is retained
	Pushed uint64 // like Shared, for endpoints

	// Moved counts the partition's records of MovedPayload, and MovedBytes the bytes of those payloads.
	Moved, MovedBytes uint64

	// Endpoints has the keys of all push subscriptions if a publish may relay to them, and is empty otherwise.
	Endpoints []string

	// LabelBytes is the sum of LabelBytes over the stored entries from offset LabelsFrom on. That is 0 until the first
	// publish of apply version 10, and 1 once publishes have counted all older entries.
	LabelBytes, LabelsFrom uint64

	Day OpenDay // from apply version 12

	// Delays is set by the first delayed publish, and Paired by the first entry of a pair. Other partitions are spared
	// the reads that those need. From apply version 14.
	Delays, Paired bool
	HasCopies      bool // set by the first entry with Originals

	FirstRecorded uint64 // the first offset of apply version 15, from which Spans and dated keys exist; or 0
	LastExpiring  uint64 // the newest offset from FirstRecorded on whose entry has an expire_at; or 0

	Departed []Departure  // oldest first
	Resets   []entryReset // oldest first; see EntryTime
	Gaps     []gap        // oldest first

	// These fields are not stored. They are valid only while one log entry is applied.
	Unlisted uint64  // entries retained by this log entry and not yet listed under KeyRetainedRun
	Release  Release // of the TrimEntries that is being applied
}

// Release is the part of a TrimEntries that concerns the entries that groups share. From apply version 9.
type Release struct {
	// Unused has a bit for each entry after UnusedAfter, lowest first. A bit is set if no group has a message of the
	// entry or can make one, so that the entry need not be retained.
	Unused      string
	UnusedAfter uint64
	Free        uint64    // the retained entries through this offset may be deleted
	Expand      MessageID // a lease record whose open rows have kept entries retained for too long
}

// Departure summarizes subscriptions that were deleted at about the same time. Retention still respects them for a
// grace period.
type Departure struct {
	Since, Until policy.Time // the time of the first deletion, and the end of the last one's grace period
	Floor        uint64      // the lowest of their positions
	Readers      stream.Readers
}

func EncodePartition(space []byte, p *Partition) []byte {
	e := NewRecordIn(space, 96)
	e.part(p.Part)
	e.Uints(uint64(p.ID), p.Head, p.Trimmed, p.Bytes, p.DroppedUnread, p.Revision, p.Relayed)
	e.Bool(p.Deleted)
	e.Uint(uint64(len(p.Restored)))
	e.Uints(p.Restored...)
	e.departures(p.Departed)
	e.optionalUints(tagShared, p.Shared, p.Freed, p.Retained, p.RetainedBytes)
	e.optionalUints(tagErasedEntries, p.Erasures, uint64(p.HiddenUntil))
	e.entryResets(p.Resets)
	e.gaps(p.Gaps)
	e.optionalUint(tagPushed, p.Pushed)
	e.optionalTexts(tagEndpoints, p.Endpoints)
	e.optionalUints(tagLabelBytes, p.LabelBytes, p.LabelsFrom)
	e.optionalUints(tagMoved, p.Moved, p.MovedBytes)
	e.openDay(&p.Day)
	e.optionalUint(tagDroppedAt, uint64(p.DroppedAt))
	e.optionalUint(tagReadThrough, p.ReadThrough)
	e.optionalBool(tagDelayed, p.Delays)
	e.optionalBool(tagVersioned, p.Paired)
	e.optionalBool(tagHasCopies, p.HasCopies)
	e.optionalUint(tagFirstRecorded, p.FirstRecorded)
	e.optionalUint(tagLastExpiring, p.LastExpiring)
	e.optionalUint(tagUndatedUntil, uint64(p.UndatedUntil))
	return e.B
}

// MayExpireAfter reports whether an entry after an offset may have an expire_at.
func (p *Partition) MayExpireAfter(offset uint64) bool {
	return p.FirstRecorded == 0 || offset+1 < p.FirstRecorded || offset < p.LastExpiring
}

func DecodePartition(b []byte) (*Partition, error) {
	p := &Partition{}
	return p, DecodePartitionInto(p, b)
}

// DecodePartitionInto is DecodePartition into a record of the caller's.
func DecodePartitionInto(p *Partition, b []byte) error {
	d := OpenRecord("partition", b)
	*p = Partition{
		Part:          d.part(),
		ID:            d.U32(),
		Head:          d.Uint(),
		Trimmed:       d.Uint(),
		Bytes:         d.Uint(),
		DroppedUnread: d.Uint(),
		Revision:      d.Uint(),
		Relayed:       d.Uint(),
		Deleted:       d.Bool(),
	}
	for range d.Count() {
		p.Restored = append(p.Restored, d.Uint())
	}
	p.Departed = d.departures()
	d.optionalUints(tagShared, &p.Shared, &p.Freed, &p.Retained, &p.RetainedBytes)
	var hiddenUntil uint64
	d.optionalUints(tagErasedEntries, &p.Erasures, &hiddenUntil)
	p.HiddenUntil = policy.Time(hiddenUntil)
	p.Resets = d.entryResets()
	p.Gaps = d.gaps()
	p.Pushed = d.optionalUint(tagPushed, maxUint64)
	p.Endpoints = d.optionalTexts(tagEndpoints)
	d.optionalUints(tagLabelBytes, &p.LabelBytes, &p.LabelsFrom)
	d.optionalUints(tagMoved, &p.Moved, &p.MovedBytes)
	d.openDay(&p.Day)
	p.DroppedAt = policy.Time(d.optionalUint(tagDroppedAt, maxUint64))
	p.ReadThrough = d.optionalUint(tagReadThrough, maxUint64)
	p.Delays = d.optionalBool(tagDelayed)
	p.Paired = d.optionalBool(tagVersioned)
	p.HasCopies = d.optionalBool(tagHasCopies)
	p.FirstRecorded = d.optionalUint(tagFirstRecorded, maxUint64)
	p.LastExpiring = d.optionalUint(tagLastExpiring, maxUint64)
	p.UndatedUntil = policy.Time(d.optionalUint(tagUndatedUntil, uint64(policy.MaxTime)))
	return d.Finish()
}

func (e *Encoder) part(p Part) {
	e.Texts(p.Namespace, p.Key)
	e.U32(p.Partition)
}

func (d *Decoder) part() Part {
	return Part{Namespace: d.Text(), Key: d.Text(), Partition: d.U32()}
}

func (e *Encoder) departures(all []Departure) {
	var field Encoder
	for _, d := range all {
		r := &d.Readers
		field.Time(d.Since)
		field.Time(d.Until)
		field.Uints(d.Floor, uint64(r.Groups), uint64(r.Pushes), uint64(r.EventStores), r.Longest)
	}
	e.Optional(tagDeparted, field.B)
}

func (d *Decoder) departures() (all []Departure) {
	field := Decoder{B: d.Optional(tagDeparted)}
	for len(field.B) > 0 && field.err == nil {
		all = append(all, Departure{
			Since: field.Time(),
			Until: field.Time(),
			Floor: field.Uint(),
			Readers: stream.Readers{
				Groups:      int(field.U32()),
				Pushes:      int(field.U32()),
				EventStores: int(field.U32()),
				Longest:     field.Uint(),
			},
		})
	}
	if field.err != nil {
		d.fail("malformed departures")
	}
	return all
}
