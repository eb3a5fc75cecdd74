package control

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Trim enforces retention: it removes generations of one lane and state that ended at or before the leader's bound. The
// bound is only a permission. A generation stays if it is not terminal, has an attempt in flight, is pinned for its
// export, or is needed for an idempotency key that has not expired. trim_kept.go says which dead letters stay.
func (t *Tx) Trim(c *command.Trim) (command.Result, error) {
	if trimsLeftovers(c) {
		return t.trimLeftovers(c)
	}
	if c.State == record.StateUnspecified && t.Follows(rules.History) {
		return t.trimHours(c)
	}
	if rej := t.checkTrim(c); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	if int(t.Ordinal) >= t.Trims.End {
		if err := t.beginTrims(); err != nil {
			return command.Result{}, err
		}
	}
	w := t.newTrimmer(c)
	w.first, w.hasFirst = t.Trims.First[int(t.Ordinal)]
	if err := w.beginKeeping(); err != nil {
		return command.Result{}, err
	}
	err := w.run()
	w.endKeeping()
	return command.Result{Removed: uint32(w.removed), More: w.from, Pinned: w.pinned}, err
}

func (t *Tx) checkTrim(c *command.Trim) *record.Rejection {
	if !c.State.Terminal() || c.Lane == 0 || c.Lane >= t.Meta.NextLane {
		return record.ErrLaneNotFound.With("lane", "%d, state %s", c.Lane, c.State)
	}
	if len(c.After) != 0 && len(c.After) != record.TerminalPlaceLen {
		return record.ErrInvalidArgument.With("after", "has %d bytes, want %d", len(c.After), record.TerminalPlaceLen)
	}
	return nil
}

// beginTrims reads the first index entries of every Trim in the run that begins with the current command, and loads
// their messages together. The scans come before any removal, because each scan makes the store sort its pending
// writes.
func (t *Tx) beginTrims() error {
	t.Trims = txn.Trims{
		End:      int(t.Ordinal),
		Messages: map[record.MessageID]*record.Message{},
		First:    map[int]txn.TerminalRange{},
	}
	var refs []record.Ref
	type index struct {
		lane  record.LaneID
		state record.GenerationState
	}
	seen := map[index]bool{}
	for _, c := range t.Entry.Commands[t.Ordinal:] {
		c, ok := c.(*command.Trim)
		if !ok {
			break
		}
		at := t.Trims.End
		t.Trims.End++
		i := index{c.Lane, c.State}
		if trimsLeftovers(c) || t.checkTrim(c) != nil || len(refs) >= record.MaxTrim || seen[i] {
			continue // a second Trim of the same lane and state scans by itself, since the first changes the index
		}
		seen[i] = true
		w := t.newTrimmer(c)
		batch, err := w.next(w.most)
		if err != nil {
			return err
		}
		t.Trims.First[at] = batch
		refs = append(refs, batch.Refs...)
	}
	return t.loadTrimmed(refs)
}

// loadTrimmed reads the messages of generations that may be removed, and prefetches the other keys that will be read.
func (t *Tx) loadTrimmed(refs []record.Ref) error {
	keys := make([][]byte, 0, 2*len(refs))
	fresh := make([]record.MessageID, 0, len(refs))
	for _, ref := range refs {
		_, row, err := t.Row(ref.ID)
		if err != nil {
			return err
		}
		if row != nil {
			continue
		}
		keys = append(keys, record.GenerationKey(nil, ref.ID.Local(), ref.Generation))
		if _, known := t.Trims.Messages[ref.ID]; !known {
			t.Trims.Messages[ref.ID] = nil
			fresh = append(fresh, ref.ID)
			keys = append(keys, record.MessageKey(nil, ref.ID.Local()))
		}
	}
	if err := t.State.Fetch(keys); err != nil {
		return err
	}
	keys = keys[:0]
	var source *record.Partition
	for _, id := range fresh {
		m, err := t.Message(id)
		if err != nil {
			return err
		}
		if m == nil {
			return fmt.Errorf("%w: %s is in the terminal index and missing", record.ErrCorrupt, id)
		}
		t.Trims.Messages[id] = m
		if record.OwnsKey(m) {
			keys = append(keys, record.DedupKey(nil, m.Namespace, m.Destination, m.OrderingKey, m.IdempotencyKey))
		}
		if m.SharedIn == 0 {
			continue
		}
		if part := message.SourcePart(m); source == nil || source.Part != part {
			if source, err = query.GetPartition(t.State, part); err != nil {
				return err
			}
		}
		if offset := m.Source.Entry.Offset; message.MayBeMoved(source, offset) {
			keys = append(keys, record.KeyInPartition(source, nil, record.KeyMovedPayload).U64(offset))
		}
	}
	return t.State.Fetch(keys)
}

