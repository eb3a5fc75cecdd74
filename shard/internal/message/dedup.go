package message

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Deduplication. A client that gets no answer cannot know whether its message was accepted, so it submits again with
// the same idempotency key, and must get the first answer instead of a second message. A dedup record maps the key,
// within its destination and ordering key, to the message. The key is remembered for the destination's window or until
// the message is terminal, whichever is later: a window alone would let a retry duplicate a message that still waits.
// Expiry is decided from the shard clock and the message's state, never from whether the record has been cleaned up, so
// the answer does not depend on when clean-up runs. A message that is purged within the window leaves a tombstone that
// answers in its place (tombstone.go).

// Deduplicate answers a submit whose key is remembered. If the key has expired, it returns no answer, and the message
// that had the key if that still exists.
func (t *Tx) Deduplicate(c *command.Submit) (answer *command.Result, displaced *record.Message, err error) {
	if c.IdempotencyKey == "" {
		return nil, nil, nil
	}
	b, ok, err := t.State.Get(record.DedupKey(t.KeyBuf(), c.Namespace, c.Destination, c.OrderingKey, c.IdempotencyKey))
	if err != nil {
		return nil, nil, err
	}
	if !ok {
		answer, err = t.RepeatErasedSubmit(c)
		return answer, nil, err
	}
	id, until, err := record.DecodeDedup(b)
	if err != nil {
		return nil, nil, err
	}
	m, err := t.Message(id)
	if err != nil {
		return nil, nil, err
	}
	if m == nil {
		if t.Now > until {
			return nil, nil, nil
		}
		r, err := t.repeatPurged(c, id)
		return &r, nil, err
	}
	g, err := t.Current(m)
	if err != nil {
		return nil, nil, err
	}
	if g.State.Terminal() && t.Now > until {
		return nil, m, nil
	}
	r, err := t.repeat(c, m)
	return &r, nil, err
}

// rememberKey writes the dedup record of a new message.
func (t *Tx) rememberKey(c *command.Submit, until policy.Time) error {
	e := record.NewRecordIn(t.RecordBuf(), 48)
	e.Raw(c.ID[:])
	e.Time(until)
	return t.State.Set(record.DedupKey(t.KeyBuf(), c.Namespace, c.Destination, c.OrderingKey, c.IdempotencyKey), e.B)
}

// repeatedID answers a submit whose ID is foreign or already exists: the same command proposed twice, or a caller that
// reused an ID. done is false if the ID is free.
func (t *Tx) repeatedID(c *command.Submit) (r command.Result, done bool, err error) {
	if !t.Workspace.Owns(c.ID) {
		rej := record.ErrMessageIDConflict.With("message_id",
			"%s was made for shard %d of another place", c.ID, c.ID.Shard())
		return command.Result{Rejected: rej}, true, nil
	}
	b, ok, err := t.State.Get(record.MessageKey(t.KeyBuf(), c.ID.Local()))
	if err != nil || !ok {
		return command.Result{}, false, err
	}
	m, err := record.DecodeMessage(b)
	if err != nil {
		return command.Result{}, false, err
	}
	sameDestination := m.Namespace == c.Namespace && m.Destination == c.Destination
	if m.ID != c.ID || m.IdempotencyKey != c.IdempotencyKey || !sameDestination || differingField(c, m) != "" {
		return command.Result{Rejected: record.ErrMessageIDConflict.With("message_id", "%s exists", c.ID)}, true, nil
	}
	r, err = t.repeat(c, m)
	return r, true, err
}

// repeat returns the answer that accepted m, or a rejection that names the field in which the submit differs.
func (t *Tx) repeat(c *command.Submit, m *record.Message) (command.Result, error) {
	if field := differingField(c, m); field != "" {
		rej := record.ErrIdempotencyConflict.With(field, "the key was first used for %s with another %s", m.ID, field)
		return command.Result{Rejected: rej}, nil
	}
	if c.Delayed != nil && c.DeliverAt != m.DeliverAt && t.Follows(rules.RepeatsKeepTheirTime) {
		return command.Result{Rejected: OtherTime(m.EventID())}, nil
	}
	g, err := t.Current(m)
	if err != nil {
		return command.Result{}, err
	}
	return command.Result{
		Ref: record.Ref{ID: m.ID, Generation: 1}, Index: m.AcceptedIndex, Deduplicated: true, State: g.State,
	}, nil
}

// OtherTime refuses a publish that repeats an event with another deliver_at.
func OtherTime(eventID string) *record.Rejection {
	return record.ErrIdempotencyConflict.With("deliver_at", "the key was first used for %s with another deliver_at; "+
		"reschedule changes the time of an event that is still delayed", eventID)
}

// differingField names the first field in which a submit differs from the accepted message, or returns "". The trace
// context may differ, because a retry is a new span.
func differingField(c *command.Submit, m *record.Message) string {
	switch {
	case c.PayloadHash != m.PayloadHash || uint64(len(c.Payload)) != m.PayloadBytes,
		!slices.Equal(c.OfEvent().Parts, m.Parts):
		return "payload"
	case c.ContentType != m.ContentType:
		return "content_type"
	case !slices.Equal(c.Attributes, m.Attributes):
		return "attributes"
	case c.Delayed != nil && m.Delayed != nil:
		return differingLabel(c.Delayed, m.Delayed)
	case !slices.Equal(c.Headers, m.Headers):
		return "headers"
	case c.DeliverAt != m.DeliverAt:
		return "deliver_at"
	case c.ExpireAt != m.ExpireAt:
		return "expire_at"
	case c.OrderingKey != m.OrderingKey:
		return "ordering_key"
	}
	return ""
}

// differingLabel ends the comparison for a delayed publish. Its key means what that of any other publish means, so
// expire_at may differ.
func differingLabel(a, b *stream.Labels) string {
	switch {
	case a.EventType != b.EventType:
		return "event_type"
	case a.Origin != b.Origin:
		return "origin_stream"
	}
	return ""
}

// HeldKey returns the key of a message's idempotency record, and the end of its window. The key is nil if the record
// is gone, or if a later message has used the idempotency key again.
func (t *Tx) HeldKey(m *record.Message) (key []byte, until policy.Time, err error) {
	key = record.DedupKey(nil, m.Namespace, m.Destination, m.OrderingKey, m.IdempotencyKey)
	b, ok, err := t.State.Get(key)
	if err != nil || !ok {
		return nil, 0, err
	}
	holder, until, err := record.DecodeDedup(b)
	if err != nil || holder != m.ID {
		return nil, 0, err
	}
	return key, until, nil
}

// ReleaseKey lets a message's idempotency key serve only to find the message. The caller saves the message.
func (t *Tx) ReleaseKey(m *record.Message) error {
	if !record.OwnsKey(m) {
		return nil
	}
	if !m.KeyIndexed {
		if err := t.indexKey(m); err != nil {
			return err
		}
	}
	key, _, err := t.HeldKey(m)
	if err != nil || key == nil {
		return err
	}
	return t.State.Delete(key)
}
