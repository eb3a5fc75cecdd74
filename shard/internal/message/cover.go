package message

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A seek or another subscription gives a destination a further message of the same event, always in the same lane. One
// of these messages leads: one that was delivered, or else one that is pending, or else the one that failed last. The
// leader covers the dead letters of the others, and its own if it was delivered before. A covered dead letter counts as
// replayed, so an event is missed at most once, and not at all if the receiver has it. The mark is stored, because
// retention removes a delivered message long before a dead letter.
//
// A delivery changes no mark, so the ordinary path pays nothing. A consumer group has no marks: its seek asks for the
// work to be done again, and a failure of that work is news.

// Progress says how far a message has brought its event. The message with the highest leads.
type Progress uint8

// The values of Progress.
const (
	NoProgress Progress = iota // it was cancelled, or is covered by a message that has been removed since
	Failed
	Pending
	Delivered
)

// Event is what a lane knows of the event of one message.
type Event struct {
	Leader   record.MessageID
	Progress Progress // of the leader
	// Elsewhere says that the receiver may get the event through another message, or may have got it.
	Elsewhere bool
	// Waits says that another message of the event is pending.
	Waits bool

	failures []*record.DeadLetter // those that are not replayed, and whose mark may change
}

// EventOf compares the messages that m's lane has of its event. Where no marks apply, the result is zero.
func (t *Tx) EventOf(m *record.Message) (e Event, err error) {
	if !t.Follows(rules.CoveredFailures) || stream.IsKey(m.Destination) {
		return e, nil
	}
	messages, err := t.messagesOfEvent(m)
	if err != nil {
		return e, err
	}
	var leaderEnded policy.Time
	for _, other := range messages {
		progress, ended, failure, err := t.progressOf(other)
		if err != nil {
			return e, err
		}
		covers := func(c *record.Message) bool { return c.ID == failure.CoveredBy }
		if failure != nil && !failure.CoveredBy.IsZero() && !slices.ContainsFunc(messages, covers) {
			e.Elsewhere = true // the cover was delivered and has outlived its retention, or was purged
			continue
		}
		if failure != nil {
			e.failures = append(e.failures, failure)
		}
		if cmp.Or(cmp.Compare(progress, e.Progress), cmp.Compare(ended, leaderEnded)) >= 0 {
			e.Leader = other.ID
			e.Progress = progress
			leaderEnded = ended
		}
		if other.ID != m.ID {
			reached, err := t.MayBeDelivered(other)
			if err != nil {
				return e, err
			}
			g, err := t.Current(other)
			if err != nil {
				return e, err
			}
			e.Elsewhere = e.Elsewhere || reached || progress == Pending
			e.Waits = e.Waits || !g.State.Terminal()
		}
	}
	return e, nil
}

// progressOf also returns when the message ended, and its dead letter if that is not replayed.
func (t *Tx) progressOf(m *record.Message) (Progress, policy.Time, *record.DeadLetter, error) {
	g, err := t.Current(m)
	if err != nil {
		return 0, 0, nil, err
	}
	ref := record.Ref{ID: m.ID, Generation: g.Number}
	if g.State == record.StateCancelled {
		ref.Generation = g.Repeats // a cancelled replay leaves the dead letter as it was
	}
	failure, err := query.GetDeadLetter(t.State, ref)
	if err != nil {
		return 0, 0, nil, err
	}
	gens := []*record.Generation{g}
	if m.Kept > 1 {
		gens, err = t.KeptGenerations(m)
	}
	delivered := func(g *record.Generation) bool { return g.State == record.StateDelivered }
	switch {
	case m.DeliveredAt != 0 || slices.ContainsFunc(gens, delivered):
		return Delivered, g.TerminalAt, failure, err
	case !g.State.Terminal():
		return Pending, 0, nil, err
	case failure != nil:
		return Failed, failure.FailedAt, failure, err
	}
	return NoProgress, 0, nil, err
}

// messagesOfEvent returns the messages of m's lane that have its event ID, including m.
func (t *Tx) messagesOfEvent(m *record.Message) ([]*record.Message, error) {
	if m.Source == nil {
		return []*record.Message{m}, nil
	}
	return query.MessagesOfEntry(t.State, m.Lane, SourcePart(m), m.Source.Entry.Offset, m.Source.PublishedAt, m.ID)
}

// Cover brings the marks of a message's event up to date. It must follow the saving of a generation that has failed,
// was cancelled, or may repeat a failed one.
func (t *Tx) Cover(id record.MessageID) error {
	m, err := t.ExistingMessage(id)
	if err != nil {
		return err
	}
	e, err := t.EventOf(m)
	if err != nil {
		return err
	}
	for _, rec := range e.failures {
		next := *rec
		next.CoveredBy = e.Leader
		if rec.ID == e.Leader && e.Progress == Failed {
			next.CoveredBy = record.MessageID{}
		}
		if next.CoveredBy == rec.CoveredBy {
			continue
		}
		if err := t.updateDeadLetter(rec, &next); err != nil {
			return err
		}
	}
	return nil
}
