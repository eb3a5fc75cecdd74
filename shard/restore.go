package shard

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/control"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// RuleRestored is the Evidence.Rule of an attempt whose outcome is UNKNOWN because the attempt was in flight when the
// cluster's backup was taken.
const RuleRestored = "RESTORED"

// Restore turns a shard's state from a backup into the initial state of the same shard in a new cluster. The work is
// done in steps. Each step reads only the state and its log entry, so replicas that restore the same backup with the
// same steps get the same state.
type Restore struct {
	From uint64 // the incarnation of the backup's cluster
	Last uint64 // the applied index of the backup
	// Repairer supplies the stream entries that the backup of this shard lacks. It may be nil.
	Repairer Repairer
	// Salvaged says that the states are those of surviving replicas, so one shard may be any time behind another.
	Salvaged bool
	// Unsettled reports whether a subscription was changed so shortly before the restored point that another shard may
	// lack messages from before the change. The restore then relays the earlier entries again. It may be nil.
	Unsettled func(namespace, key string) bool

	// Counts of the work that the steps have done so far.
	Settled    uint64 // attempts that became UNKNOWN
	Duplicates uint64 // generations that the old cluster may have delivered after the backup

	begun         bool
	floorRaised   bool
	repairCommand command.Command // the Repairer's current command; nil once it is fully applied
	afterLane     record.LaneID   // the last lane examined
	after         []byte          // the last generation examined
	afterPart     []byte          // the last partition or cursor examined
	afterLease    []byte          // the last open lease examined
}

// Bounds on the records that one step of a restore examines.
const (
	restoreAttempts    = 256
	restoreGenerations = 2048
)

// Step runs the next step of the restore, at a log index of its own. done is true after the last step. The steps go
// through these phases:
//
// First the shard takes the new cluster's identity, while it still recognizes the old cluster's message IDs. Then it
// gets the stream entries that other shards handed to it after the backup had copied it, and a floor for new offsets.
// Then every attempt in flight becomes UNKNOWN, because its outcome will never reach this cluster. Then recover
// operations are ended, and notifications and subscriptions are adapted. Finally every generation that is pending or
// can be replayed is marked as a possible duplicate, because the old cluster may have delivered or replayed it after
// the backup.
func (r *Restore) Step(m *Machine, st record.State, e *command.Entry) (done bool, err error) {
	if !r.begun {
		if err := r.writeIdentity(m, st, e.Index); err != nil {
			return false, err
		}
		if err := beginHold(m, st, e.Index); err != nil {
			return false, err
		}
		r.begun = true
	}
	if done, err := r.repair(m, st, e.Index); err != nil || !done {
		return false, err
	}
	if !r.floorRaised {
		if err := raiseOffsetFloor(m, st, e.Stamp); err != nil {
			return false, err
		}
		r.floorRaised = true
	}
	settled, err := r.settleOpenAttempts(m, st, e)
	if err != nil {
		return false, err
	}
	if !settled {
		return false, nil
	}
	if done, err := r.endRecovers(m, st, e); err != nil || !done {
		return false, err
	}
	if done, err := r.restoreNotices(m, st, e); err != nil || !done {
		return false, err
	}
	if done, err := r.restoreStreams(st, len(m.workspace.Past)); err != nil || !done {
		return false, err
	}
	if done, err := r.restoreRows(st); err != nil || !done {
		return false, err
	}
	return r.markDuplicates(st)
}

// Inherit prepares the empty state of a shard that is added to a cluster, as if the shard had been restored each time
// that the cluster was. Shards that hand entries to each other must count the same restores. And the old cluster may
// have used this shard's offsets, in a shard that it added after its backup.
func Inherit(m *Machine, st record.State, restores []record.Past, now policy.Time) error {
	if len(restores) == 0 {
		return nil
	}
	identity := record.Identity{Shard: m.workspace.Shard, Incarnation: m.workspace.Incarnation, Past: restores}
	if err := st.Set(record.IncarnationKey(), identity.Encode()); err != nil {
		return err
	}
	return raiseOffsetFloor(m, st, now)
}

