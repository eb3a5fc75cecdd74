package message

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/record"
)

// Exports. A destination may name another destination that receives its dead letters. Submitting the dead letter there
// as a message would not do: that message could be refused, expire or become a dead letter itself, while retention
// removes the original. So an export is a record of its own, written by the command that makes the dead letter, and the
// dead letter is held, with its payload, until the export is settled. Export attempts are admitted and settled like
// those of a message, and only evidence counts as PUBLISHED. After an UNKNOWN attempt the target may or may not have
// the export, so no attempt limit ends it: the same bytes are sent under the same ID until an outcome is known or an
// operator abandons it.

// ExportLaneState is the state under which the lane's counters count an export; StateUnspecified once it is settled.
func ExportLaneState(x *record.Export) record.GenerationState {
	switch {
	case !x.State.Held():
		return record.StateUnspecified
	case x.Unknown > 0:
		return record.StateUncertain
	case x.InFlight():
		return record.StateInFlight
	case x.Attempts > 0:
		return record.StateRetryWait
	}
	return record.StateScheduled
}

// beginExport starts the export of a dead letter, if its destination names an export destination, and returns that
// name. Any other expired generation is exported only if the destination asks for that.
func (t *Tx) beginExport(id record.MessageID, g *record.Generation) (to string, err error) {
	source, err := t.Lane(g.Lane)
	if err != nil {
		return "", err
	}
	d, err := t.Newest(source.Namespace, source.Destination)
	if err != nil || d == nil || d.ExportTo == "" {
		return "", err
	}
	outage := source.IsDeadLetter(g.TerminalReason) && t.Follows(rules.OutagesMakeDeadLetters)
	if g.State == record.StateExpired && !d.ExportExpired && !outage {
		return "", nil
	}
	l, err := t.ExportLane(source.Namespace, d.ExportTo)
	if err != nil {
		return "", err
	}
	x := &record.Export{
		ID: id, Generation: g.Number, State: record.ExportPending, Source: g.Lane, Lane: l.ID,
		BeganAt: t.Now, BeganIndex: t.Entry.Index, PayloadBytes: g.PayloadBytes,
	}
	source.Counts.Held++
	CountIn(&l.Counts, record.StateScheduled)
	l.Counts.PendingBytes += x.PayloadBytes
	if err := t.planExport(x, t.Now, record.NextDeadLettered); err != nil {
		return "", err
	}
	t.BegunExports = append(t.BegunExports, record.Ref{ID: id, Generation: g.Number})
	return d.ExportTo, t.SaveExport(x)
}

// ExportLane returns this shard's lane for exports to a destination, and creates it with its one target if needed.
func (t *Tx) ExportLane(namespace, name string) (*record.LaneRecord, error) {
	n := txn.LaneName{Namespace: namespace, Destination: name, Slot: record.ExportSlot(t.Workspace.Shard)}
	id, known, err := t.LaneID(n)
	if err != nil {
		return nil, err
	}
	if known {
		return t.Lane(id)
	}
	l, err := t.CreateLane(n)
	if err != nil {
		return nil, err
	}
	d, err := t.Newest(namespace, name)
	if err != nil {
		return nil, err
	}
	key := "" // until a version is installed here
	if d != nil {
		key = d.TargetKey
	}
	t.Target(l, key)
	return l, nil
}

// RetargetExports points the destination's export lane at its newest version. A new target starts with a closed
// circuit, because what was learned about the old target says nothing about it.
func (t *Tx) RetargetExports(d *record.Destination) error {
	n := txn.LaneName{Namespace: d.Namespace, Destination: d.Name, Slot: record.ExportSlot(t.Workspace.Shard)}
	id, known, err := t.LaneID(n)
	if err != nil || !known {
		return err
	}
	l, err := t.Lane(id)
	if err != nil {
		return err
	}
	rec, err := record.ExistingTarget(l, record.ExportTarget)
	if err != nil || rec.Key == d.TargetKey {
		return err
	}
	*rec = record.TargetRecord{ID: record.ExportTarget, Key: d.TargetKey, ChangedAt: t.Now}
	t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID, Target: record.ExportTarget})
	return nil
}

// planExport schedules the next attempt, replacing any that is scheduled.
func (t *Tx) planExport(x *record.Export, at policy.Time, why string) error {
	if err := t.unplanExport(x); err != nil {
		return err
	}
	x.NextAt = at
	x.NextReason = why
	x.Waiting = true
	t.emitExport(x, command.Effect{Kind: command.EffectWork, Due: at, Attempt: x.Attempts + 1})
	return t.State.Set(record.ExportDueKey(x), append(record.IDTail(t.RecordBuf(), x.ID), byte(record.WorkExport)))
}

func (t *Tx) unplanExport(x *record.Export) error {
	if !x.Waiting {
		return nil
	}
	if err := t.State.Delete(record.ExportDueKey(x)); err != nil {
		return err
	}
	x.NextAt = 0
	x.NextReason = ""
	x.Waiting = false
	return nil
}

// RecountExport updates the counters of the export's lane after a change; was is the previous ExportLaneState.
func (t *Tx) RecountExport(x *record.Export, was record.GenerationState) error {
	now := ExportLaneState(x)
	if was == now {
		return nil
	}
	l, err := t.Lane(x.Lane)
	if err != nil {
		return err
	}
	if err := CountOut(&l.Counts, was); err != nil {
		return err
	}
	if now != record.StateUnspecified {
		CountIn(&l.Counts, now)
		return nil
	}
	source, err := t.Lane(x.Source)
	if err != nil {
		return err
	}
	if source.Counts.Held == 0 {
		return fmt.Errorf("%w: counter of held dead letters would fall below zero", record.ErrCorrupt)
	}
	source.Counts.Held--
	l.Counts.PendingBytes -= x.PayloadBytes
	return nil
}

// SettleExport puts an export in a final state, and deletes its frozen body. The caller calls RecountExport and
// SaveExport.
func (t *Tx) SettleExport(x *record.Export, to record.ExportState) error {
	if x.Waiting {
		if err := t.unplanExport(x); err != nil {
			return err
		}
		t.emitExport(x, command.Effect{Kind: command.EffectWorkGone})
	}
	x.State = to
	x.SettledAt = t.Now
	x.SettledIndex = t.Entry.Index
	return t.State.Delete(record.ExportBodyKey(x.ID.Local(), x.Generation))
}

// SaveExport writes an export. Once the export is settled, it also drops a payload that was kept only for the export.
func (t *Tx) SaveExport(x *record.Export) error {
	if err := t.State.Set(record.ExportKey(x.ID.Local(), x.Generation), record.EncodeExport(x)); err != nil {
		return err
	}
	return t.dropExportedPayload(x)
}

// Export loads the export of a dead letter, or returns nil.
func (t *Tx) Export(r record.Ref) (*record.Export, error) {
	if !t.Workspace.Owns(r.ID) {
		return nil, nil
	}
	return record.GetExport(t.State, r)
}

// Held reports whether retention and purge must leave a dead letter alone: its export is not settled, or an attempt of
// it is still in flight.
func (t *Tx) Held(ref record.Ref) (bool, error) {
	x, err := t.Export(ref)
	return x != nil && (x.State.Held() || x.InFlight()), err
}

// emitExport emits an effect that is about an export.
func (t *Tx) emitExport(x *record.Export, e command.Effect) {
	e.Export = true
	e.Target = record.ExportTarget
	e.Ref = record.Ref{ID: x.ID, Generation: x.Generation}
	e.Lane = x.Lane
	t.Emit(e)
}
