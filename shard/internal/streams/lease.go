package streams

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// leaseCost is what a message is charged to the log entry's budget, beside its content.
	leaseCost = 1024
	// skipCost is the charge for an entry that the filter does not select.
	skipCost = 256
	// exportCost covers the frozen body of one dead letter, in which escaping can make a text six times as long.
	exportCost = 128 << 10
	// maxQueuedPerLease bounds the messages that one Lease puts behind the heads of their ordering keys.
	maxQueuedPerLease = 256
	// recallScan bounds the deadlines that a recall examines. A lease that it misses ends like any other.
	recallScan = 32 << 10
)

// SeekPause is how long a group leases nothing after a page of a seek that has more to drop. The pause is long enough
// for an election, and bounds the delay that a group suffers if the seek is cancelled or lost in a restore.
const SeekPause = 15 * time.Second

// leasing is the state of one read: a Lease that is being applied.
type leasing struct {
	*Tx
	query.GroupView
	c    *command.Lease
	hash [32]byte // of c.Token
	left uint64   // leases that it may still grant
	out  command.LeaseResult
	rec  *txn.CachedRecord // the lease record that it is filling
}

// Lease grants leases to one consumer of a group, or with c.Recall returns those that the same token already got.
func (t *Tx) Lease(c *command.Lease) (command.Result, error) {
	h, p, err := t.Subscribed(c.Part, stream.Group)
	if err != nil || h == nil {
		return command.Result{Rejected: c.NotFound()}, err
	}
	l, err := t.Lane(h.Cursor.Lane)
	if err != nil {
		return command.Result{}, err
	}
	d, s, err := t.SubscriptionDefinition(c.Part)
	if err != nil {
		return command.Result{}, err
	}
	paused, err := t.CheckNotPaused(l)
	if err != nil {
		return command.Result{}, err
	}
	w := &leasing{
		Tx:        t,
		GroupView: query.GroupView{Cursor: h.Cursor, Partition: p, Lane: l, Limits: d, Paused: paused != nil},
		c:         c,
		hash:      record.HashToken(c.Token),
	}
	if h.Cursor.ReadableSince == 0 {
		t.StartLifetimes(h.Cursor) // a group from an earlier apply version has not recorded the time of its last seek
	}
	w.out.SizeOnly = t.Workspace.Unheard
	room, _ := query.GroupRoom(&w.GroupView, t.Now)
	w.left = min(room, uint64(c.Count), stream.MaxCount)
	if c.Recall {
		err = w.recall()
	} else if w.left > 0 {
		if !query.GroupCircuit(&w.GroupView).InTrials() {
			// There is no connection to check, so the circuit goes half-open as soon as a consumer asks.
			if err := t.CircuitEvent(l, query.GroupTarget, lane.EventReadyToTry, 0); err != nil {
				return command.Result{}, err
			}
		}
		err = w.take(&s.Filter)
	}
	if err != nil {
		return command.Result{}, err
	}
	more, _ := w.ReadyShared(t.Now)
	return command.Result{Stream: command.NewStreamResult(record.KindLease, more, w.out.B)}, nil
}

// takeEntries advances the cursor, and makes a message of each entry that the filter selects.
func (w *leasing) takeEntries(filter *stream.Filter) (err error) {
	if w.left == 0 || w.Full() {
		return nil
	}
	w.reserve(min(w.left, w.unread()))
	behindHead := 0
	var current record.StreamEntry // reused, because no callee keeps the entry
	decode := func(b []byte) (*record.StreamEntry, error) {
		d := record.OpenRecord("stream entry", b)
		current = d.Entry()
		return &current, d.Finish()
	}
	var withdrawn record.Withdrawals
	if w.Meta.Withdrawn.Index != 0 {
		if withdrawn, err = record.GetWithdrawals(w.State, w.c.Namespace); err != nil {
			return err
		}
	}
	course, err := record.NewCourse(w.State, w.Cursor, filter, w.Cursor.Offset)
	if err != nil {
		return err
	}
	skips := record.SkipsOf(w.Cursor)
	defer record.SetSkips(w.Cursor, skips)
	return record.ScanEntries(w.Partition, w.State, w.Cursor.Offset, decode, func(e *record.StreamEntry) (bool, error) {
		passes := !course.Takes(e) || skips.Have(e)
		if !passes {
			if passes, err = w.passes(e, withdrawn); err != nil {
				return false, err
			}
		}
		if passes {
			w.Cursor.Offset = e.Offset
			w.Streams.Budget -= skipCost
			return w.Streams.Budget > 0, nil
		}
		if w.Full() {
			return false, nil
		}
		version := filter.Choose(&e.Labels)
		e = e.In(version)
		if fits := w.charge(e); !fits {
			return false, nil
		}
		// A shared payload is not copied, so only the response needs it.
		if !w.out.SizeOnly || !w.makesRows() {
			if err := w.Partition.LoadPayload(w.State, e); err != nil {
				return false, err
			}
		}
		head, err := w.takeEntry(e, version)
		if err == nil && e.Offset <= w.Cursor.Listed {
			err = w.noteGiven(w.Lane.ID, w.Cursor.Part, e)
		}
		if err != nil {
			return false, err
		}
		w.Cursor.Offset = e.Offset
		if !head {
			behindHead++
		}
		return w.left > 0 && behindHead < maxQueuedPerLease, nil
	})
}

