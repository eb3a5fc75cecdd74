package streams

import (
	"encoding/binary"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Lease rows. Most messages of a group are leased once and acked. As an ordinary message, each would write a message, a
// generation and several index entries, and its ack would rewrite or delete most of them. So from apply version 9 a
// first delivery is only a row in the lease record of its read. The record is written once per log entry, stands for
// all its rows in the indexes, and an ack only marks the row. Package query derives the message from the row and its
// entry.
//
// A lease stays a row while it is extended, recalled or acked. Whatever needs more first expands the row into the
// ordinary message (txn.Tx.Expand): another verdict, a lease that runs out, a message that has to wait behind its
// ordering key, any other command that loads the message, or retention that has waited too long for its entry.
// Expanding changes no counter and no read, so retries and dead letters need no second form for rows.

// maxRowLabels bounds the bytes that the entry of a row has beside its payload. Expanding a row copies them, and one
// log entry may expand a row with each of its commands.
const maxRowLabels = 2 << 10

// addRow gives the read's next message its ID and its place in a lease record. The row counts as gone unless grantRow
// fills it.
func (w *leasing) addRow() (record.MessageID, *record.LeaseRow, error) {
	if w.rec == nil || len(w.rec.Rows) == record.MaxRows {
		first := w.nextRecord(w.Cursor)
		w.rec = &txn.CachedRecord{LeaseRecord: &record.LeaseRecord{
			First:     first,
			Consumer:  w.consumer(),
			Token:     [record.LeaseHashBytes]byte(w.hash[:]),
			Version:   w.Limits.Version,
			GrantedAt: w.Now,
			Index:     w.Entry.Index,
			Ordinal:   w.Ordinal,
			Owner:     w.Entry.Owner,
			Seeks:     w.Cursor.Seeks,
			Rows:      make([]record.LeaseRow, 0, min(w.left, w.unread(), record.MaxRows)),
		}}
		w.Records.Keep(w.rec)
		if err := w.IndexMessage(w.Lane, &record.Message{ID: first, AcceptedAt: w.Now}); err != nil {
			return record.MessageID{}, nil, err
		}
	}
	w.Records.Change(w.rec)
	n := len(w.rec.Rows)
	w.rec.Rows = append(w.rec.Rows, record.LeaseRow{})
	return w.rec.RowID(n), &w.rec.Rows[n], nil
}

// nextRecord returns the ID of the first row of a group's next lease record.
func (t *Tx) nextRecord(c *record.Cursor) record.MessageID {
	if ms := uint64(query.Millis(t.Now)); ms != c.RecordMillis {
		c.RecordMillis = ms
		c.Records = 0
	}
	tail := [10]byte{record.GroupMarker}
	binary.BigEndian.PutUint32(tail[1:], uint32(c.Lane))
	binary.BigEndian.PutUint32(tail[5:], uint32(c.Records))
	c.Records++
	return record.NewMessageID(t.Workspace.Incarnation, t.Workspace.Shard, query.Millis(t.Now), tail)
}

// grantRow leases an entry as a row. granted is false if the entry has to be an ordinary message: it is a trial of the
// circuit, its labels are too large, its time is over, it may be a duplicate, or its ordering key is taken or marked.
func (w *leasing) grantRow(
	id record.MessageID, row *record.LeaseRow, e *record.StreamEntry, waited time.Duration,
) (granted bool, err error) {
	trial := w.Lane.Target(query.GroupTarget).Circuit.Phase != lane.CircuitClosed
	labelBytes := e.Size() - int(e.PayloadBytes)
	stale := waited > 0 && waited >= w.Limits.Retry.Lifetime || w.isPast(e.ExpireAt)
	if trial || labelBytes > maxRowLabels || stale || e.Repeated {
		return false, nil
	}
	ref := record.Ref{ID: id, Generation: 1}
	if e.OrderingKey != "" {
		key := record.OrderHash(e.OrderingKey)
		if _, taken, err := w.State.Get(record.OrderHeadKeyOf(w.KeyBuf(), w.Lane.ID, key)); taken || err != nil {
			return false, err
		}
		row.Flags = record.RowKeyed
		row.Key = key
		head := record.EncodeOrderHead(&record.OrderHead{Ref: ref})
		if err := w.SetIndex(record.OrderHeadKeyOf(w.KeyBuf(), w.Lane.ID, key), head, true); err != nil {
			return false, err
		}
	}
	row.Flags |= record.RowOpen
	row.Offset = e.Offset
	row.Bytes = e.PayloadBytes
	row.Waited = waited
	row.Deadline = w.Now.Add(w.Limits.Timeout)
	row.Term = w.Entry.Owner.Term
	if e.Offset <= w.Cursor.Repeats {
		row.Flags |= record.RowRepeated
		w.rec.SeekID = w.Cursor.SeekID
	}
	w.Lane.Counts.InFlight++
	w.Lane.Counts.OpenAttempts++
	w.Lane.Counts.PendingBytes += row.Bytes
	w.Meta.Submitted++
	w.Workspace.Created = append(w.Workspace.Created, w.Lane.ID)
	w.Emit(command.Effect{
		Kind:    command.EffectAdmitted,
		Ref:     ref,
		Lane:    w.Lane.ID,
		Target:  query.GroupTarget,
		Attempt: 1,
		Due:     row.Deadline,
	})
	w.countLease()
	w.out.LeasedRow(id, row, e)
	return true, nil
}

// settleRow applies an ack or an extension to a row. done is false if the command has to take the ordinary path.
func (t *Tx) settleRow(c *command.Settle) (r command.Result, done bool, err error) {
	ref := c.Receipt.Ref
	ackOrExtend := c.Verdict == command.VerdictAck || c.Verdict == command.VerdictExtend
	firstDelivery := ref.Generation == 1 && c.Receipt.Attempt == 1
	if !ackOrExtend || !firstDelivery {
		return r, false, nil
	}
	h, row, err := t.Row(ref.ID)
	if err != nil || row == nil {
		return r, false, err
	}
	l, err := t.Lane(h.ID().Lane())
	if err != nil {
		return r, false, err
	}
	hash := receiptHash(&t.Records, c.Receipt.Token)
	sameToken := h.Token == [record.LeaseHashBytes]byte(hash[:])
	switch {
	case !sameToken || l.Namespace != c.Namespace || l.Destination != c.Subscription:
		return command.Result{Rejected: invalidReceipt(c)}, true, nil
	case c.Verdict == command.VerdictAck:
		r = command.Result{Ref: ref, Attempt: 1, State: record.StateDelivered, Deduplicated: row.Has(record.RowAcked)}
		if !r.Deduplicated {
			err = t.ackRow(c, h, row, l)
		}
		return r, true, err
	case row.Has(record.RowAcked): // the client's timer often fires between its ack and the answer
		rej := record.ErrLeaseEnded.With("receipt", "is for attempt 1 of %s, which is %s", ref.ID, policy.Published)
		return command.Result{Ref: ref, Rejected: rej}, true, nil
	case l.Gate == lane.GateClosed:
		return r, false, nil
	}
	length, err := t.extension(c, l)
	if err != nil {
		return r, true, err
	}
	t.moveRow(h, row, length)
	return t.extensionResult(ref, h.Consumer), true, nil
}

func (t *Tx) moveRow(h *txn.CachedRecord, row *record.LeaseRow, length time.Duration) {
	row.Deadline = t.Now.Add(length)
	row.Term = t.Entry.Owner.Term
	t.Records.Change(h)
}

func (t *Tx) ackRow(c *command.Settle, h *txn.CachedRecord, row *record.LeaseRow, l *record.LaneRecord) error {
	if row.Has(record.RowKeyed) {
		if err := t.State.Delete(record.OrderHeadKeyOf(t.KeyBuf(), l.ID, row.Key)); err != nil {
			return err
		}
		if err := t.NoteKeyReleased(l.ID, row.Key); err != nil {
			return err
		}
	}
	row.Flags = row.Flags&^(record.RowOpen|record.RowKeyed) | record.RowAcked
	row.AckedAt = t.Now
	row.AckedIndex = t.Entry.Index
	t.Records.Change(h)
	if err := message.CountOut(&l.Counts, record.StateInFlight); err != nil {
		return err
	}
	message.CountIn(&l.Counts, record.StateDelivered)
	l.Counts.OpenAttempts--
	l.Counts.PendingBytes -= row.Bytes
	if err := t.CountEnd(l, record.StateDelivered, row.Bytes); err != nil {
		return err
	}
	if err := t.countAck(h, row, l); err != nil {
		return err
	}
	ref := c.Receipt.Ref
	t.Emit(command.Effect{
		Kind:        command.EffectSettled,
		Ref:         ref,
		Lane:        l.ID,
		Target:      query.GroupTarget,
		Attempt:     1,
		SideEffect:  policy.Published,
		Disposition: policy.OK,
		First:       true,
	})
	t.Emit(command.Effect{
		Kind:   command.EffectTerminal,
		Ref:    ref,
		Lane:   l.ID,
		Target: query.GroupTarget,
		State:  record.StateDelivered,
		Reason: record.ReasonPublished,
	})
	return nil
}

// countAck is AttributeLease for a row, with a shortcut for a circuit that has no failure to forget.
func (t *Tx) countAck(h *txn.CachedRecord, row *record.LeaseRow, l *record.LaneRecord) error {
	if circuit := &l.Target(query.GroupTarget).Circuit; *circuit == (lane.CircuitState{Run: circuit.Run}) {
		c, err := t.GroupCursor(l)
		if err != nil {
			return err
		}
		c.Totals.Acked++
		return nil
	}
	var a record.Attempt
	query.RowAttempt(h.LeaseRecord, row, &a, &record.LeaseInfo{})
	return t.AttributeLease(l, &a)
}

// expandOpen expands those open rows of a record that are selected, as far as the log entry's budget goes.
func (t *Tx) expandOpen(id record.MessageID, selected func(*record.LeaseRow) bool) (n int, err error) {
	h, err := t.LeaseRecord(id)
	if err != nil || h == nil {
		return 0, err
	}
	budget := &t.StreamState().Budget
	for i := 0; i < len(h.Rows) && *budget > 0; i++ {
		if row := &h.Rows[i]; row.Has(record.RowOpen) && selected(row) {
			if _, err := t.Expand(h.RowID(i)); err != nil {
				return n, err
			}
			n++
			*budget -= leaseCost + maxRowLabels
		}
	}
	return n, nil
}

// expireRows is Expire for a lease record. It only expands the rows that have run out. Their deadlines are then in the
// index, and they end like any other lease.
func (t *Tx) expireRows(id record.MessageID) (command.Result, error) {
	n, err := t.expandOpen(id, func(row *record.LeaseRow) bool { return row.Deadline <= t.Now })
	if err != nil || n == 0 {
		return command.Result{Rejected: record.ErrStale.With("deadline", "no lease of the record has run out")}, err
	}
	return command.Result{}, nil
}

// OpenRefs returns the leases that an item of the deadline index stands for: one, or the open rows of a lease record.
func (t *Tx) OpenRefs(ref record.Ref) (refs []record.Ref, err error) {
	if ref.Generation != 0 {
		return []record.Ref{ref}, nil
	}
	h, err := t.LeaseRecord(ref.ID)
	if err != nil || h == nil {
		return nil, err
	}
	for i := range h.Rows {
		if h.Rows[i].Has(record.RowOpen) {
			refs = append(refs, record.Ref{ID: h.RowID(i), Generation: 1})
		}
	}
	return refs, nil
}

// recallRow is recallLease for a lease that is a row.
func (w *leasing) recallRow(id record.MessageID) (isRow bool, err error) {
	h, row, err := w.Row(id)
	if err != nil || row == nil {
		return false, err
	}
	e, err := w.Partition.Entry(w.State, row.Offset)
	if err != nil {
		return true, err
	}
	e = e.In(row.Version)
	if err := w.Partition.LoadPayload(w.State, e); err != nil || e.Erased() || w.isPast(e.ExpireAt) {
		return true, err
	}
	w.moveRow(h, row, w.Limits.Timeout)
	w.out.LeasedRow(id, row, e)
	return true, nil
}
