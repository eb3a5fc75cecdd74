package streams

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/internal/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/query"
	"github.com/sealane/sealane/shard/internal/record"
	"github.com/sealane/sealane/shard/internal/txn"
)

// The relay. A push subscription's cursor is in the shard of its partition, and its destination's lane may be in
// another shard, so no log entry can both make a message and advance the cursor. Instead the lane keeps a mark for each
// subscription and partition: the last offset that it has taken, written together with the messages. The partition's
// leader sends batches as Relay commands, and the lane skips the entries up to its mark. A batch can thus be repeated
// after a timeout or a failover without a duplicate. The cursor follows later, through SaveRelay; while it lags,
// retention only keeps entries longer. A seek or a restore makes offsets repeat, so the mark records how many of each
// it has seen.

// MaxRelay bounds the entries of one Relay and the cursors of one SaveRelay.
const MaxRelay = 256

// AttributeOrigin is the attribute in which a destination receives an entry's origin, unless the publisher used that
// name.
const AttributeOrigin = "origin-stream"

// Relay makes messages of the entries after the lane's mark, as far as the lane accepts them. The result has the new
// mark, even if it also has the rejection of the first entry that was not taken.
func (t *Tx) Relay(c *command.Relay) (command.Result, error) {
	if !validRelay(c) {
		return command.Result{Rejected: record.ErrInvalidArgument.With("relay", "is malformed")}, nil
	}
	d, err := t.Newest(c.Namespace, c.Destination)
	if err != nil {
		return command.Result{}, err
	}
	if rej := t.CheckSubmit(&command.Submit{Destination: c.Destination}, d); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	l, err := t.EnsureLane(txn.LaneName{Namespace: c.Namespace, Destination: c.Destination, Slot: c.Slot})
	if err != nil {
		return command.Result{}, err
	}
	key := record.RelayMarkKey(l.ID, c.Part)
	mark, err := record.GetRecord(t.State, key, record.DecodeRelayMark)
	if err != nil {
		return command.Result{}, err
	}
	mark = cmp.Or(mark, &record.RelayMark{})
	adjustMark(mark, c, len(t.Workspace.Past))
	if c.Seeks != mark.Seeks || c.After > mark.Offset {
		rej := record.ErrStale.With("mark", "the batch does not continue offset %d", mark.Offset)
		return command.Result{Rejected: rej}, nil
	}
	from := record.Cursor{Part: c.Part, SeekID: c.SeekID, Repeats: max(c.Repeats, mark.Highest)}
	erased, err := t.erasedIn(c)
	if err != nil {
		return command.Result{}, err
	}
	recovering, err := t.recoverGate(l)
	if err != nil {
		return command.Result{}, err
	}
	var rej *record.Rejection
	for i := range c.Entries {
		e := &c.Entries[i]
		if e.Offset <= mark.Offset {
			continue
		}
		if asOf, marked := erased[e.Offset]; marked && e.At <= asOf {
			mark.Offset = e.Offset
			continue
		}
		rej = cmp.Or(validateEntry(e), message.CheckEnabled(l), query.CheckBacklog(l, d, uint64(len(e.Payload))))
		if rej != nil {
			break
		}
		if rej, err = recovering.check(t.State, e); err != nil {
			return command.Result{}, err
		}
		if rej != nil {
			break
		}
		if err := t.relayEntry(&from, e, d, l); err != nil {
			return command.Result{}, err
		}
		mark.Offset = e.Offset
	}
	mark.Highest = max(mark.Highest, mark.Offset)
	r := command.Result{Rejected: rej, Stream: command.NewStreamResult(record.KindRelay, mark.Offset, nil)}
	return r, t.State.Set(key, record.EncodeRelayMark(t.RecordBuf(), mark))
}

func validRelay(c *command.Relay) bool {
	_, exportLane := message.ExportShard(c.Slot)
	validLane := !exportLane && len(c.Destination) <= record.MaxDestinationName && !stream.IsKey(c.Destination)
	validCursor := txn.ValidPart(c.Part) && len(c.SeekID) <= record.MaxOperationIDBytes
	return validLane && validCursor && len(c.Entries) <= MaxRelay
}

// adjustMark brings a mark up to date with the restores and seeks since it was written.
func adjustMark(m *record.RelayMark, c *command.Relay, restores int) {
	// The partition may have been backed up before this lane, and then uses the offsets after its head again.
	for i := int(m.Restores); i < restores; i++ {
		var head uint64
		if i < len(c.Restored) {
			head = c.Restored[i]
		}
		m.Offset = min(m.Offset, head)
		m.Highest = min(m.Highest, head)
		if m.Seeks != c.Seeks {
			m.Offset = 0
			m.Seeks = c.Seeks
		}
	}
	m.Restores = uint32(restores)
	if c.Seeks > m.Seeks {
		m.Offset = 0
		m.Seeks = c.Seeks
	}
}

