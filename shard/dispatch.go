package shard

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/control"
	"github.com/sealane/sealane/shard/record"
)

// tx is the transaction in which one log entry is applied. Through control.Tx it has the methods of every layer of the
// state machine.
type tx struct{ control.Tx }

// command applies the command at position i of the log entry, and then does the bookkeeping that must follow every
// command.
func (t *tx) command(i int, c command.Command) (command.Result, error) {
	t.Ordinal = uint32(i)
	claimedBefore := t.Claimed
	switch c.(type) {
	case *command.Publish, *command.Lease, *command.Settle:
	// These commands use the lease records that the transaction holds in memory, or write them back themselves.
	default:
		// Any other command may read lease records from the state, so the changed records are written back first.
		if err := t.WriteLeaseRecords(); err != nil {
			return command.Result{}, err
		}
	}
	r, err := t.apply(c)
	if err != nil {
		return command.Result{}, err
	}
	if err := t.SettleClaim(claimedBefore); err != nil {
		return command.Result{}, err
	}
	if err := t.FreezeExports(); err != nil {
		return command.Result{}, err
	}
	if err := t.DropUnusedTargets(); err != nil {
		return command.Result{}, err
	}
	return r, t.IndexHealthChanges()
}

// apply calls the method that applies one command.
func (t *tx) apply(c command.Command) (command.Result, error) {
	switch c := c.(type) {
	case *command.Submit:
		return t.Submit(c)
	case *command.Admit:
		return t.Admit(c, t.AppendDue)
	case *command.RecordOutcome:
		return t.RecordOutcome(c)
	case *command.Cancel:
		return t.Cancel(c, "")
	case *command.Reschedule:
		return t.Reschedule(c)
	case *command.InstallDestination:
		return t.InstallDestination(c)
	case *command.AttachEvidence:
		return t.AttachEvidence(c)
	case *command.Expire:
		return t.Expire(c)
	case *command.LaneEvent:
		return t.LaneEvent(c)
	case *command.ControlStep:
		return t.ControlStep(c)
	case *command.Trim:
		return t.Trim(c)
	case *command.Tick:
		if t.Follows(rules.TicksEndRestoredHolds) {
			return command.Result{}, t.EndRestoredHold()
		}
		return command.Result{}, nil
	case *command.RaiseVersion:
		return t.RaiseVersion(c)
	case *command.ResetClock:
		return t.ResetClock(c)
	case *command.Reencrypt:
		return t.Reencrypt(c)
	case *command.SetPauses:
		return t.SetPauses(c)
	case *command.Withdraw:
		return t.Withdraw(c)
	case *command.ExportAdmit:
		return t.ExportAdmit(c)
	case *command.ExportOutcome:
		return t.ExportOutcome(c)
	case *command.AdvanceHealth:
		return t.AdvanceHealth(c)
	case *record.ReportHealth:
		return t.ReportHealth(c)
	case *command.WakeRelay:
		return t.WakeRelay(c)
	case *command.Publish:
		return t.Publish(c)
	case *command.Lease:
		return t.Lease(c)
	case *command.Settle:
		return t.Settle(c)
	case *command.Own:
		return t.Own(c)
	case *command.Relay:
		return t.Relay(c)
	case *command.SaveRelay:
		return t.SaveRelay(c)
	case *command.TrimEntries:
		return t.TrimEntries(c)
	case *command.HoldEntries:
		return command.Result{}, t.HoldEntries(c)
	case *command.NoteConsumers:
		return t.NoteConsumers(c)
	case *command.DropPayloads:
		return t.DropPayloads(c)
	case *command.TallyMessages:
		return t.TallyMessages(c)
	case *command.ForgetFates:
		return t.ForgetFates(c)
	case *command.RemoveVersions:
		return t.RemoveVersions(c)
	case *command.EraseDefinitions:
		return t.EraseDefinitions(c)
	}
	return command.Result{}, fmt.Errorf("%w: %T", record.ErrUnknownCommand, c)
}

// finish writes back the records that the transaction has held in memory for all commands of the log entry.
func (t *tx) finish() error {
	if err := t.WriteLeaseRecords(); err != nil {
		return err
	}
	if err := t.FinishStreams(); err != nil {
		return err
	}
	if err := t.WriteLanes(); err != nil {
		return err
	}
	return t.State.Set(record.MetaKey(t.KeyBuf()), record.EncodeMeta(t.RecordBuf(), &t.Meta))
}
