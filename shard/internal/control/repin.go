package control

import (
	"cmp"

	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// repinStep moves pending messages of a destination to another version, with its target, policies and credentials.
// Deadlines do not change. Messages in flight or UNCERTAIN are not moved, because their attempts must be read against
// the version that they were sent under.
func (t *Tx) repinStep(p *Page) (*record.Rejection, error) {
	s := &p.Selection
	newest, _, err := record.NewestVersion(t.State, nil, p.Namespace, s.Destination)
	if err != nil {
		return nil, err
	}
	if t.isOld(p.Version, newest) {
		return tooOld(s.Destination, p.Version, newest), nil
	}
	last, err := t.Newest(p.Namespace, s.Destination)
	if err != nil {
		return nil, err
	}
	if rej, err := t.RefuseOlder(last, p.Version); rej != nil || err != nil {
		return rej, err
	}
	d, known, err := record.LoadDestination(t.State, p.Namespace, s.Destination, p.Version)
	if err != nil {
		return nil, err
	}
	if !known {
		return record.ErrDestinationUnknown.With("version", "%d of %q is not installed", p.Version, s.Destination), nil
	}
	lanes, err := t.LanesOf(p.Namespace, s.Destination)
	if err != nil {
		return nil, err
	}
	sortLanes(lanes)
	// The order index comes first: only the head of a key is in the due index, and the head may change between pages.
	if len(p.op.Cursor) == 0 {
		p.op.Cursor = record.NewKey(record.KeyOrder)
	}
	if p.op.Cursor[0] == record.KeyOrder {
		if end, err := t.repinFrom(p, record.KeyOrder, lanes, d); err != nil || !end {
			return nil, err
		}
		p.op.Cursor = record.NewKey(record.KeyDue)
	}
	p.op.Done, err = t.repinFrom(p, record.KeyDue, lanes, d)
	return nil, err
}

// repinFrom scans one index from the cursor and reports whether it reached the end.
func (t *Tx) repinFrom(p *Page, kind byte, lanes []*record.LaneRecord, d *record.Destination) (end bool, err error) {
	items, err := t.pendingAfter(kind, lanes, p.op.Cursor, record.MaxControlScan)
	if err != nil {
		return false, err
	}
	for _, it := range items {
		if len(p.items) == p.maxItems() {
			return false, nil
		}
		if err := t.repin(p, it.ref, d, kind == record.KeyOrder); err != nil {
			return false, err
		}
		p.op.Cursor = it.key
	}
	return len(items) < record.MaxControlScan, nil
}

// repin moves one message if the operation selects it. A message accepted after the first page keeps its version. A
// message with an ordering key may be in both indexes, and is moved only when it is found in the order index.
func (t *Tx) repin(p *Page, ref record.Ref, d *record.Destination, ordered bool) error {
	g, err := t.PendingGeneration(ref)
	if err != nil {
		return err
	}
	from := p.Selection.FromVersion
	waiting := g.State == record.StateScheduled || g.State == record.StateRetryWait
	versionSelected := g.DestinationVersion != d.Version && (from == 0 || g.DestinationVersion == from)
	if g.Ordered != ordered || !waiting || !versionSelected || g.CreatedIndex > p.op.FirstIndex {
		return nil
	}
	var rej *record.Rejection
	if g.Ordered && !t.KeepsOrder(d) {
		rej = record.ErrOrderingKey.With("ordering_key", "version %d retries uncertain attempts without receiver dedup",
			d.Version)
	}
	if used := record.BudgetUsed(g); rej == nil && used >= d.Retry.MaxAttempts {
		rej = record.ErrBudgetUsed.With("max_attempts",
			"%d are used, version %d allows %d", used, d.Version, d.Retry.MaxAttempts)
	}
	rej = cmp.Or(rej, p.checkPreview(g.CreatedIndex))
	if rej == nil && !p.DryRun {
		if err := t.repinNow(ref, g, d); err != nil {
			return err
		}
	}
	p.note(record.OperationItem{Ref: ref, Lane: g.Lane, State: g.State}, rej)
	return nil
}

// repinNow pins a generation to d, and keeps its planned work and the time of that work.
func (t *Tx) repinNow(ref record.Ref, g *record.Generation, d *record.Destination) error {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	work, at, why := g.Work, g.NextAt, g.NextReason
	if err := t.ClearWork(ref.ID, g); err != nil {
		return err
	}
	if err := t.Pin(l, g, d); err != nil {
		return err
	}
	g.Work = work
	g.NextAt = at
	g.NextReason = why
	if message.IsWaiting(g) {
		if err := t.SetDue(ref.ID, g, nil); err != nil {
			return err
		}
	}
	return t.SaveGeneration(ref.ID, g)
}
