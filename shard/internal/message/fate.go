package message

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// NoteFate changes what a lane keeps of the entry at an offset. from names the subscription's cursor.
func (t *Tx) NoteFate(l record.LaneID, from record.Part, offset uint64, change func(*record.Fate)) error {
	fate, err := record.GetFate(t.State, l, from, offset)
	if err != nil || !t.Follows(rules.Spans) {
		return err
	}
	change(&fate)
	return t.State.Set(record.FatePrefix(l, from).U64(offset), record.EncodeFate(&fate))
}

// noteFateOf is NoteFate for the event of a message, if a subscription has made it for the lane's present owner.
func (t *Tx) noteFateOf(m *record.Message, change func(*record.Fate)) error {
	if m.Source == nil || !stream.IsSubscription(m.Source.Subscription) || !t.Follows(rules.Spans) {
		return nil
	}
	l, err := t.Lane(m.Lane)
	if err != nil || l.HadFormerOwner(m) {
		return err
	}
	return t.NoteFate(l.ID, cursorOf(m), m.Source.Entry.Offset, change)
}

func cursorOf(m *record.Message) record.Part {
	return record.Part{Namespace: m.Namespace, Key: m.Source.Subscription, Partition: m.Source.Entry.Partition}
}

// NoteUndelivered records how a message has ended that is being removed, and was never delivered. g is its last
// generation.
func (t *Tx) NoteUndelivered(m *record.Message, g *record.Generation) error {
	return t.noteFateOf(m, func(f *record.Fate) {
		f.Undelivered++
		f.Ended = g.State
		if g.TerminalReason == record.ReasonDiscarded {
			f.Ended = record.StateDeadLettered
		}
	})
}

// withhold records that the platform has cancelled a generation, which the caller saves.
func (t *Tx) withhold(id record.MessageID, g *record.Generation) error {
	g.Withdrawn = g.Withdrawn || g.Repeats != 0 // the cancellation makes it a dead letter again
	m, err := t.ExistingMessage(id)
	if err != nil {
		return err
	}
	return t.noteFateOf(m, func(f *record.Fate) { f.Withheld = true })
}

// IsWithheld reports whether the platform has cancelled any message that m's lane has had of its event.
func (t *Tx) IsWithheld(m *record.Message) (bool, error) {
	if m.Source == nil {
		return false, nil
	}
	fate, err := record.GetFate(t.State, m.Lane, cursorOf(m), m.Source.Entry.Offset)
	return fate.Withheld, err
}
