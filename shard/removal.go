package shard

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
)

// waitsForAttempts is OperationRecord.Waiting while a removal waits for responses.
const waitsForAttempts Reason = "ATTEMPTS_IN_FLIGHT"

// giveUpRest empties closed lanes whose destination is being removed. It waits for the attempts in flight, each of
// which ends by its timeout, and then gives up what is UNCERTAIN in the operator's name. Those attempts stay UNKNOWN.
func (t *tx) giveUpRest(p *page, lanes []*LaneRecord, left int) error {
	some := func(is func(*LaneRecord) bool) bool { return slices.ContainsFunc(lanes, is) }
	pending := func(l *LaneRecord) bool { return l.Counts.Pending() > 0 }
	if p.op.Done = !some(pending); p.op.Done {
		return nil
	}
	if some(func(l *LaneRecord) bool { return l.Counts.OpenAttempts > 0 }) {
		if lanes[0].Leased() {
			return t.endLeases(p, lanes, left)
		}
		p.op.Waiting = waitsForAttempts
		return nil
	}
	items, err := ScanUncertain(t.st, p.op.Cursor, MaxControlScan)
	if err != nil {
		return err
	}
	for _, it := range items {
		if left == 0 {
			return nil
		}
		p.op.Cursor = it.Cursor
		if !some(func(l *LaneRecord) bool { return l.ID == it.Lane }) {
			continue
		}
		g, err := t.generation(it.Ref)
		if err == nil && g != nil && !g.State.Terminal() { // it may have been given up with an earlier attempt
			left--
			err = t.resolveAttempt(p, it.Ref, it.Attempt)
		}
		if err != nil {
			return err
		}
	}
	if p.op.Done = len(items) < MaxControlScan; p.op.Done {
		p.outstanding(lanes)
	}
	return nil
}

// reopenLanes lets the name of a deleted destination be used again. next is about to become the newest version.
// A lane with pending messages stays closed, since they were meant never to be sent.
func (t *tx) reopenLanes(next *Destination) error {
	if next.Deleted || !t.follows(rules.DestinationRemoval) {
		return nil
	}
	last, err := t.newest(next.Namespace, next.Name)
	if err != nil || last == nil || !last.Deleted {
		return err
	}
	lanes, err := t.lanesOf(next.Namespace, next.Name)
	for _, l := range lanes {
		if l.Gate == lane.GateClosed && l.Counts.Pending() == 0 {
			l.Gate, l.GateActor, l.GateReason = lane.GateOpen, "", ""
			t.resetCircuits(l)
			t.emit(Effect{Kind: EffectLane, Lane: l.ID})
		}
	}
	return err
}