// relayEntry makes a message of one entry, with the entry's labels as attributes.
func (t *Tx) relayEntry(from *record.Cursor, e *record.StreamEntry, d *record.Destination, l *record.LaneRecord) error {
	c := submitOfEntry(e)
	if t.Follows(rules.EventLookups) {
		c.IdempotencyKey = e.IdempotencyKey
	}
	labels := [...]record.Attribute{
		{Name: record.AttributeEventType, Value: e.EventType},
		{Name: AttributeOrigin, Value: e.Origin},
	}
	for _, label := range labels {
		i, taken := slices.BinarySearchFunc(c.Attributes, label, func(a, b record.Attribute) int {
			return cmp.Compare(a.Name, b.Name)
		})
		if label.Value != "" && !taken {
			c.Attributes = slices.Insert(c.Attributes, i, label)
		}
	}
	m, g, err := t.messageOf(from, e, c, d, l)
	if err != nil {
		return err
	}
	c.Internal.Source = m.Source
	return t.BeginGeneration(m, g, c)
}

// SaveRelay stores the progress of a partition's push subscriptions. It ignores the progress of a cursor that was moved
// by a seek since.
func (t *Tx) SaveRelay(c *command.SaveRelay) (command.Result, error) {
	h, err := t.LivePartition(c.Part)
	if err != nil || h == nil {
		return command.Result{Rejected: c.NotFound()}, err
	}
	if c.Term != t.Entry.Owner.Term || len(c.Cursors) > MaxRelay {
		return command.Result{Rejected: record.ErrStale.With("term", "%d is over", c.Term)}, nil
	}
	p := h.Partition
	for _, u := range c.Cursors {
		name := record.Part{Namespace: c.Namespace, Key: u.Key, Partition: c.Partition}
		push, of, err := t.Subscribed(name, stream.Push)
		if err != nil {
			return command.Result{}, err
		}
		if of == p && push.Cursor.Seeks == u.Seeks {
			cursor := push.Cursor
			t.noteDropped(cursor, p)
			cursor.Offset = max(cursor.Position(p), min(u.Offset, p.Head))
			cursor.Following = u.Following && cursor.Offset >= p.Relayed
			cursor.Blocked = record.CutDetail(u.Blocked)
			cursor.Stopped = u.Stopped && t.Follows(rules.DestinationHealth)
		}
	}
	p.Relayed = max(p.Relayed, min(c.Through, p.Head))
	h.Dirty = true
	return command.Result{}, nil
}

// noteDropped counts the entries that retention removed before a push subscription relayed them. It must run before the
// cursor's position is saved, which skips those entries. The count is kept until the subscription has caught up.
func (t *Tx) noteDropped(c *record.Cursor, p *record.Partition) {
	if !t.Follows(rules.Recovery) {
		return
	}
	if c.Following {
		c.Internal.Dropped = 0
	}
	c.Internal.Dropped += p.Count(record.CursorReached(c, p), c.Position(p))
}

// RelayedThrough returns the offset through which a lane has taken the entries of a push subscription. The cursor is
// saved only now and then, and may be behind it.
func RelayedThrough(r record.Reader, c *record.Cursor, destination string, slot uint32) (uint64, error) {
	l, ok, err := query.LaneByName(r, c.Namespace, destination, slot)
	if err != nil || !ok {
		return 0, err
	}
	mark, err := record.GetRecord(r, record.RelayMarkKey(l.ID, c.Part), record.DecodeRelayMark)
	if err != nil || mark == nil || mark.Seeks != c.Seeks {
		return 0, err
	}
	return mark.Offset, nil
}

// CountMissed counts the entries that a push subscription has not relayed. It scans them, unless the filter selects all
// and none was erased. An error from stop ends the scan.
func CountMissed(r record.Reader, cursor record.Part, stop func() error) (command.Missed, error) {
	p, err := query.OpenPartition(r, cursor.Stream())
	if err != nil {
		return command.Missed{}, err
	}
	c, err := record.GetCursor(r, cursor)
	if err != nil {
		return command.Missed{}, err
	}
	if c == nil {
		return command.Missed{}, cursor.NotFound()
	}
	m := command.Missed{Subscription: cursor.Key, Partition: cursor.Partition, Seeks: c.Seeks, Through: p.Head}
	s, err := record.Definition[stream.Subscription](r, cursor)
	if err != nil || s.Filter.SelectsAll() && p.Erasures == 0 {
		m.Entries = p.Count(c.Position(p), p.Head)
		return m, err
	}
	err = p.ScanEntries(r, c.Position(p), func(e *record.StreamEntry) (bool, error) {
		if !e.Erased() && s.Filter.Matches(e.Labels) {
			m.Entries++
		}
		return true, stop()
	})
	return m, err
}
