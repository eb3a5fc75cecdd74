package control

import (
	"cmp"
	"errors"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/record"
)

// laneStep pauses, resumes or resets the lanes of a destination in this shard, all in one page: there are at most
// MaxControlPage.
func (t *Tx) laneStep(p *Page) error {
	lanes, err := t.selectedLanes(p)
	if err != nil {
		return err
	}
	for _, l := range lanes {
		if p.Action == record.ActionResumeLane && t.keepsPause(p, l) {
			p.note(record.OperationItem{Lane: l.ID},
				record.ErrAlreadyPaused.With("lane", "%s slot %d was paused by an operator", l.Destination, l.Slot))
			continue
		}
		_, exports := record.ExportShard(l.Slot)
		if p.Action == record.ActionResumeLane && !p.DryRun && !exports {
			if err := t.skipMissed(p, l); err != nil {
				return err
			}
		}
		if p.Action != record.ActionResetCircuit && !p.DryRun {
			if err := t.CountLaneHolds(l); err != nil {
				return err
			}
		}
		why := t.laneAction(p, l)
		p.note(record.OperationItem{Lane: l.ID}, why)
	}
	p.op.Done = true
	return nil
}

// selectedLanes finds the lanes that a step names. A lane is normally created by its first message, but a pause or
// close creates it here, so that it also applies to later messages. A lane that neither exists nor is created is
// returned with ID 0.
func (t *Tx) selectedLanes(p *Page) ([]*record.LaneRecord, error) {
	s := &p.Selection
	if len(s.Slots) == 0 {
		if p.Action == record.ActionCloseLane {
			return t.LanesOf(p.Namespace, s.Destination)
		}
		return t.lanesWithExports(p.Namespace, s.Destination)
	}
	lanes := make([]*record.LaneRecord, len(s.Slots))
	for i, slot := range s.Slots {
		l, err := t.selectedLane(p, txn.LaneName{Namespace: p.Namespace, Destination: s.Destination, Slot: slot})
		if err != nil {
			return nil, err
		}
		lanes[i] = l
	}
	return lanes, nil
}

// lanesWithExports returns the lanes of a destination in this shard, and the one through which it gets exports.
func (t *Tx) lanesWithExports(namespace, destination string) ([]*record.LaneRecord, error) {
	lanes, err := t.LanesOf(namespace, destination)
	if err != nil {
		return nil, err
	}
	slot := record.ExportSlot(t.Workspace.Shard)
	exports, known, err := t.LaneID(txn.LaneName{Namespace: namespace, Destination: destination, Slot: slot})
	if err != nil || !known {
		return lanes, err
	}
	l, err := t.Lane(exports)
	return append(lanes, l), err
}

func (t *Tx) selectedLane(p *Page, name txn.LaneName) (*record.LaneRecord, error) {
	missing := &record.LaneRecord{Namespace: name.Namespace, Destination: name.Destination, Slot: name.Slot}
	_, exports := record.ExportShard(name.Slot)
	if exports && (p.Action == record.ActionCloseLane || name.Slot != record.ExportSlot(t.Workspace.Shard)) {
		return missing, nil // only AbandonExport gives up pending exports
	}
	id, known, err := t.LaneID(name)
	if err != nil {
		return nil, err
	}
	stops := p.Action == record.ActionPauseLane || p.Action == record.ActionCloseLane
	skips := len(p.Missed) > 0 && !exports
	create := (stops || skips) && !p.DryRun
	switch {
	case known:
		return t.Lane(id)
	case create && exports:
		return t.ExportLane(name.Namespace, name.Destination)
	case create:
		return t.CreateLane(name)
	}
	return missing, nil
}

// laneAction pauses, resumes or resets one lane.
func (t *Tx) laneAction(p *Page, l *record.LaneRecord) *record.Rejection {
	if l.ID == 0 && (p.Action == record.ActionResetCircuit || p.Action == record.ActionPauseLane && !p.DryRun) {
		return record.ErrLaneNotFound.With("lane", "%s slot %d", l.Destination, l.Slot)
	}
	switch p.Action {
	case record.ActionPauseLane:
		return t.changeGate(p, l, lane.GateEventPause)
	case record.ActionResumeLane:
		return t.changeGate(p, l, lane.GateEventResume)
	}
	if !p.DryRun {
		t.ResetCircuits(l)
		t.WakeLane(l)
	}
	return nil
}

