package txn

import (
	"fmt"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// EntryBudget bounds what the stream commands of one log entry read and write beyond their own size, in bytes. A small
// command can copy many payloads, and all that an entry writes must fit one storage batch.
const EntryBudget = 4 << 20

// streamState holds the partitions and cursors that one log entry has used.
type streamState struct {
	Cached     map[record.Part]*CachedPart
	order      []*CachedPart // the values of Cached in the order of first use
	Budget     int           // what is left of EntryBudget
	RoomSpent  int           // how much of roomBudget in package streams is used
	ShareSpent int           // the same of shareBudget
}

// CachedPart is a partition or a cursor that the entry holds. Both pointers are nil if the part does not exist.
type CachedPart struct {
	Name      record.Part
	Partition *record.Partition
	Cursor    *record.Cursor
	Dirty     bool              // to be written
	Announce  bool              // readers may have something new
	Redefined bool              // by an install, a seek or an erasure
	Full      *record.Rejection // the answer to further publishes in this entry, once one found no room
	FannedOut int               // messages that the partition's publishes have made in this entry
	Relayed   bool              // the partition's last publish in this entry has served every push subscription
}

// StreamState returns t.Streams, and creates it on first use.
func (t *Tx) StreamState() *streamState {
	if t.Streams == nil {
		t.Streams = &streamState{Cached: emptied(&t.Workspace.Scratch.cachedParts), Budget: EntryBudget}
	}
	return t.Streams
}

// Part loads a partition or a cursor, and caches it for the rest of the entry. A caller that changes it must set Dirty.
func (t *Tx) Part(name record.Part) (h *CachedPart, err error) {
	h = t.StreamState().Cached[name]
	if h != nil {
		return h, nil
	}
	scratch := &t.Workspace.Scratch
	h = scratch.Parts.Next()
	h.Name = name
	switch {
	case !ValidPart(name): // it cannot exist
	case stream.IsStream(name.Key):
		key := record.PartitionKey(t.KeyBuf(), name)
		h.Partition, err = loadInto(&scratch.Partitions, t.State, key, record.DecodePartitionInto)
	default:
		key := record.CursorKey(t.KeyBuf(), record.KeyCursor, name)
		h.Cursor, err = loadInto(&scratch.Cursors, t.State, key, record.DecodeCursorInto)
	}
	t.Streams.Cached[name] = h
	t.Streams.order = append(t.Streams.order, h)
	return h, err
}

// peekPartition reads a partition without holding it. One that this entry has created may not be in the state yet.
func (t *Tx) peekPartition(name record.Part) (*record.Partition, error) {
	p, err := query.GetPartition(t.State, name)
	if p != nil || err != nil || t.Streams == nil {
		return p, err
	}
	if h := t.Streams.Cached[name]; h != nil && h.Dirty {
		return h.Partition, nil
	}
	return nil, nil
}

// ValidPart reports whether p is a well-formed name of a partition or a cursor.
func ValidPart(p record.Part) bool {
	return len(p.Namespace) <= record.MaxDestinationName && len(p.Key) <= stream.MaxKeyBytes && stream.IsKey(p.Key)
}

// LivePartition returns nil unless the partition exists and is not deleted.
func (t *Tx) LivePartition(name record.Part) (*CachedPart, error) {
	h, err := t.Part(name)
	if err != nil || h.Partition == nil || h.Partition.Deleted {
		return nil, err
	}
	return h, nil
}

// Subscribed returns a cursor of the given type and its live partition, or nil. It marks the cursor to be written back.
func (t *Tx) Subscribed(name record.Part, kind stream.Type) (*CachedPart, *record.Partition, error) {
	h, err := t.Part(name)
	if err != nil || h.Cursor == nil || h.Cursor.Type != kind {
		return nil, nil, err
	}
	p, err := t.LivePartition(name.Stream())
	if err != nil || p == nil {
		return nil, nil, err
	}
	h.Dirty = true
	return h, p.Partition, nil
}

// GroupCursor returns the cursor of a group's lane, marked to be written back. A lane outlives its cursor; the result
// is then an empty cursor whose changes are discarded.
func (t *Tx) GroupCursor(l *record.LaneRecord) (*record.Cursor, error) {
	h, err := t.Part(record.PartOfLane(l))
	if err != nil || h.Cursor == nil {
		return &record.Cursor{}, err
	}
	h.Dirty = true
	return h.Cursor, nil
}

// StreamDefinition returns the newest version of a stream with its decoded target. Both are shared.
func (t *Tx) StreamDefinition(p record.Part) (*record.Destination, *stream.Stream, error) {
	return definition[stream.Stream](t, p)
}

// SubscriptionDefinition returns the newest version of a subscription with its decoded target. Both are shared.
func (t *Tx) SubscriptionDefinition(p record.Part) (*record.Destination, *stream.Subscription, error) {
	return definition[stream.Subscription](t, p)
}

func definition[T stream.Stream | stream.Subscription](t *Tx, p record.Part) (*record.Destination, *T, error) {
	d, err := t.Newest(p.Namespace, p.Key)
	if err != nil {
		return nil, nil, err
	}
	if d == nil {
		return nil, nil, fmt.Errorf("%w: %v has no definition", record.ErrCorrupt, p)
	}
	v, ok := t.Workspace.Definitions[d].(*T)
	if !ok {
		if v, err = stream.Decode[T](d.Target); err != nil {
			return nil, nil, fmt.Errorf("%w: definition of %v: %w", record.ErrCorrupt, p, err)
		}
		t.Workspace.Definitions[d] = v
	}
	return d, v, nil
}

// WriteParts writes back the lease records, partitions and cursors that have changed. Call it before scanning them.
func (t *Tx) WriteParts() error {
	if err := t.WriteLeaseRecords(); err != nil {
		return err
	}
	if t.Streams == nil {
		return nil
	}
	for _, h := range t.Streams.order {
		if !h.Dirty {
			continue
		}
		if err := t.writePart(h); err != nil {
			return err
		}
		h.Dirty = false
	}
	return nil
}

// writePart writes a partition or a cursor. A part that has neither is a cursor that was removed.
func (t *Tx) writePart(h *CachedPart) error {
	switch {
	case h.Partition != nil:
		if err := t.ListRetained(h.Partition); err != nil {
			return err
		}
		return t.State.Set(record.PartitionKey(t.KeyBuf(), h.Name), record.EncodePartition(t.RecordBuf(), h.Partition))
	case h.Cursor != nil:
		if err := t.findOldest(h.Cursor); err != nil {
			return err
		}
		key := record.CursorKey(t.KeyBuf(), record.KeyCursor, h.Name)
		return t.State.Set(key, record.EncodeCursor(t.RecordBuf(), h.Cursor))
	}
	if err := t.State.Delete(record.CursorKey(t.KeyBuf(), record.KeyCursor, h.Name)); err != nil {
		return err
	}
	if err := t.State.Delete(record.CursorSpansKey(h.Name)); err != nil {
		return err
	}
	return t.State.Delete(record.CursorKey(t.KeyBuf(), record.KeyConsumers, h.Name))
}

// FinishStreams ends a log entry. It marks the effects of groups' lanes as Leased, emits one effect for each partition
// and subscription that readers should look at again, and writes back what has changed.
func (t *Tx) FinishStreams() error {
	for _, id := range t.LaneOrder {
		if l := t.Lanes[id]; l.Leased() {
			h, err := t.Part(record.PartOfLane(l))
			if err != nil {
				return err
			}
			h.Announce = true
		}
	}
	if t.Streams == nil {
		return nil
	}
	for i := range t.Effects {
		l := t.Lanes[t.Effects[i].Lane]
		t.Effects[i].Leased = l != nil && l.Leased()
	}
	for _, h := range t.Streams.order {
		if n := h.Name; h.Announce || h.Redefined {
			t.Emit(command.Effect{
				Kind: command.EffectStream, Namespace: n.Namespace, Destination: n.Key, Partition: n.Partition,
				Redefined: h.Redefined, Relayed: h.Relayed,
				// Older programs read these fields instead; see EffectStream.
				Ref: record.Ref{ID: command.Topic(n.Namespace, n.Key)}, Attempt: n.Partition, First: h.Redefined,
			})
		}
	}
	return t.WriteParts()
}

// ListRetained writes one record, with the time, for the run of stream entries that this log entry has retained.
func (t *Tx) ListRetained(p *record.Partition) error {
	if p.Unlisted == 0 {
		return nil
	}
	e := record.NewRecordIn(t.RecordBuf(), 0)
	e.Time(t.Now)
	e.Uint(p.Unlisted)
	p.Unlisted = 0
	return t.State.Set(record.KeyInPartition(p, t.KeyBuf(), record.KeyRetainedRun).U64(p.Trimmed), e.B)
}
