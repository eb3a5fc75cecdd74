package control

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// Retention, a purge and the deletion of a namespace all remove messages through the functions of this file.

// removeGeneration removes a terminal generation with its attempts, its dead letter and its index entries, and takes it
// out of its lane's counters.
func (t *Tx) removeGeneration(m *record.Message, g *record.Generation) error {
	id := m.ID.Local()
	if err := t.removeAttempts(m.ID, g); err != nil {
		return err
	}
	if record.IsFailure(g.State) {
		if err := t.RemoveDeadLetter(m, g); err != nil {
			return err
		}
	}
	if err := t.DropOrderMark(m, g); err != nil {
		return err
	}
	if err := t.State.Delete(record.TerminalKey(nil, g, id)); err != nil {
		return err
	}
	if err := t.State.Delete(record.GenerationKey(nil, id, g.Number)); err != nil {
		return err
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	return message.CountOut(&l.Counts, g.State)
}

// removeAttempts removes the attempts that have records of their own, which are all but the newest.
func (t *Tx) removeAttempts(id record.MessageID, g *record.Generation) error {
	if g.Attempts <= 1 {
		return nil
	}
	kept, err := message.KeptAttempts(t.State, id, g)
	if err != nil {
		return err
	}
	for n := range kept {
		if record.ContainsAttempt(g, n) {
			break
		}
		if err := t.State.Delete(record.AttemptKey(t.KeyBuf(), id.Local(), g.Number, n)); err != nil {
			return err
		}
	}
	return t.TallyAttempts(g, 0)
}

// removeRecords removes a message's own record, its payload and its index entries, but not its generations.
func (t *Tx) removeRecords(m *record.Message) error {
	id := m.ID.Local()
	if m.PayloadBytes > record.SmallPayload && record.OwnsPayload(m) {
		if err := t.State.Delete(record.PayloadKey(t.KeyBuf(), id)); err != nil {
			return err
		}
	}
	if m.KeyIndexed {
		if err := t.State.Delete(record.MessageByKey(nil, m)); err != nil {
			return err
		}
	}
	if m.Source != nil {
		if err := t.State.Delete(record.EntryMessageKey(t.KeyBuf(), m)); err != nil {
			return err
		}
	}
	if !m.Given.IsZero() {
		if err := t.State.Delete(record.GivenMessageKey(t.KeyBuf(), m)); err != nil {
			return err
		}
	}
	if err := t.NoteUnshared(m); err != nil {
		return err
	}
	return t.DeleteMessage(m)
}

// reloadAfterExports reads a message again after its exports were abandoned. That removes the payload of a replay that
// was delivered meanwhile, and the payload must not leave its count or the lane's tally a second time.
func (t *Tx) reloadAfterExports(m *record.Message) error {
	if m.Kept == 1 || !t.Follows(rules.MovedPayloads) {
		return nil
	}
	current, err := t.ExistingMessage(m.ID)
	if err == nil {
		*m = *current
	}
	return err
}
