package txn

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Message loads a message of this shard and incarnation, or returns nil. A message that is still a row of a lease
// record is expanded first.
func (t *Tx) Message(id record.MessageID) (*record.Message, error) {
	m, err := record.StoredMessage(t.State, t.KeyBuf(), id)
	if m != nil || err != nil {
		return m, err
	}
	expanded, err := t.Expand(id)
	if err != nil || !expanded {
		return nil, err
	}
	return record.StoredMessage(t.State, t.KeyBuf(), id)
}

// ExistingMessage is Message for an ID that the state refers to, so a missing message is corruption.
func (t *Tx) ExistingMessage(id record.MessageID) (*record.Message, error) {
	m, err := t.Message(id)
	if err == nil && m == nil {
		err = fmt.Errorf("%w: message %s is missing", record.ErrCorrupt, id)
	}
	return m, err
}

// AddMessage stores a new message of a lane that the entry holds.
func (t *Tx) AddMessage(l *record.LaneRecord, m *record.Message) error {
	id := m.ID.Local()
	if tally := &l.Tally; tally.Covers(id) {
		tally.Messages++
		tally.Bytes += record.ContentBytes(m)
	}
	if err := t.SaveMessage(m); err != nil {
		return err
	}
	return t.State.Set(record.LaneMessageKey(t.KeyBuf(), l.ID, id), record.IDTail(t.RecordBuf(), m.ID))
}

// SaveMessage writes a message whose content is as it was.
func (t *Tx) SaveMessage(m *record.Message) error {
	return t.State.Set(record.MessageKey(t.KeyBuf(), m.ID.Local()), record.EncodeMessage(t.RecordBuf(), m))
}

// SaveContent writes a message that has gained or lost content. was is its ContentBytes from before that.
func (t *Tx) SaveContent(m *record.Message, was uint64) error {
	tally, err := t.tallyOf(m)
	if err != nil {
		return err
	}
	if tally != nil {
		tally.Bytes += record.ContentBytes(m) - was
	}
	return t.SaveMessage(m)
}

// DeleteMessage undoes AddMessage.
func (t *Tx) DeleteMessage(m *record.Message) error {
	tally, err := t.tallyOf(m)
	if err != nil {
		return err
	}
	if tally != nil {
		tally.Messages--
		tally.Bytes -= record.ContentBytes(m)
	}
	if err := t.State.Delete(record.MessageKey(t.KeyBuf(), m.ID.Local())); err != nil {
		return err
	}
	return t.State.Delete(record.LaneMessageKey(t.KeyBuf(), m.Lane, m.ID.Local()))
}

// tallyOf returns the tally that covers a message, or nil.
func (t *Tx) tallyOf(m *record.Message) (*record.Tally, error) {
	if !t.Follows(rules.LaneTallies) {
		return nil, nil // holding the lane would rewrite it
	}
	l, err := t.Lane(m.Lane)
	if err != nil || !l.Tally.Covers(m.ID.Local()) {
		return nil, err
	}
	return &l.Tally, nil
}

// Generation loads a generation, or returns nil. Keys hold only the part of an ID that is unique within this shard and
// incarnation, so a foreign ID must not be looked up. Like Message, Generation expands a row.
func (t *Tx) Generation(r record.Ref) (*record.Generation, error) {
	if !t.Workspace.Owns(r.ID) {
		return nil, nil
	}
	if g := t.Claimed.G; g != nil && t.Claimed.ID == r.ID && g.Number == r.Generation {
		return g, nil
	}
	b, ok, err := t.State.Get(record.GenerationKey(t.KeyBuf(), r.ID.Local(), r.Generation))
	if err != nil {
		return nil, err
	}
	if !ok {
		if r.Generation != 1 {
			return nil, nil // a row stands only for a first generation
		}
		expanded, err := t.Expand(r.ID)
		if err != nil || !expanded {
			return nil, err
		}
		return t.Generation(r)
	}
	g := t.Workspace.Scratch.Generations.Next()
	return g, record.DecodeGenerationInto(g, b, t.Workspace.Scratch.Attempts.Next)
}

