package control

import (
	"slices"

	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A cancellation walks the order index and then the due index. Traffic goes on between its pages, so a message may be
// in flight while the walk passes its place, and wait for a retry at an earlier place afterwards. The walk is therefore
// repeated until it finds nothing more. What is in flight or UNCERTAIN at the end is counted as outstanding.
//
// The part of a withdrawal leaves nothing. It first walks the open attempts, whose generations it marks so that a
// failure ends them, and then the UNKNOWN attempts, whose generations it ends at once.

// cancelScan bounds the messages that one page examines.
const cancelScan = 1024

// The first byte of a cancellation's cursor is its stage. In the stages of the walk, a key of an index follows.
const (
	stageUnread    = iota // a group's unread entries; see cancel_unread.go
	stageFirstWalk        // counts refusals, which a later walk would meet again
	stageEmptyWalk        // a later walk that has cancelled nothing so far
	stageLaterWalk
)

// cancelStep executes one page of a cancellation by filter.
func (t *Tx) cancelStep(p *Page) (*record.Rejection, error) {
	lanes, err := t.LanesOf(p.Namespace, p.Selection.Destination)
	if err != nil {
		return nil, err
	}
	sortLanes(lanes)
	if len(p.op.Cursor) == 0 {
		if rej, err := t.skipUnrelayed(p); rej != nil || err != nil {
			return rej, err
		}
		if rej, err := t.skipUnread(p, lanes); rej != nil || err != nil {
			return rej, err
		}
	}
	if p.op.Cursor[0] == stageUnread {
		if end, err := t.countSkipped(p); err != nil || !end {
			return nil, err
		}
		p.op.Cursor = []byte{stageFirstWalk, p.cancelIndexes()[0]}
	}
	for left := cancelScan; !p.op.Done; {
		end, err := t.cancelFrom(p, lanes, &left)
		if err != nil || !end {
			return nil, err
		}
		p.op.Cursor, p.op.Done = afterIndex(p)
	}
	if !p.Withdraws {
		p.op.Outstanding, err = t.countUncancellable(p, lanes)
	}
	return nil, err
}

// cancelIndexes returns the indexes of one walk, in their order.
func (p *Page) cancelIndexes() []byte {
	if p.Withdraws {
		return []byte{record.KeyOpenAttempt, record.KeyUncertain, record.KeyOrder, record.KeyDue}
	}
	return []byte{record.KeyOrder, record.KeyDue}
}

// afterIndex returns the cursor that follows the end of an index, or reports that the operation is done.
func afterIndex(p *Page) (cursor []byte, done bool) {
	stage, indexes := p.op.Cursor[0], p.cancelIndexes()
	if next := slices.Index(indexes, p.op.Cursor[1]) + 1; next < len(indexes) {
		return []byte{stage, indexes[next]}, false
	}
	// Nothing can have moved during an operation of one page.
	return []byte{stageEmptyWalk, indexes[0]}, stage == stageEmptyWalk || p.DryRun || p.op.Steps == 1
}

// cancelFrom goes on in the cursor's index for at most left messages, and reports whether it has reached the end.
func (t *Tx) cancelFrom(p *Page, lanes []*record.LaneRecord, left *int) (end bool, err error) {
	stage, index := p.op.Cursor[0], p.op.Cursor[1]
	var items []indexItem
	switch cursor := p.op.Cursor[1:]; index {
	case record.KeyOpenAttempt:
		items, err = t.openAfter(lanes, cursor, *left)
	case record.KeyUncertain:
		items, err = t.unknownAfter(lanes, cursor, *left)
	default:
		items, err = t.pendingAfter(index, lanes, cursor, *left)
	}
	if err != nil {
		return false, err
	}
	for _, it := range items {
		if len(p.items)+p.uncounted == p.maxItems() {
			return false, nil
		}
		cancelled, err := t.cancelListed(p, it, stage == stageFirstWalk)
		if err != nil {
			return false, err
		}
		if cancelled && stage == stageEmptyWalk {
			stage = stageLaterWalk
		}
		p.op.Cursor = append([]byte{stage}, it.key...)
	}
	*left -= len(items)
	return *left > 0, nil
}

// cancelListed cancels the generation of an index item, if the operation selects it.
func (t *Tx) cancelListed(p *Page, item indexItem, countRefusal bool) (cancelled bool, err error) {
	g, err := t.takenFrom(item)
	if err != nil || g == nil {
		return false, err
	}
	m, err := t.ExistingMessage(item.ref.ID)
	if err != nil || !p.cancels(m, g) {
		return false, err
	}
	if g.OpenInFlight > 0 {
		if p.DryRun || g.Withdrawn {
			return false, nil
		}
		p.noteUncounted()
		g.Withdrawn = true
		return true, t.SaveGeneration(m.ID, g)
	}
	it := record.OperationItem{Ref: item.ref, Lane: g.Lane, State: g.State}
	if rej := p.admitCancel(m, g); rej != nil {
		if countRefusal {
			p.note(it, rej)
		}
		return false, nil
	}
	if !p.DryRun {
		by := frozen.Signature(p.Actor, p.Reason)
		if err := t.CancelGeneration(m.ID, g, by, p.OperationID, p.Party); err != nil {
			return false, err
		}
		it.State = g.State
		if err := t.withdrawReplay(p, m); err != nil {
			return false, err
		}
		if err := t.skipEntryOf(p, m, g); err != nil {
			return false, err
		}
	}
	if p.Withdraws && p.wasUnrelayed(m) { // it was counted in its stream, and has been relayed since
		p.noteUncounted()
	} else {
		p.note(it, nil)
	}
	return true, nil
}

// takenFrom returns the pending generation of an index item, or nil if the walk takes it from another item. A
// generation may be in several indexes, and a dry run must count it once.
func (t *Tx) takenFrom(item indexItem) (*record.Generation, error) {
	if item.ref.ID.IsZero() {
		return nil, nil
	}
	index := item.key[0]
	if index == record.KeyOrder || index == record.KeyDue {
		g, err := t.PendingGeneration(item.ref)
		if err != nil || g.Ordered != (index == record.KeyOrder) || g.OpenInFlight+g.OpenUnknown > 0 {
			return nil, err
		}
		return g, nil
	}
	g, err := t.Generation(item.ref)
	if err != nil || g == nil || g.State.Terminal() {
		return nil, err
	}
	if index == record.KeyUncertain {
		open, err := t.unknownAttempts(item.ref, func(*record.Attempt) bool { return true })
		if err != nil || len(open) == 0 || open[0] != record.Uint32At(item.key[len(item.key)-4:]) {
			return nil, err
		}
	} else if g.OpenInFlight == 0 {
		return nil, nil
	}
	return g, nil
}

// noteUncounted charges the page for a generation that it has changed and does not count.
func (p *Page) noteUncounted() {
	p.uncounted++
	p.queued = max(p.queued, len(p.items)+p.uncounted)
}

// admitCancel returns why a waiting generation may not be cancelled, or nil.
func (p *Page) admitCancel(m *record.Message, g *record.Generation) *record.Rejection {
	if g.Reached && !p.IncludeRestored && !p.Withdraws {
		return record.ErrTooLate.With("state", "the cluster that this one was restored from may have sent it")
	}
	if p.Confirms != "" && g.CreatedIndex > p.op.CutOff && p.wasUnrelayed(m) {
		p.op.Limit++ // the dry run counted this message as a held entry, and Limit leaves those out
		return nil
	}
	return p.checkPreview(g.CreatedIndex)
}

// cancels reports whether a cancellation selects a generation.
func (p *Page) cancels(m *record.Message, g *record.Generation) bool {
	at := m.AcceptedAt
	if m.Source != nil {
		at = m.Source.PublishedAt
	}
	filter := p.skipThrough(0)
	return g.CreatedIndex <= p.op.FirstIndex && g.DeliverAt >= p.Selection.DeliverAfter &&
		filter.Matches(m.Publication(), at)
}

// countUncancellable counts the selected generations that are in flight or UNCERTAIN. If there are too many to examine,
// it counts all that the lanes have.
func (t *Tx) countUncancellable(p *Page, lanes []*record.LaneRecord) (n uint64, err error) {
	// Leases are read from the state, with their lane and partition, which this entry may have created.
	if err := t.WriteCached(); err != nil {
		return 0, err
	}
	refs, complete, err := t.unsettledOf(lanes)
	if err != nil {
		return 0, err
	}
	if !complete {
		for _, l := range lanes {
			n += l.Counts.InFlight + l.Counts.Uncertain
		}
		return n, nil
	}
	for _, ref := range refs {
		m, g, err := query.Load(t.State, ref)
		if err != nil {
			return 0, err
		}
		if m != nil && g != nil && !g.State.Terminal() && p.cancels(m, g) {
			n++
		}
	}
	return n, nil
}

// unsettledOf lists the generations of the lanes that have an open or UNKNOWN attempt, each once.
func (t *Tx) unsettledOf(lanes []*record.LaneRecord) (refs []record.Ref, complete bool, err error) {
	uncertain, err := t.unknownAfter(lanes, nil, record.MaxControlScan)
	if err != nil {
		return nil, false, err
	}
	open, err := t.openAfter(lanes, nil, record.MaxControlScan)
	if err != nil {
		return nil, false, err
	}
	seen := map[record.Ref]bool{{}: true} // the items of other lanes have the zero Ref
	add := func(ref record.Ref) {
		if !seen[ref] {
			seen[ref] = true
			refs = append(refs, ref)
		}
	}
	for _, it := range slices.Concat(uncertain, open) {
		add(it.ref)
	}
	for _, l := range lanes {
		if !stream.IsSubscription(l.Destination) || len(refs) > cancelScan {
			break
		}
		err := query.ScanLeases(t.State, l.ID, func(o query.OpenLease) (bool, error) {
			add(o.Ref)
			return len(refs) <= cancelScan, nil
		})
		if err != nil {
			return nil, false, err
		}
	}
	return refs, max(len(uncertain), len(open)) < record.MaxControlScan && len(refs) <= cancelScan, nil
}
