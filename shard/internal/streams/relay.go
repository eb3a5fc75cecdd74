package streams

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The relay. A push subscription's cursor is in the shard of its partition, and its destination's lane may be in
// another shard, so no log entry can both make a message and advance the cursor. Instead the lane keeps a mark for each
// subscription and partition: the last offset that it has taken, written together with the messages. The partition's
// leader sends batches as Relay commands, and the lane skips the entries up to its mark. A batch can thus be repeated
// after a timeout or a failover without a duplicate. The cursor follows later, through SaveRelay; while it lags,
// retention only keeps entries longer. A seek or a restore makes offsets repeat, so the mark records how many of each
// it has seen.

// Relay makes messages of the entries after the lane's mark, as far as the lane accepts them. The result has the new
// mark, even if it also has the rejection of the first entry that was not taken.
func (t *Tx) Relay(c *command.Relay) (command.Result, error) {
	if !validRelay(c) {
		return command.Result{Rejected: record.ErrInvalidArgument.With("relay", "is malformed")}, nil
	}
	w, rej, err := t.openRelay(c)
	if err != nil || rej != nil {
		return command.Result{Rejected: rej}, err
	}
	rej, err = w.takeAll(c)
	if err != nil {
		return command.Result{}, err
	}
	r := command.Result{Rejected: rej, Stream: command.NewStreamResult(record.KindRelay, w.mark.Offset, nil)}
	return r, w.saveMark()
}

// relaying is a lane that is taking the entries of one push subscription.
type relaying struct {
	*Tx
	from        record.Cursor
	destination *record.Destination
	lane        *record.LaneRecord
	mark        *record.RelayMark
	recovering  *recoverGate     // nil until an entry has an ordering key
	proposedID  record.MessageID // the ID that a publish gives its one message; zero: the next of the counter
	spans       *record.Spans    // the lane's; nil until an entry is a listed one
	withdrawn   []uint64         // Relay.Withdrawn
	resending   bool             // see Resend
}

// openRelay finds the lane of a batch and its mark, or the reason to refuse the whole batch.
func (t *Tx) openRelay(c *command.Relay) (w relaying, rej *record.Rejection, err error) {
	w.Tx = t
	if rej, err := w.openLane(c); rej != nil || err != nil {
		return w, rej, err
	}
	adjustMark(w.mark, c, len(t.Workspace.Past))
	if c.Seeks != w.mark.Seeks || c.After > w.mark.Offset {
		return w, record.ErrStale.With("mark", "the batch does not continue offset %d", w.mark.Offset), nil
	}
	w.from.Repeats = max(c.Repeats, w.mark.Highest)
	return w, nil, t.ListThrough(w.lane.ID, c.Part, w.mark, c.Listed)
}

// openLane finds the lane of a batch, and reads its mark.
func (w *relaying) openLane(c *command.Relay) (rej *record.Rejection, err error) {
	w.destination, err = w.Newest(c.Namespace, c.Destination)
	if err != nil {
		return nil, err
	}
	rej = w.CheckSubmit(&command.Submit{Destination: c.Destination}, w.destination)
	if rej != nil && !(w.resending && rej.Is(record.ErrSwitchedOff)) {
		return rej, nil
	}
	w.lane, err = w.EnsureLane(txn.LaneName{Namespace: c.Namespace, Destination: c.Destination, Slot: c.Slot})
	if err != nil {
		return nil, err
	}
	w.mark, err = record.GetRecord(w.State, record.RelayMarkKey(w.KeyBuf(), w.lane.ID, c.Part), record.DecodeRelayMark)
	if w.mark == nil {
		w.mark = &record.RelayMark{}
	}
	w.from = record.Cursor{
		Part: c.Part, Seeks: c.Seeks, SeekID: c.SeekID, SeekParty: c.SeekParty, ReadableSince: c.SoughtAt,
	}
	w.withdrawn = c.Withdrawn
	return nil, err
}

// takeAll takes the entries of a batch, until the lane refuses one.
func (w *relaying) takeAll(c *command.Relay) (*record.Rejection, error) {
	if len(c.Offsets) > 0 {
		return w.takeStored(c)
	}
	return w.takeCopies(c)
}

func (w *relaying) saveMark() error {
	w.mark.Highest = max(w.mark.Highest, w.mark.Offset)
	key := record.RelayMarkKey(w.KeyBuf(), w.lane.ID, w.from.Part)
	return w.State.Set(key, record.EncodeRelayMark(w.RecordBuf(), w.mark))
}

// takeCopies takes the entries that a batch carries.
func (w *relaying) takeCopies(c *command.Relay) (*record.Rejection, error) {
	erased, err := w.erasedIn(c)
	if err != nil {
		return nil, err
	}
	for i := range c.Entries {
		e := &c.Entries[i]
		if e.Offset <= w.mark.Offset {
			continue
		}
		byID, err := w.erasedByID(c.Part, e)
		if err != nil {
			return nil, err
		}
		if asOf, marked := erased[e.Offset]; byID || marked && e.At <= asOf {
			w.mark.Offset = e.Offset
			continue
		}
		if rej := w.validateEntry(e); rej != nil {
			return rej, nil
		}
		if rej, err := w.take(e, nil); err != nil || rej != nil {
			return rej, err
		}
	}
	return nil, nil
}