// Current loads a message's current generation, which exists as long as the message does.
func (t *Tx) Current(m *record.Message) (*record.Generation, error) {
	g, err := t.Generation(record.Ref{ID: m.ID, Generation: m.Current})
	if err != nil {
		return nil, err
	}
	if g == nil {
		return nil, fmt.Errorf("%w: generation %d of %s is missing", record.ErrCorrupt, m.Current, m.ID)
	}
	return g, nil
}

// PendingGeneration loads a generation that an index lists as pending. A missing or terminal one is corruption.
func (t *Tx) PendingGeneration(ref record.Ref) (*record.Generation, error) {
	g, err := t.Generation(ref)
	if err == nil && (g == nil || g.State.Terminal()) {
		err = fmt.Errorf("%w: %s-%d is indexed but not pending", record.ErrCorrupt, ref.ID, ref.Generation)
	}
	return g, err
}

// KeptGenerations returns the generations that retention has left of a message, from the oldest to the current one.
func (t *Tx) KeptGenerations(m *record.Message) ([]*record.Generation, error) {
	gens, err := query.StoredGenerations(t.State, m.ID)
	if err != nil {
		return nil, err
	}
	if len(gens) == 0 || gens[len(gens)-1].Number != m.Current {
		_, err = t.Current(m) // returns the error for the missing record
	}
	return gens, err
}

// SaveGeneration writes a generation with its newest attempt, and updates its group's index by age.
func (t *Tx) SaveGeneration(id record.MessageID, g *record.Generation) error {
	if err := t.listByAge(id, g); err != nil {
		return err
	}
	key := record.GenerationKey(t.KeyBuf(), id.Local(), g.Number)
	return t.State.Set(key, record.EncodeGeneration(t.RecordBuf(), g))
}

// Attempt returns an attempt of g by its number, or nil. The newest attempt is g.Newest itself, not a copy.
func (t *Tx) Attempt(id record.MessageID, g *record.Generation, number uint32) (*record.Attempt, error) {
	return record.LoadAttempt(t.State, t.KeyBuf(), id.Local(), g, number)
}

// AddAttempt makes an attempt the newest of its generation. The previous one moves to a record of its own.
func (t *Tx) AddAttempt(r record.Ref, g *record.Generation, a *record.Attempt) error {
	before := g.Newest
	g.Newest = a
	if before == nil {
		return nil
	}
	if t.Follows(rules.AttemptTallies) {
		if err := t.TallyAttempts(g, g.AttemptBytes+t.attemptBytes(r, before)); err != nil {
			return err
		}
	}
	return t.SaveAttempt(r, g, before)
}

// OmitAttempt deletes the record of an attempt that is not the newest. The caller saves the generation.
func (t *Tx) OmitAttempt(r record.Ref, g *record.Generation, a *record.Attempt) error {
	if counted := g.AttemptBytes; counted > 0 {
		// The attempt may have grown by later evidence, or may never have been counted.
		if err := t.TallyAttempts(g, counted-min(counted, t.attemptBytes(r, a))); err != nil {
			return err
		}
	}
	return t.State.Delete(record.AttemptKey(t.KeyBuf(), r.ID.Local(), r.Generation, a.Number))
}

// TallyAttempts sets a generation's AttemptBytes, and adjusts the tally of its lane.
func (t *Tx) TallyAttempts(g *record.Generation, bytes uint64) error {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	l.Tally.AttemptBytes += bytes - g.AttemptBytes
	g.AttemptBytes = bytes
	return nil
}

func (t *Tx) attemptBytes(r record.Ref, a *record.Attempt) uint64 {
	key := record.AttemptKey(t.KeyBuf(), r.ID.Local(), r.Generation, a.Number)
	return uint64(len(key) + len(record.EncodeAttempt(t.RecordBuf(), a)))
}

// SaveAttempt saves an attempt that has a record of its own. The newest is saved with its generation, which the caller
// always saves next.
func (t *Tx) SaveAttempt(r record.Ref, g *record.Generation, a *record.Attempt) error {
	if a == g.Newest {
		return nil
	}
	key := record.AttemptKey(t.KeyBuf(), r.ID.Local(), r.Generation, a.Number)
	return t.State.Set(key, record.EncodeAttempt(t.RecordBuf(), a))
}
