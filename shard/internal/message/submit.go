package message

import (
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Submit accepts or rejects a message. It checks shape, deduplication, validity and quota in that order, so that a
// retry of an accepted message is never refused for a limit that was reached since.
func (t *Tx) Submit(c *command.Submit) (command.Result, error) {
	if rej := command.ValidateSubmit(c); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	if c.LostAt != 0 {
		if r, done, err := t.keptMessage(c); err != nil || done {
			return r, err
		}
	}
	first, displaced, err := t.Deduplicate(c)
	if err != nil {
		return command.Result{}, err
	}
	if first != nil {
		return *first, nil
	}
	r, done, err := t.repeatedID(c)
	if err != nil || done {
		return r, err
	}
	d, err := t.Newest(c.Namespace, c.Destination)
	if err != nil {
		return command.Result{}, err
	}
	if rej := t.CheckSubmit(c, d); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	r, err = t.Enqueue(c, d, displaced)
	if err != nil || r.Rejected != nil || c.LostAt == 0 {
		return r, err
	}
	return r, t.cancelIfWithdrawn(c.ID)
}

// Enqueue accepts a valid message that repeats no other, unless its lane is full or closed. displaced is the second
// result of Deduplicate.
func (t *Tx) Enqueue(c *command.Submit, d *record.Destination, displaced *record.Message) (command.Result, error) {
	name := txn.LaneName{Namespace: c.Namespace, Destination: c.Destination, Slot: c.Slot}
	id, known, err := t.LaneID(name)
	if err != nil {
		return command.Result{}, err
	}
	var l *record.LaneRecord
	if !known {
		// a lane that does not exist yet counts as empty
		l = &record.LaneRecord{Destination: c.Destination, Slot: c.Slot}
	} else if l, err = t.Lane(id); err != nil {
		return command.Result{}, err
	}
	if rej := query.CheckBacklog(l, d, uint64(len(c.Payload))); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	if !known {
		if l, err = t.CreateLane(name); err != nil {
			return command.Result{}, err
		}
	}
	if err := t.indexDisplaced(displaced); err != nil {
		return command.Result{}, err
	}
	return t.accept(c, d, l)
}

// CheckNotLate checks the bounds that the proposer of a message or an entry has set. A zero is no bound.
func (t *Tx) CheckNotLate(submitBy policy.Time, epochLimit uint64) *record.Rejection {
	if submitBy != 0 && t.Now > submitBy {
		return record.ErrSubmitByPassed.With("submit_by", "the shard clock has passed it by %s", t.Now.Sub(submitBy))
	}
	if epochLimit != 0 && t.Meta.Epoch >= epochLimit {
		return record.ErrStale.With("created_at", "was checked before definitions were removed; try again")
	}
	return nil
}

// CheckSubmit runs the checks that do not need the lane.
func (t *Tx) CheckSubmit(c *command.Submit, d *record.Destination) *record.Rejection {
	if rej := t.CheckNotLate(c.SubmitBy, c.EpochLimit); rej != nil {
		return rej
	}
	if d == nil || d.Deleted || stream.IsKey(d.Name) {
		return record.ErrDestinationUnknown.With("destination", "%q has no installed version", c.Destination)
	}
	if d.SwitchedOff {
		return record.ErrSwitchedOff.With("destination", "%q is switched off", c.Destination)
	}
	if c.OrderingKey != "" && !t.KeepsOrder(d) {
		return record.ErrOrderingKey.With("ordering_key",
			"the destination retries uncertain attempts without receiver dedup")
	}
	return CheckWindow(t.Now, c.DeliverAt, c.ExpireAt)
}

// CheckWindow validates deliver_at and expire_at against the shard clock. A deliver_at in the past means due now.
func CheckWindow(now, deliverAt, expireAt policy.Time) *record.Rejection {
	if deliverAt > now.Add(record.MaxHorizon) {
		return record.ErrDeliveryWindow.With("deliver_at", "is more than %s ahead", time.Duration(record.MaxHorizon))
	}
	if expireAt == 0 {
		return nil
	}
	if expireAt <= max(now, deliverAt) {
		return record.ErrDeliveryWindow.With("expire_at", "is not later than deliver_at and the time of acceptance")
	}
	if expireAt > now.Add(record.MaxExpiry) {
		return record.ErrDeliveryWindow.With("expire_at", "is more than %s ahead", time.Duration(record.MaxExpiry))
	}
	return nil
}

// accept writes the message, its payload, its first generation and their index entries.
func (t *Tx) accept(c *command.Submit, d *record.Destination, l *record.LaneRecord) (command.Result, error) {
	m, g, err := t.NewMessage(c, d, l, nil, nil)
	if err != nil {
		return command.Result{}, err
	}
	if err := t.CountAccepted(l, m.PayloadBytes); err != nil {
		return command.Result{}, err
	}
	if err := t.BeginGeneration(m, g, c); err != nil {
		return command.Result{}, err
	}
	return command.Result{Ref: record.Ref{ID: c.ID, Generation: 1}, State: record.StateScheduled}, nil
}

// NewMessage stores a message and returns it with its first generation, which the caller begins. If shared is not nil,
// the message uses the payload of that stream entry instead of a copy.
func (t *Tx) NewMessage(
	c *command.Submit, d *record.Destination, l *record.LaneRecord, source *record.Source, shared *SharedPayload,
) (*record.Message, *record.Generation, error) {
	m := t.Workspace.Scratch.Messages.Next()
	*m = record.Message{
		ID: c.ID, Namespace: c.Namespace, Destination: c.Destination, Slot: c.Slot, Lane: l.ID,
		OrderingKey: c.OrderingKey, IdempotencyKey: c.IdempotencyKey,
		ContentType: c.ContentType, Attributes: c.Attributes, Headers: c.Headers,
		TraceParent: c.TraceParent, TraceState: c.TraceState,
		PayloadHash: c.PayloadHash, PayloadBytes: uint64(len(c.Payload)), DeliverAt: c.DeliverAt, ExpireAt: c.ExpireAt,
		AcceptedAt: t.Now, AcceptedIndex: t.Entry.Index, Current: 1, Kept: 1, Source: source, Delayed: c.Delayed,
		OfEvent: c.OfEvent(), MayBeDelivered: c.LostAt != 0,
	}
	if shared != nil {
		m.SharedIn = shared.Partition
		m.PayloadBytes = shared.Bytes
		m.Slice = shared.Slice
	} else if err := t.StorePayload(m, c.Payload); err != nil {
		return nil, nil, err
	}
	target := t.Target(l, d.TargetKey)
	g := t.NewGeneration(m, d, target, 1)
	g.Origin = record.OriginSubmit
	g.PossibleDuplicate = m.MayBeDelivered
	if err := t.IndexMessage(l, m); err != nil {
		return nil, nil, err
	}
	if err := t.AddMessage(l, m); err != nil {
		return nil, nil, err
	}
	if err := t.IndexGiven(m); err != nil {
		return nil, nil, err
	}
	if record.OwnsKey(m) {
		if err := t.rememberKey(c, t.Now.Add(d.IdempotencyWindow)); err != nil {
			return nil, nil, err
		}
	}
	t.Meta.Submitted++
	return m, g, nil
}
