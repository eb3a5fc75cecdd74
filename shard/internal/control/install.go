package control

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// InstallDestination makes a version known. Versions are immutable: installing one again changes nothing, and an older
// one that arrives late never becomes the newest.
func (t *Tx) InstallDestination(c *command.InstallDestination) (command.Result, error) {
	if rej := command.ValidateInstall(c); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	d := &c.Destination
	if rej := t.CheckRules(d); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	if rej := t.checkEpoch(c.Epoch); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	if rej, err := t.CheckDefinition(d); rej != nil || err != nil {
		return command.Result{Rejected: rej}, err
	}
	newest, hasVersion, err := record.NewestVersion(t.State, t.KeyBuf(), d.Namespace, d.Name)
	if err != nil {
		return command.Result{}, err
	}
	if t.isOld(d.Version, newest) {
		return command.Result{Deduplicated: true}, nil // a version that was removed never comes back
	}
	_, known, err := record.LoadDestination(t.State, d.Namespace, d.Name, d.Version)
	if err != nil {
		return command.Result{}, err
	}
	if !known {
		key := record.DestinationKey(d.Namespace, d.Name, d.Version)
		if err := t.State.Set(key, record.EncodeDestination(d)); err != nil {
			return command.Result{}, err
		}
	}
	if hasVersion && newest >= d.Version {
		return command.Result{Deduplicated: known}, nil
	}
	return command.Result{}, t.makeNewest(d)
}

// makeNewest records d as the newest version, and updates the lanes, streams and exports that depend on the newest.
func (t *Tx) makeNewest(d *record.Destination) error {
	if err := t.prepareLanes(d); err != nil {
		return err
	}
	if err := t.settlePauses(d); err != nil {
		return err
	}
	if err := t.reopenLanes(d); err != nil {
		return err
	}
	if err := t.HealthInstalled(d); err != nil {
		return err
	}
	if err := t.CredentialsInstalled(d); err != nil {
		return err
	}
	previous, err := t.Newest(d.Namespace, d.Name)
	if err != nil {
		return err
	}
	e := record.NewRecord(10)
	e.Uint(d.Version)
	if err := t.State.Set(record.NewestKey(t.KeyBuf(), d.Namespace, d.Name), e.B); err != nil {
		return err
	}
	t.Emit(command.Effect{Kind: command.EffectInstalled, Namespace: d.Namespace, Destination: d.Name})
	if err := t.Define(d, previous); err != nil {
		return err
	}
	if err := t.BeginFollowing(d); err != nil {
		return err
	}
	return t.RetargetExports(d)
}

// prepareLanes records in a destination's lanes that it is about to be switched off or on, or deleted.
func (t *Tx) prepareLanes(next *record.Destination) error {
	if !t.Follows(rules.HeldLifetimes) {
		return nil
	}
	last, err := t.Newest(next.Namespace, next.Name)
	if err != nil || last == nil || last.SwitchedOff == next.SwitchedOff && !next.Deleted {
		return err
	}
	lanes, err := t.LanesOf(next.Namespace, next.Name)
	if err != nil {
		return err
	}
	for _, l := range lanes {
		if next.Deleted {
			t.noteOrphaned(l)
		}
		if err := t.CountLaneHolds(l); err != nil {
			return err
		}
	}
	return nil
}

// noteOrphaned starts the retention of the dead letters that a lane has kept for its owner.
func (t *Tx) noteOrphaned(l *record.LaneRecord) {
	if t.Follows(rules.KeptDeadLetters) {
		l.Kept.OrphanedAt = t.Now
	}
}

// settlePauses prepares the lanes of a destination that next deletes. The deletion ends the states disabled and
// switched off, but a forced one closes the lanes only in a later entry. A pause keeps their messages from being sent
// in between. An empty lane loses its pause, which was not meant for the next destination of its name.
func (t *Tx) settlePauses(next *record.Destination) error {
	if !next.Deleted || !t.Follows(rules.DeletionSettlesPauses) {
		return nil
	}
	last, err := t.Newest(next.Namespace, next.Name)
	if err != nil || last == nil {
		return err
	}
	lanes, err := t.lanesWithExports(next.Namespace, next.Name)
	if err != nil {
		return err
	}
	for _, l := range lanes {
		switch empty := l.Counts.Pending() == 0; {
		case empty && l.Gate == lane.GatePaused:
			l.Gate = lane.GateOpen
			l.GateActor = ""
			l.GateParty = record.PartyUnknown
			l.GateReason = ""
			l.PausedToo = false
		case !empty && l.Gate != lane.GateClosed && (l.Disabled() || last.SwitchedOff):
			l.Gate = lane.GatePaused
			l.PausedToo = l.Disabled()
		default:
			continue
		}
		l.ControlVersion++
		t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID})
	}
	return nil
}

// reopenLanes lets the name of a deleted destination be used again. next is about to become the newest version.
// A lane with pending messages stays closed, since they were meant never to be sent.
func (t *Tx) reopenLanes(next *record.Destination) error {
	if next.Deleted || !t.Follows(rules.DestinationRemoval) {
		return nil
	}
	last, err := t.Newest(next.Namespace, next.Name)
	if err != nil || last == nil || !last.Deleted {
		return err
	}
	lanes, err := t.LanesOf(next.Namespace, next.Name)
	if err != nil {
		return err
	}
	for _, l := range lanes {
		if l.Gate == lane.GateClosed && l.Counts.Pending() == 0 {
			l.Gate = lane.GateOpen
			l.GateActor = ""
			l.GateParty = record.PartyUnknown
			l.GateReason = ""
			t.ResetCircuits(l)
			t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID})
		}
	}
	return nil
}