// passes reports whether the group moves past an entry that it selects, because the entry is withdrawn or withheld.
func (w *leasing) passes(e *record.StreamEntry, withdrawn record.Withdrawals) (bool, error) {
	if withdrawn.Have(e) {
		return true, w.notePassed(w.Lane.ID, w.Cursor.Part, e, e.Offset <= w.Cursor.Listed)
	}
	if e.Offset > w.Cursor.Sought {
		return false, nil
	}
	return query.Withheld(w.State, w.Lane.ID, w.Cursor, e)
}

// takeEntry makes a message of an entry, and leases it unless its lifetime is over or it has to wait behind the head
// of its ordering key. e has only the version with the given index.
func (w *leasing) takeEntry(e *record.StreamEntry, version int) (head bool, err error) {
	var m *record.Message
	var g *record.Generation
	waited := w.Cursor.Waited(e, w.Limits.Retry.Lifetime, w.Now)
	if w.makesRows() {
		w.shareEntry(e)
		id, row, err := w.addRow()
		if err != nil {
			return false, err
		}
		granted, err := w.grantRow(id, row, e, waited)
		if err != nil || granted {
			row.Version = version
			return true, err
		}
		c := query.SubmitOfEntry(e)
		c.ID = id
		shared := message.Sharing(w.Partition, e)
		if m, g, err = w.namedMessageOf(w.Cursor, e, c, w.Limits, w.Lane, shared); err != nil {
			return false, err
		}
	} else if m, g, err = w.messageOf(w.Cursor, e, query.SubmitOfEntry(e), w.Limits, w.Lane, nil); err != nil {
		return false, err
	}
	if end := w.Now.Add(w.Limits.Retry.Lifetime - waited); waited > 0 && end < g.Deadline {
		g.Deadline = end
		g.DeadlineByLifetime = true
	}
	if g.Deadline <= w.Now {
		return w.expireUnread(m, g)
	}
	if head, err = w.EnterLane(m, g); err != nil {
		return false, err
	}
	if !head && g.ExpireAt != 0 {
		return false, w.SaveNew(m, g)
	}
	if !head {
		return false, w.SaveGeneration(m.ID, g) // its lifetime has not begun, so it has no deadline
	}
	w.Claimed = txn.Claimed{ID: m.ID, G: g} // the generation never enters the due index
	return true, w.grant(m.ID, g, e)
}

// takeMessage leases a message that is due, or expires it if its deadline has passed. taken is false if it did not fit.
func (w *leasing) takeMessage(ref record.Ref) (taken bool, err error) {
	g, err := w.PendingGeneration(ref)
	if err != nil {
		return false, err
	}
	e, err := w.entryOf(ref.ID)
	if err != nil {
		return false, err
	}
	if fits := w.charge(e); !fits {
		return false, nil
	}
	if g.Deadline <= w.Now {
		return true, w.expire(ref)
	}
	if ended, err := w.EndIfWithdrawn(ref.ID, g); err != nil || ended {
		return true, err
	}
	return true, w.grant(ref.ID, g, e)
}

func (w *leasing) entryOf(id record.MessageID) (*record.StreamEntry, error) {
	m, err := w.ExistingMessage(id)
	if err != nil {
		return nil, err
	}
	return entryOfMessage(m, w.State)
}

// grant admits the generation's next attempt as a lease.
func (w *leasing) grant(id record.MessageID, g *record.Generation, e *record.StreamEntry) error {
	admit := command.Admit{Attempt: g.Attempts + 1, RequestHash: w.hash}
	ref := record.Ref{ID: id, Generation: g.Number}
	target := w.Lane.Target(query.GroupTarget)
	queue := record.QueueOf(g)
	info := &record.LeaseInfo{
		Consumer: w.consumer(),
		Term:     w.Entry.Owner.Term, Solitary: queue == record.QueueSolitary,
	}
	if err := w.boundLedger(ref, g); err != nil {
		return err
	}
	if _, err := w.AdmitNow(&admit, ref, g, w.Limits, &target.Circuit, info); err != nil {
		return err
	}
	if target.Circuit.InTrials() {
		fresh, share := queue == record.QueueFresh, query.GroupShare(&w.GroupView)
		w.SetCircuit(w.Lane, target, target.Circuit.OnTrialLease(fresh, share, w.Limits.Circuit, w.Now))
	}
	if info.Solitary {
		beginSolitary(&w.Cursor.Queues.SolitaryState, info.Consumer, w.Now)
	}
	w.countLease()
	w.out.Leased(id, g, e)
	return nil
}

// countLease charges a granted lease to the read and to the group's rate.
func (w *leasing) countLease() {
	w.left--
	if c := w.Cursor; c.Spacing > 0 {
		c.NextLease = query.OnPace(w.Cursor, w.Now).Add(c.Spacing)
	}
}

