package control

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Closing a lane ends its pending messages, but must not report a message as unsent if the receiver may have it. So the
// first page closes the gates, after which nothing is accepted or admitted and the remaining work can only shrink. The
// pages then dead-letter the messages that were never admitted or certainly had no effect: first those behind the head
// of an ordering key, then those in the due index. In the other order, each ended head would promote its successor only
// to have it ended too. A message that is in flight or UNCERTAIN ends by its outcome, without a retry, and the
// operation reports it as outstanding. The removal of a destination must leave the lanes empty, so it has a third
// stage; see giveUpRest.

// waitsForAttempts is OperationRecord.Waiting while a removal waits for responses.
const waitsForAttempts record.Reason = "ATTEMPTS_IN_FLIGHT"

// closeStep executes one page of closing lanes. A closed lane cannot be resumed.
func (t *Tx) closeStep(p *Page) error {
	if stream.IsStream(p.Selection.Destination) && p.Verdict == command.ResolveDeadLetter && t.Follows(rules.Streams) {
		return t.closeGroups(p)
	}
	lanes, err := t.selectedLanes(p)
	if err != nil {
		return err
	}
	return t.closeLanes(p, lanes)
}

// closeLanes closes the gates, and runs the stages until the page is full.
func (t *Tx) closeLanes(p *Page, lanes []*record.LaneRecord) (err error) {
	sortLanes(lanes)
	if p.DryRun {
		p.closeDry(lanes)
		return nil
	}
	// selectedLanes returns a lane for exports with ID 0, because such a lane is never closed.
	lanes = slices.DeleteFunc(lanes, func(l *record.LaneRecord) bool { return l.ID == 0 })
	for _, l := range lanes {
		t.changeGate(p, l, lane.GateEventClose) // the only rejection is that the lane is already closed
		if p.Party == record.PartyPlatform {
			l.GateParty = p.Party // also if the customer has closed it first
		}
	}
	left := p.maxItems()
	inOrderIndex := len(p.op.Cursor) > 0 && p.op.Cursor[0] == record.KeyOrder
	if inOrderIndex || p.op.Steps == 1 {
		left, err = t.closeWaiting(p, lanes, left)
		if err != nil || left == 0 {
			return err
		}
	}
	left, err = t.closeDue(p, lanes, left)
	if err != nil || left == 0 {
		return err
	}
	if p.Verdict == command.ResolveDeadLetter && t.Follows(rules.DestinationRemoval) {
		return t.giveUpRest(p, lanes, left)
	}
	p.op.Done = true
	p.countOutstanding(lanes)
	return nil
}

// closeWaiting ends the messages that wait behind the head of their ordering key, and returns how many more items the
// page may process. It clears the cursor once it has seen all such messages: a closed lane gets no new ones.
func (t *Tx) closeWaiting(p *Page, lanes []*record.LaneRecord, left int) (int, error) {
	items, err := t.pendingAfter(record.KeyOrder, lanes, p.op.Cursor, left)
	if err != nil {
		return 0, err
	}
	p.op.Cursor = nil
	if len(items) == left {
		p.op.Cursor = items[left-1].key
	}
	for _, it := range items {
		g, err := t.PendingGeneration(it.ref)
		if err != nil {
			return 0, err
		}
		if g.OrderHead {
			continue
		}
		if err := t.closeOne(p, it.ref, g); err != nil {
			return 0, err
		}
	}
	return left - len(items), nil
}

// closeDue ends the generations in the due index. Each one leaves the index, so every page scans from the start.
func (t *Tx) closeDue(p *Page, lanes []*record.LaneRecord, left int) (int, error) {
	items, err := t.pendingAfter(record.KeyDue, lanes, nil, left)
	if err != nil {
		return 0, err
	}
	for _, it := range items {
		g, err := t.PendingGeneration(it.ref)
		if err != nil {
			return 0, err
		}
		if g.OpenUnknown == 0 {
			err = t.closeOne(p, it.ref, g)
		} else {
			err = t.closeUncertain(p, it.ref, g)
		}
		if err != nil {
			return 0, err
		}
	}
	return left - len(items), nil
}

// closeUncertain cancels the retry of a generation that may have been delivered. The generation stays UNCERTAIN unless
// its policy now gives it up.
func (t *Tx) closeUncertain(p *Page, ref record.Ref, g *record.Generation) error {
	if err := t.RevokeRetry(ref, g); err != nil {
		return err
	}
	if g.State.Terminal() {
		p.noteEnded(record.OperationItem{Ref: ref, Lane: g.Lane, State: g.State}, g.TerminalReason, nil)
	}
	return nil
}

// closeOne dead-letters a generation that certainly had no effect.
func (t *Tx) closeOne(p *Page, ref record.Ref, g *record.Generation) error {
	if err := t.Terminate(ref.ID, g, record.StateDeadLettered, record.ReasonLaneClosed); err != nil {
		return err
	}
	g.GivenUpBy = record.CutDetail(p.Actor)
	p.noteEnded(record.OperationItem{Ref: ref, Lane: g.Lane, State: g.State}, g.TerminalReason, nil)
	return t.SaveGeneration(ref.ID, g)
}

// giveUpRest empties closed lanes whose destination is being removed. It waits for the attempts in flight, each of
// which ends by its timeout, and then gives up what is UNCERTAIN in the operator's name. Those attempts stay UNKNOWN.
func (t *Tx) giveUpRest(p *Page, lanes []*record.LaneRecord, left int) error {
	anyLane := func(is func(*record.LaneRecord) bool) bool { return slices.ContainsFunc(lanes, is) }
	pending := func(l *record.LaneRecord) bool { return l.Counts.Pending() > 0 }
	p.op.Done = !anyLane(pending)
	if p.op.Done {
		return nil
	}
	if anyLane(func(l *record.LaneRecord) bool { return l.Counts.OpenAttempts > 0 }) {
		if lanes[0].Leased() {
			return t.endLeases(p, lanes, left)
		}
		p.op.Waiting = waitsForAttempts
		return nil
	}
	items, err := query.ScanUncertain(t.State, p.op.Cursor, record.MaxControlScan)
	if err != nil {
		return err
	}
	for _, it := range items {
		if left == 0 {
			return nil
		}
		p.op.Cursor = it.Cursor
		if !hasLane(lanes, it.Lane) {
			continue
		}
		g, err := t.Generation(it.Ref)
		if err != nil {
			return err
		}
		if g == nil || g.State.Terminal() {
			continue // the generation was given up with an earlier attempt
		}
		left--
		if err := t.resolveAttempt(p, it.Ref, it.Attempt); err != nil {
			return err
		}
	}
	p.op.Done = len(items) < record.MaxControlScan
	if p.op.Done {
		p.countOutstanding(lanes)
	}
	return nil
}

// countOutstanding counts the generations that the operation leaves in flight or UNCERTAIN.
func (p *Page) countOutstanding(lanes []*record.LaneRecord) {
	for _, l := range lanes {
		p.op.Outstanding += l.Counts.InFlight + l.Counts.Uncertain
	}
}

// closeDry computes a dry run from the lanes' counters, without reading any message.
func (p *Page) closeDry(lanes []*record.LaneRecord) {
	for _, l := range lanes {
		p.op.Matched += l.Counts.Scheduled
		p.op.Applied += l.Counts.Scheduled
	}
	p.countOutstanding(lanes)
	p.op.Done = true
}