// trimmer is a Trim being applied.
type trimmer struct {
	*Tx
	c        *command.Trim
	from     []byte // the last position examined; nil at the end
	most     int    // how many generations the command may remove
	removed  int
	pinned   policy.Time       // Result.Pinned
	first    txn.TerminalRange // the first result of next, if beginTrims has read it
	hasFirst bool              // first is set and not yet used
	skipRows bool              // next leaves out the rows of lease records
	keeper   keeper
}

func (t *Tx) newTrimmer(c *command.Trim) trimmer {
	return trimmer{Tx: t, c: c, from: c.After, most: int(min(c.Max, record.MaxTrim))}
}

// run removes generations, oldest first, in steps no larger than what it may still remove.
func (w *trimmer) run() error {
	for left := w.most * record.TrimScan; left > 0 && w.removed < w.most; {
		ask := min(left, w.most-w.removed)
		batch := w.first
		if !w.hasFirst {
			var err error
			batch, err = w.next(ask)
			if err != nil {
				return err
			}
			if err := w.loadTrimmed(batch.Refs); err != nil {
				return err
			}
		}
		w.hasFirst = false
		for _, ref := range batch.Refs {
			if err := w.trimGeneration(ref); err != nil {
				return err
			}
		}
		w.from = batch.Last
		if len(batch.Refs) < ask {
			w.from = nil
			return nil
		}
		left -= ask
	}
	return nil
}

// next reads entries that are old enough, from where the previous step or Trim stopped, so that pinned generations
// cannot starve younger ones.
func (w *trimmer) next(most int) (s txn.TerminalRange, err error) {
	prefix := record.TerminalPrefix(w.c.Lane, w.c.State)
	lower := prefix
	upper := record.KeyBuilder(append([]byte(nil), prefix...)).Time(w.c.Before.Add(1))
	if len(w.from) > 0 {
		lower = slices.Concat(prefix, w.from, []byte{0})
	}
	if most == 0 || bytes.Compare(lower, upper) >= 0 {
		return txn.TerminalRange{}, nil
	}
	add := func(k, v []byte) (bool, error) {
		s.Last = k[min(len(prefix), len(k)):]
		ref, err := record.RefFromIndex(s.Last[min(8, len(s.Last)):], v)
		s.Refs = append(s.Refs, ref)
		return len(s.Refs) < most, err
	}
	if w.skipRows {
		err = w.State.Scan(lower, upper, false, add)
	} else {
		err = query.ScanTerminal(w.State, w.c.Lane, w.c.State, lower, upper, false, add)
	}
	s.Last = bytes.Clone(s.Last)
	return s, err
}