// boundLedger makes room for one more attempt, so that a message that is leased without end has a bounded ledger. The
// first and the last attempts stay. An UNKNOWN attempt that is removed can no longer be resolved, so it is counted like
// a nack; the lease after it has set PossibleDuplicate.
func (t *Tx) boundLedger(ref record.Ref, g *record.Generation) error {
	const most = uint32(query.ExportFirst + query.ExportLast)
	f := &g.Failures
	kept := g.Attempts - f.Omitted
	if kept < most || !t.Follows(rules.GroupFailures) {
		return nil
	}
	d, err := t.Pinned(g)
	if err != nil {
		return err
	}
	if d.Retry.MaxAttempts != policy.Unlimited && kept-most < d.Retry.MaxAttempts {
		return nil
	}
	f.Omitted++
	number := query.ExportFirst + f.Omitted
	a, err := t.Attempt(ref.ID, g, number)
	if err != nil {
		return err
	}
	if a == nil {
		return fmt.Errorf("%w: attempt %d of %s-%d is missing", record.ErrCorrupt, number, ref.ID, g.Number)
	}
	if a.SideEffect == policy.Unknown {
		g.OpenUnknown--
		if message.IsExcused(a) {
			f.Excused--
		} else {
			g.Counted = message.SaturatingInc(g.Counted)
		}
		if err := t.State.Delete(record.UncertainKey(a.OutcomeAt, ref.ID.Local(), g.Number, a.Number)); err != nil {
			return err
		}
	}
	return t.OmitAttempt(ref, g, a)
}

// charge charges one more message to the log entry's budget. If the budget or the response has no room for it, charge
// ends the read and returns false. The first message always fits a response.
func (w *leasing) charge(e *record.StreamEntry) bool {
	size := e.Size()
	responseFull := w.out.Size > 0 && w.out.Size+size > int(w.c.MaxBytes)
	overBudget := size+leaseCost > w.Streams.Budget
	if responseFull || overBudget && !w.mayExceedBudget(size) {
		w.left = 0
		return false
	}
	w.Streams.Budget -= size + leaseCost
	return true
}

// reserve allocates for n leases of average size, so that neither the result nor the effects grow by copying.
func (w *leasing) reserve(n uint64) {
	const overhead = 176 // of an encoded lease
	size := w.Partition.Bytes/max(w.Partition.Len(), 1) + overhead
	if !w.out.SizeOnly {
		w.out.B = slices.Grow(w.out.B, int(min(n*size, uint64(w.c.MaxBytes), uint64(max(w.Streams.Budget, 0)))))
	}
	w.Effects = slices.Grow(w.Effects, int(n)+2)
}

// unread counts the entries after the group's cursor.
func (w *leasing) unread() uint64 { return w.Partition.Count(w.Cursor.Offset, w.Partition.Head) }

func (w *leasing) consumer() string { return query.ConsumerName(w.c.Consumer) }

// recall returns the open leases that an earlier command with the same token granted. It searches the deadline index
// from the latest deadline down, since those leases are recent.
func (w *leasing) recall() error {
	if err := w.WriteLeaseRecords(); err != nil {
		return err
	}
	var found []record.Ref
	scanned, most := 0, int(min(w.c.Count, stream.MaxCount))
	upper := record.NewKey(record.KeyDeadline).Time(w.Now.Add(max(w.Limits.Timeout, maxFailoverGrace)).Add(1))
	err := w.State.Scan(record.NewKey(record.KeyDeadline), upper, true, func(k, v []byte) (bool, error) {
		ref, in, hash, err := record.DecodeLeaseDeadline(k, v)
		if err != nil {
			return false, err
		}
		if in == w.Lane.ID && bytes.HasPrefix(w.hash[:], hash) {
			refs, err := w.OpenRefs(ref)
			if err != nil {
				return false, err
			}
			slices.Reverse(refs)
			wanted := max(most-len(found), 1)
			found = append(found, refs[:min(len(refs), wanted)]...)
		}
		scanned++
		return scanned < recallScan && len(found) < most, nil
	})
	if err != nil {
		return err
	}
	for _, ref := range slices.Backward(found) {
		if err := w.recallLease(ref); err != nil {
			return err
		}
	}
	return nil
}

// recallLease adds an open lease to the result, and starts its time again.
func (w *leasing) recallLease(ref record.Ref) error {
	isRow, err := w.recallRow(ref.ID)
	if err != nil || isRow {
		return err
	}
	g, err := w.LeasedGeneration(ref)
	if err != nil {
		return err
	}
	if g.Erased || w.isPast(g.ExpireAt) {
		return nil // no consumer has seen the message, and it ends with its lease
	}
	e, err := w.entryOf(ref.ID)
	if err != nil {
		return err
	}
	if w.Streams.Budget > 0 { // otherwise the lease keeps its deadline
		w.Streams.Budget -= leaseCost
		if err := w.moveLease(ref, g, w.Limits.Timeout); err != nil {
			return err
		}
	}
	w.out.Leased(ref.ID, g, e)
	return nil
}