// skipMissed moves a lane's relay marks past entries that the lane has not taken, so that a later relay drops them.
func (t *Tx) skipMissed(p *Page, l *record.LaneRecord) error {
	for _, m := range p.Missed {
		key := record.NewKey(record.KeyRelayMark).Lane(l.ID).Text(m.Subscription).U32(m.Partition)
		mark, err := record.GetRecord(t.State, key, record.DecodeRelayMark)
		if err != nil {
			return err
		}
		mark = cmp.Or(mark, &record.RelayMark{})
		if t.Follows(rules.Spans) { // the mark skips the entries even if the spans have no room
			if _, err := t.addLaneSkip(p, l.ID, mark, m, true); err != nil {
				return err
			}
		}
		restores := uint32(len(t.Workspace.Past))
		switch {
		case mark.Restores != restores: // a restore may have given the mark's offsets to other entries
			*mark = record.RelayMark{
				Offset:   m.Through,
				Highest:  min(mark.Highest, m.Through),
				Seeks:    m.Seeks,
				Restores: restores,
				Skips:    mark.Skips,
				Listed:   mark.Listed,
			}
		case mark.Seeks < m.Seeks:
			mark.Offset = m.Through
			mark.Seeks = m.Seeks
		case mark.Seeks == m.Seeks:
			mark.Offset = max(mark.Offset, m.Through)
		}
		if err := t.State.Set(key, record.EncodeRelayMark(t.RecordBuf(), mark)); err != nil {
			return err
		}
	}
	return nil
}

// changeGate changes a lane's gate in the operator's name, or returns why it cannot.
func (t *Tx) changeGate(p *Page, l *record.LaneRecord, ev lane.GateEvent) *record.Rejection {
	from := l.Gate
	onlyDisabled := l.Disabled() && !l.PausedToo
	if ev == lane.GateEventPause && (onlyDisabled || t.takesOverPause(p, l)) {
		from = lane.GateOpen // the operator's pause outlasts the system's and a customer's
	}
	to, err := from.On(ev)
	if err != nil {
		return gateRejection(err, l)
	}
	if p.DryRun {
		return nil
	}
	switch ev {
	case lane.GateEventPause:
		l.PausedToo = l.Disabled()
	case lane.GateEventResume:
		t.EnableLane(l)
		t.WakeLane(l)
	case lane.GateEventClose:
		t.EndHealth(l)
		if l.Leased() {
			t.noteOrphaned(l)
		}
	}
	l.Gate = to
	l.GateActor = record.CutDetail(p.Actor)
	l.GateParty = p.Party
	l.GateReason = record.CutDetail(p.ControlStep.Reason)
	l.ControlVersion++
	t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID})
	return nil
}

// gateRejection converts an error of the gate's state machine into a Rejection.
func gateRejection(err error, l *record.LaneRecord) *record.Rejection {
	why := record.ErrLaneClosed
	switch {
	case errors.Is(err, lane.ErrAlreadyOpen):
		why = record.ErrAlreadyOpen
	case errors.Is(err, lane.ErrAlreadyPaused):
		why = record.ErrAlreadyPaused
	}
	return why.With("lane", "%s slot %d is %s", l.Destination, l.Slot, l.Gate)
}

// A customer can pause its own endpoint. The platform's pause replaces the customer's, and the customer cannot lift it.

// isCustomer is record.Party.IsCustomer under the shard's rules.
func (t *Tx) isCustomer(party record.Party, actor string) bool {
	return t.Follows(rules.Endpoints) && party.IsCustomer(actor)
}

// takesOverPause reports whether an operation's pause replaces the one that a lane has.
func (t *Tx) takesOverPause(p *Page, l *record.LaneRecord) bool {
	mayBeCustomers := t.isCustomer(l.GateParty, l.GateActor) ||
		l.GateParty == record.PartyUnknown && p.Party == record.PartyPlatform
	return l.Gate == lane.GatePaused && mayBeCustomers && !t.isCustomer(p.Party, p.Actor)
}

// keepsPause reports whether a lane has a pause that an operation cannot lift.
func (t *Tx) keepsPause(p *Page, l *record.LaneRecord) bool {
	if l.GateParty == record.PartyUnknown && p.Party == record.PartyKey {
		return false // only the node that has admitted the call can tell whose key has made such an old pause
	}
	byPerson := l.Gate == lane.GatePaused && (!l.Disabled() || l.PausedToo)
	return byPerson && t.isCustomer(p.Party, p.Actor) && !t.isCustomer(l.GateParty, l.GateActor)
}