// trimGeneration removes a generation, unless something still needs it.
func (w *trimmer) trimGeneration(ref record.Ref) error {
	if isRow, err := w.trimRow(ref.ID); isRow || err != nil {
		return err
	}
	g, err := w.Generation(ref)
	if err != nil {
		return err
	}
	if g == nil || !g.State.Terminal() {
		return fmt.Errorf("%w: %s-%d is in the terminal index", record.ErrCorrupt, ref.ID, ref.Generation)
	}
	m := w.Trims.Messages[ref.ID]
	stays, err := w.mustStay(ref, m, g)
	if err != nil {
		return err
	}
	if w.keeper.lane != nil {
		if kept, err := w.awaitsOperator(ref, m, g); kept || err != nil {
			return err
		}
		if !stays {
			if stays, err = w.awaitsReplay(m, g); err != nil {
				return err
			}
		}
	}
	if stays {
		w.pinned = cmp.Or(w.pinned, g.TerminalAt)
		return nil
	}
	if m.Kept == 1 {
		if kept, err := w.expireKey(m); err != nil || kept {
			w.keeper.advances = false
			return err
		}
	}
	w.removed++
	return w.removeOne(m, g)
}

// trimRow does the work of trimGeneration for a row of a lease record, and reports whether id is such a row.
func (w *trimmer) trimRow(id record.MessageID) (isRow bool, err error) {
	h, row, err := w.Row(id)
	if err != nil || row == nil {
		return false, err
	}
	if row.AckedAt > w.c.Before {
		w.pinned = cmp.Or(w.pinned, query.RowPlace(id))
		return true, nil
	}
	*row = record.LeaseRow{}
	w.Records.Change(h)
	w.removed++
	l, err := w.Lane(w.c.Lane)
	if err != nil {
		return true, err
	}
	return true, message.CountOut(&l.Counts, record.StateDelivered)
}

// mustStay reports whether a generation is needed, whatever its age is.
func (t *Tx) mustStay(ref record.Ref, m *record.Message, g *record.Generation) (bool, error) {
	if g.OpenInFlight > 0 || m.Kept > 1 && g.Number == m.Current {
		return true, nil // the newest generation represents the message, so it is removed last
	}
	if !record.IsFailure(g.State) {
		return false, nil
	}
	return t.Held(ref)
}

// removeOne removes a generation, and the message with its last generation. The message remembers whether a removed
// generation may have been delivered.
func (t *Tx) removeOne(m *record.Message, g *record.Generation) (err error) {
	if m.Kept > 1 && !m.HadReceiverError {
		if m.HadReceiverError, err = t.HadReceiverError(m.ID, g); err != nil {
			return err
		}
	}
	if err := t.removeGeneration(m, g); err != nil {
		return err
	}
	m.Kept--
	m.TrimmedUnknown += g.OpenUnknown
	m.MayBeDelivered = m.MayBeDelivered || message.MayBeDelivered(g)
	if g.State == record.StateDelivered && t.Follows(rules.DeliveryOutlivesGeneration) {
		m.DeliveredAt = cmp.Or(m.DeliveredAt, g.TerminalAt)
	}
	if m.Kept > 0 {
		return t.SaveMessage(m)
	}
	if m.DeliveredAt == 0 {
		if err := t.NoteUndelivered(m, g); err != nil {
			return err
		}
	}
	return t.removeMessage(m)
}

// expireKey removes the message's idempotency record if its window has passed, and otherwise reports that the message
// must be kept for it.
func (t *Tx) expireKey(m *record.Message) (kept bool, err error) {
	if !record.OwnsKey(m) {
		return false, nil
	}
	key, until, err := t.HeldKey(m)
	if err != nil || key == nil {
		return false, err
	}
	if t.Now <= until {
		return true, nil
	}
	return false, t.State.Delete(key)
}

// removeMessage removes a message that has no generation left. It leaves a tombstone if any attempt stayed UNKNOWN.
func (t *Tx) removeMessage(m *record.Message) error {
	if err := t.removeRecords(m); err != nil || m.TrimmedUnknown == 0 {
		return err
	}
	return t.SaveTombstone(&record.Tombstone{
		ID:              m.ID,
		Namespace:       m.Namespace,
		Reason:          record.TombstoneRetention,
		At:              t.Now,
		KeptSince:       t.Now,
		UnknownAttempts: m.TrimmedUnknown,
	})
}