// writeIdentity replaces the incarnation in the backup's state with the new cluster's incarnation, and records the old
// incarnation as a Past.
func (r *Restore) writeIdentity(m *Machine, st record.State, index uint64) error {
	have, ok, err := record.ReadIdentity(st)
	if err != nil {
		return err
	}
	if ok && (have.Shard != m.workspace.Shard || have.Incarnation != r.From || r.From == m.workspace.Incarnation) {
		return fmt.Errorf("%w: it is shard %d of incarnation %016x, want shard %d of %016x", record.ErrForeignState,
			have.Shard, have.Incarnation, m.workspace.Shard, r.From)
	}
	have.Shard = m.workspace.Shard
	have.Incarnation = m.workspace.Incarnation
	have.Past = append(have.Past, record.Past{Incarnation: r.From, Last: r.Last, First: index})
	m.Reset()
	return st.Set(record.IncarnationKey(), have.Encode())
}

// beginHold holds the shard from the last time that its backup knows, so that neither the age of the backup nor the
// wait for the resume uses up a default lifetime.
func beginHold(m *Machine, st record.State, index uint64) error {
	t, err := m.begin(st, &command.Entry{Index: index})
	if err != nil || !t.Follows(rules.HeldLifetimes) {
		return err
	}
	if err := t.CountClusterHold(); err != nil {
		return err
	}
	t.Meta.Holds.Restored = true
	return t.finish()
}

// settleOpenAttempts records the outcome UNKNOWN for a page of the attempts that were in flight.
func (r *Restore) settleOpenAttempts(m *Machine, st record.State, e *command.Entry) (done bool, err error) {
	open, err := query.ScanOpenAttempts(st, nil, restoreAttempts)
	if err != nil {
		return false, err
	}
	t, err := m.begin(st, e)
	if err != nil {
		return false, err
	}
	// The backup of the control group may be from an earlier erasure epoch than this shard, which would then refuse its
	// installs. Resetting the epoch is safe, because no late command of the old cluster can arrive.
	t.Meta.Epoch = 0
	for i := range open {
		o := &open[i]
		res, err := t.command(i, restoredOutcome(o, t.Now))
		if err = cmp.Or(err, res.Err()); err != nil {
			return false, fmt.Errorf("attempt %d of %s-%d: %w", o.Attempt, o.Ref.ID, o.Ref.Generation, err)
		}
		if !o.Export {
			r.Settled++
		}
	}
	return len(open) < restoreAttempts, t.finish()
}

// restoredOutcome returns the command that settles an open attempt, of a message or of an export, as UNKNOWN.
func restoredOutcome(a *record.OpenAttempt, now policy.Time) command.Command {
	o := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.Fenced, Evidence: record.Evidence{
		Rule: RuleRestored, Statement: "NONE", ErrorClass: RuleRestored, At: now,
		Detail: "in flight when the backup was taken; what became of it is known to the old cluster only",
	}}
	if a.Export {
		return &command.ExportOutcome{ID: a.Ref.ID, Generation: a.Ref.Generation, Attempt: a.Attempt, Outcome: o}
	}
	return &command.RecordOutcome{ID: a.Ref.ID, Generation: a.Ref.Generation, Attempt: a.Attempt, Outcome: o}
}

// markDuplicates sets PossibleDuplicate on a page of the generations that are pending or can be replayed.
func (r *Restore) markDuplicates(st record.State) (done bool, err error) {
	from := record.NewKey(record.KeyGeneration)
	seen := 0
	if r.after != nil {
		from = append(slices.Clone(r.after), 0)
	}
	g, newest := &record.Generation{}, &record.Attempt{}
	err = st.Scan(from, record.NewKey(record.KeyGeneration+1), false, func(k, v []byte) (bool, error) {
		*g = record.Generation{}
		*newest = record.Attempt{}
		err := record.DecodeGenerationInto(g, v, func() *record.Attempt { return newest })
		if err != nil {
			return false, err
		}
		seen++
		r.after = append(r.after[:0], k...)
		if (!g.State.Terminal() || control.Replayable(g)) && !g.Reached {
			if !g.PossibleDuplicate {
				r.Duplicates++
			}
			g.PossibleDuplicate = true
			// Reached means that the receiver may have the message, so a later replay of the message needs
			// allow_duplicate too.
			g.Reached = true
			err = st.Set(k, record.EncodeGeneration(nil, g))
		}
		return seen < restoreGenerations, err
	})
	return seen < restoreGenerations, err
}
