package streams

import (
	"bytes"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Delayed publishes. An entry with a time of its own would count as lag and hold back trimming. So a publish with a
// future deliver_at is a scheduled message of the stream's own definition, in a lane beside its partition. Cancelling,
// rescheduling, pauses and ordering keys work as for any message. When the message is due, the command that admits it
// also appends the entry and records the outcome. No attempt is ever open, so none can become UNKNOWN, and the entry is
// appended once. The event gets its ID with the publish, so the ID is the same whenever and wherever
// the entry is appended.

// submitOfDelayed returns the message that a publish becomes if it is delayed, without an ID.
func submitOfDelayed(c *command.Publish) *command.Submit {
	e := &c.Entry
	s := query.SubmitOfEntry(e)
	s.Namespace = c.Namespace
	s.Destination = c.Key
	s.Slot = c.Partition
	s.IdempotencyKey = e.IdempotencyKey
	s.DeliverAt = c.DeliverAt
	s.Delayed = &stream.Labels{EventType: e.EventType, Origin: e.Origin, Versions: e.Versions}
	if e.Whole {
		s.EnsureEvent().Whole = true
	}
	return s
}

// repeatedDelay is Deduplicate for a publish whose idempotency key may belong to a delayed one.
func (t *Tx) repeatedDelay(c *command.Publish) (first *command.Result, displaced *record.Message, err error) {
	first, displaced, err = t.Deduplicate(submitOfDelayed(c))
	if err != nil || first == nil || first.Rejected != nil {
		return first, displaced, err
	}
	m, err := t.Message(first.Ref.ID)
	if m != nil {
		first.SetGiven(m.Given)
	}
	return first, nil, err
}

// delay accepts a publish as a scheduled message. displaced is the second result of Deduplicate.
func (t *Tx) delay(h *txn.CachedPart, c *command.Publish, displaced *record.Message) (command.Result, error) {
	d, s, err := t.StreamDefinition(c.Part)
	if err != nil {
		return command.Result{}, err
	}
	if rej := checkFits(s, uint64(len(c.Entry.Payload))); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	h.Partition.Delays = true
	h.Dirty = true
	submit := submitOfDelayed(c)
	submit.ID = t.NextMessageID()
	if e := &c.Entry; e.Repeated && t.Follows(rules.LostRows) {
		submit.LostAt = e.Publication().At
	}
	if t.Follows(rules.GivenIDs) && !c.Entry.Given.Entry().IsGiven() {
		submit.EnsureEvent().Given = stream.NewGivenID(c.Namespace, c.Key, c.Partition, t.Meta.Submitted, t.Now)
	}
	r, err := t.Enqueue(submit, d, displaced)
	if r.Rejected == nil {
		r.SetGiven(submit.OfEvent().Given)
	}
	return r, err
}

// AppendDue makes the whole attempt of a delayed publish whose admission has passed its checks.
func (t *Tx) AppendDue(c *command.Admit, g *record.Generation, d *record.Destination) (command.Result, error) {
	ref := record.Ref{ID: c.ID, Generation: c.Generation}
	budget, size := &t.StreamState().Budget, int(g.PayloadBytes)+leaseCost+record.MaxAttributeBytes
	if size > *budget && !t.mayExceedBudget(size) {
		return command.Result{Ref: ref, Rejected: record.ErrStale.With("budget", "the log entry is full")}, nil
	}
	*budget -= size
	l, err := t.Lane(g.Lane)
	if err != nil {
		return command.Result{}, err
	}
	if _, err := t.AdmitNow(c, ref, g, d, &l.Target(g.Target).Circuit, nil); err != nil {
		return command.Result{}, err
	}
	rej, err := t.appendMessage(ref.ID, g, d)
	if err != nil {
		return command.Result{}, err
	}
	r, err := t.FirstOutcome(ref, g, g.Newest, t.outcomeOfAppend(rej))
	if err == nil && rej == nil {
		_, err = t.DropPayload(ref) // the entry has it now
	}
	return r, err
}

// appendMessage appends the entry of a delayed publish. The message then counts as one that was made of that entry, so
// that a trace and an erasure of the entry find it.
func (t *Tx) appendMessage(
	id record.MessageID, g *record.Generation, d *record.Destination,
) (*record.Rejection, error) {
	m, err := t.ExistingMessage(id)
	if err != nil {
		return nil, err
	}
	part := record.Part{Namespace: m.Namespace, Key: m.Destination, Partition: m.Slot}
	h, err := t.LivePartition(part)
	if err != nil || h == nil {
		return part.NotFound(), err
	}
	_, s, err := t.StreamDefinition(part)
	if err != nil {
		return nil, err
	}
	e, err := t.entryOfDelayed(m, g)
	if err != nil {
		return nil, err
	}
	if err := t.dropUsedKey(h.Partition, e); err != nil {
		return nil, err
	}
	// The window runs from the publish, as it does without a delay.
	first := record.Published{Index: m.AcceptedIndex, Until: m.AcceptedAt.Add(d.IdempotencyWindow), Delayed: m.ID}
	if t.Follows(rules.RepeatsKeepTheirTime) {
		first.Given = m.Given
		first.DeliverAt = m.DeliverAt
	}
	if rej, err := t.publishNow(h, s, e, first); err != nil || rej != nil {
		return rej, err
	}
	if err := t.ReleaseKey(m); err != nil {
		return nil, err
	}
	m.Delayed = nil
	m.Parts = nil
	m.Source = &record.Source{
		Subscription: m.Destination,
		Entry:        stream.EntryID{Partition: m.Slot, Offset: e.Offset},
		PublishedAt:  e.At,
		EventType:    e.EventType,
		Origin:       e.Origin,
	}
	if err := t.State.Set(record.EntryMessageKey(t.KeyBuf(), m), record.IDTail(t.RecordBuf(), m.ID)); err != nil {
		return nil, err
	}
	return nil, t.SaveMessage(m)
}

func (t *Tx) entryOfDelayed(m *record.Message, g *record.Generation) (*record.StreamEntry, error) {
	payload, err := query.PayloadOf(m, t.State)
	e := &record.StreamEntry{
		Labels:         *m.Delayed,
		OrderingKey:    m.OrderingKey,
		IdempotencyKey: m.IdempotencyKey,
		ContentType:    m.ContentType,
		TraceParent:    m.TraceParent,
		TraceState:     m.TraceState,
		PayloadHash:    m.PayloadHash,
		Payload:        bytes.Clone(payload), // an effect keeps it
		ExpireAt:       g.ExpireAt,
		Repeated:       g.PossibleDuplicate,
		Given:          m.Given,
		OriginalAt:     m.OriginalAt,
	}
	e.Whole = m.Whole
	e.Parts = m.Parts
	e.Attributes = record.CastAttributes[stream.Attribute](m.Attributes)
	return e, err
}

// dropUsedKey takes the idempotency key from the entry of a delayed publish if another entry has used it meanwhile,
// which a replayed publish may find.
func (t *Tx) dropUsedKey(p *record.Partition, e *record.StreamEntry) error {
	if e.IdempotencyKey == "" {
		return nil
	}
	other, err := t.repeatedEntry(p, &command.Publish{Entry: *e})
	if other != nil {
		e.IdempotencyKey = ""
	}
	return err
}

// outcomeOfAppend returns the outcome for an append that was refused with rej, or accepted if that is nil.
func (t *Tx) outcomeOfAppend(rej *record.Rejection) record.Outcome {
	if rej == nil {
		accepted := record.Evidence{Rule: "STREAM_APPENDED", Statement: "RECEIVER_ACCEPTED", At: t.Now}
		return record.Outcome{SideEffect: policy.Published, Disposition: policy.OK, Evidence: accepted}
	}
	o := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessagePermanent}
	if rej.Is(record.ErrStreamFull) {
		o.Disposition = policy.LaneUnavailable
	}
	o.Evidence = record.Evidence{
		Rule:       "STREAM_REFUSED",
		Statement:  "RECEIVER_STATEMENT",
		ErrorClass: string(rej.Reason),
		Detail:     record.CutDetail(rej.Field + " " + rej.Detail),
		At:         t.Now,
	}
	return o
}
