package control

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// purgeStep executes one page of a purge.
func (t *Tx) purgeStep(p *Page) error { return t.failedStep(p, t.purge) }

// purge removes a terminal message: its payload, its generations with their attempts, and every index entry. A
// tombstone records who purged it and why.
func (t *Tx) purge(p *Page, id record.MessageID) (wait *record.Rejection, err error) {
	m, ref, rej, err := t.selected(p, id)
	if err != nil || rej != nil {
		p.note(record.OperationItem{Ref: ref}, rej)
		return nil, err
	}
	gens, err := t.KeptGenerations(m)
	if err != nil {
		return nil, err
	}
	g := gens[len(gens)-1]
	it := record.OperationItem{Ref: record.Ref{ID: id, Generation: g.Number}, Lane: g.Lane, State: g.State}
	rej, err = t.mayPurge(m, gens)
	if err != nil {
		return nil, err
	}
	rej = cmp.Or(rej, p.checkPreview(g.TerminalIndex))
	if rej == nil && t.Follows(rules.EntryErasure) {
		left, err := t.leftInStream(m)
		if err != nil {
			return nil, err
		}
		if left {
			p.op.LeftInStreams++
		}
	}
	if rej == nil && !p.DryRun {
		if err := t.purgeNow(p, m, gens); err != nil {
			return nil, err
		}
	}
	p.noteEnded(it, g.TerminalReason, rej)
	return nil, nil
}

// mayPurge returns why a message cannot be purged yet: it is pending, an attempt is in flight, or its export is not
// settled.
func (t *Tx) mayPurge(m *record.Message, gens []*record.Generation) (*record.Rejection, error) {
	for _, g := range gens {
		switch {
		case !g.State.Terminal():
			return record.ErrHeld.With("state", "%s-%d is %s", m.ID, g.Number, g.State), nil
		case g.OpenInFlight > 0:
			return record.ErrHeld.With("state", "%s-%d has an attempt in flight", m.ID, g.Number), nil
		}
		held, err := t.Held(record.Ref{ID: m.ID, Generation: g.Number})
		if err != nil {
			return nil, err
		}
		if held {
			return record.ErrHeld.With("export", "%s-%d is not exported yet; deadletter abandon-export gives that up",
				m.ID, g.Number), nil
		}
	}
	return nil, nil
}

func (t *Tx) purgeNow(p *Page, m *record.Message, gens []*record.Generation) error {
	unknown := m.TrimmedUnknown
	for _, g := range gens {
		unknown += g.OpenUnknown
		if err := t.removeGeneration(m, g); err != nil {
			return err
		}
	}
	if err := t.removeRecords(m); err != nil {
		return err
	}
	delivered := func(g *record.Generation) bool { return g.State == record.StateDelivered }
	if m.DeliveredAt == 0 && !slices.ContainsFunc(gens, delivered) {
		if err := t.NoteUndelivered(m, gens[len(gens)-1]); err != nil {
			return err
		}
	}
	tombstone := &record.Tombstone{
		ID:              m.ID,
		Namespace:       m.Namespace,
		Reason:          record.TombstonePurge,
		Actor:           record.CutDetail(p.Actor),
		Note:            record.CutDetail(p.ControlStep.Reason),
		OperationID:     p.OperationID,
		At:              t.Now,
		KeptSince:       t.Now,
		UnknownAttempts: unknown,
		State:           gens[len(gens)-1].State,
		AcceptedIndex:   m.AcceptedIndex,
		Content:         message.ContentOfMessage(m),
	}
	if err := t.keepKey(m, tombstone); err != nil {
		return err
	}
	return t.SaveTombstone(tombstone)
}

// keepKey lets the tombstone answer for the message's idempotency key until the key expires.
func (t *Tx) keepKey(m *record.Message, tombstone *record.Tombstone) error {
	if !record.OwnsKey(m) {
		return nil
	}
	key, until, err := t.HeldKey(m)
	if err != nil || key == nil {
		return err
	}
	if t.Now > until {
		return t.State.Delete(key)
	}
	tombstone.Key = key
	tombstone.KeptSince = max(tombstone.KeptSince, until)
	return nil
}

// leftInStream reports whether removing a message may leave its payload in an entry, or moved for other messages. Only
// the partition's own shard can tell that both are gone.
func (t *Tx) leftInStream(m *record.Message) (bool, error) {
	if m.Source == nil || m.ErasedAt != 0 {
		return false, nil
	}
	h, err := t.SourcePartition(m)
	if err != nil || h.Partition == nil {
		return true, err
	}
	offset := m.Source.Entry.Offset
	e, err := query.StoredEntry(h.Partition, t.State, offset)
	if err != nil || e != nil {
		return true, err
	}
	moved, err := record.GetMovedPayload(t.State, h.Partition, offset)
	if err != nil || moved == nil {
		return false, err
	}
	return moved.Sharers > 1 || m.SharedIn == 0, nil
}