// take makes a message of one entry and moves the mark to it, unless the lane refuses. See messageOf for shared.
func (w *relaying) take(e *record.StreamEntry, shared *message.SharedPayload) (*record.Rejection, error) {
	listed := e.Offset <= max(w.mark.Listed, w.mark.Highest) && w.Follows(rules.Spans)
	if passed, err := w.passes(e, listed); passed || err != nil {
		w.mark.Offset = e.Offset
		return nil, err
	}
	if rej, err := w.refuses(e, shared); err != nil || rej != nil {
		return rej, err
	}
	if listed {
		if err := w.noteGiven(w.lane.ID, w.from.Part, e); err != nil {
			return nil, err
		}
	}
	c := w.Workspace.NewSubmit()
	*c = query.SubmitOfRelayed(e)
	if w.Follows(rules.EventLookups) {
		c.IdempotencyKey = e.IdempotencyKey
	}
	if w.toStream() && !e.Paired() && w.Follows(rules.WholeEvents) {
		c.EnsureEvent().Whole = true
	}
	c.ID = w.proposedID
	if c.ID.IsZero() {
		c.ID = w.NextMessageID()
	}
	m, g, err := w.namedMessageOf(&w.from, e, c, w.destination, w.lane, shared)
	if err != nil {
		return nil, err
	}
	c.Source = m.Source
	w.mark.Offset = e.Offset
	if err := w.BeginGeneration(m, g, c); err != nil {
		return nil, err
	}
	// Only an entry that the lane has taken before can have a dead letter. Another subscription may have brought it, if
	// it is older than the lane's last failure.
	l := w.lane
	mayRepeat := e.Offset <= w.from.Repeats || e.At < max(l.FailedAt.DeadLettered, l.FailedAt.Expired)
	if mayRepeat && l.Counts.Failed != l.Counts.Replayed {
		return nil, w.Cover(m.ID)
	}
	return nil, nil
}

// passes reports whether the lane moves past an entry without a message.
func (w *relaying) passes(e *record.StreamEntry, listed bool) (bool, error) {
	withdrawal, err := w.WithdrawalOf(w.from.Namespace, e.Publication())
	switch {
	case err != nil:
		return false, err
	case withdrawal != nil || slices.Contains(w.withdrawn, e.Offset) || w.mark.Skips.Have(&w.from, e):
		return true, w.notePassed(w.lane.ID, w.from.Part, e, listed)
	case !listed:
		return false, nil
	case w.spans == nil:
		if w.spans, err = record.GetSpans(w.State, record.LaneSpansKey(w.lane.ID, w.from.Part)); err != nil {
			return false, err
		}
	}
	return query.Drops(w.State, w.lane, w.spans.Skips, &w.from, e)
}

// refuses returns why the lane cannot take an entry now, or nil.
func (w *relaying) refuses(e *record.StreamEntry, shared *message.SharedPayload) (*record.Rejection, error) {
	size := uint64(len(e.Payload))
	if shared != nil {
		size = shared.Bytes
	}
	rej := query.CheckBacklog(w.lane, w.destination, size)
	if w.resending && (rej == nil || rej.Is(record.ErrBacklogFull)) {
		return nil, nil
	}
	if rej = cmp.Or(message.CheckEnabled(w.lane), rej); rej != nil {
		return rej, nil
	}
	return w.checkRecover(e)
}

// toStream reports whether the destination publishes to a stream, and so gets all versions of an event.
func (w *relaying) toStream() bool { return w.destination.Adapter == stream.KindStream }

func validRelay(c *command.Relay) bool {
	_, exportLane := record.ExportShard(c.Slot)
	validLane := !exportLane && len(c.Destination) <= record.MaxDestinationName && !stream.IsKey(c.Destination)
	validCursor := txn.ValidPart(c.Part) && len(c.SeekID) <= record.MaxOperationIDBytes
	return validLane && validCursor && len(c.Entries)+len(c.Offsets) <= command.MaxRelay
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

// SaveRelay stores the progress of a partition's push subscriptions. It ignores the progress of a cursor that was moved
// by a seek since.
func (t *Tx) SaveRelay(c *command.SaveRelay) (command.Result, error) {
	h, err := t.LivePartition(c.Part)
	if err != nil || h == nil {
		return command.Result{Rejected: c.NotFound()}, err
	}
	if c.Term != t.Entry.Owner.Term || len(c.Cursors) > command.MaxRelay {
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
	return command.Result{}, t.listEndpoints(h, c.Local)
}

// noteDropped counts the entries that retention removed before a push subscription relayed them. It must run before the
// cursor's position is saved, which skips those entries. The count is kept until the subscription has caught up.
func (t *Tx) noteDropped(c *record.Cursor, p *record.Partition) {
	if !t.Follows(rules.Recovery) {
		return
	}
	if c.Following {
		c.Skipped = 0
	}
	c.Skipped += p.Count(record.CursorReached(c, p), c.Position(p))
}
