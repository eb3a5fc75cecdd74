package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// ErrNotPaused means that there is nothing to resume: neither a restore nor an operator has paused the cluster.
var ErrNotPaused = errors.New("catalog: the cluster is not paused")

// RestoreCluster turns the control state of a backup into the initial state of a new cluster. What clients registered
// is kept; the old nodes and placements are dropped, and open operations are cancelled. The new cluster is paused.
type RestoreCluster struct {
	// From is the incarnation of the cluster that was backed up. Incarnation is the incarnation of the new cluster.
	From, Incarnation uint64
	// Backup is the backup's ID, and Began is the time at which the backup began.
	Backup string
	Began  policy.Time
	// Last holds each group's last log index in the backup, by group number. First is the first log index of every
	// group in the new cluster, as FirstIndex computes it.
	Last  []uint64
	First uint64
	// Founder is the new cluster's only node; others join it later.
	Founder Node
	// Round names the round of the log archive that was replayed onto the backup, if any. Began and Last are then the
	// round's.
	Round string
	// LaterChanges becomes Restored.LaterChanges.
	LaterChanges string
	// Undone describes the changes that the restore has stored.
	Undone Undone
}

// Restored records one restore from a backup in the history of a cluster.
type Restored struct {
	From       uint64      `json:"from"` // incarnation of the cluster that the backup was taken of
	Backup     string      `json:"backup"`
	Began      policy.Time `json:"began"` // when the backup began
	RestoredAt policy.Time `json:"restored_at"`
	// Last holds each group's last log index in the backup, by group number. First is the first log index of the
	// restored cluster.
	Last  []uint64 `json:"last"`
	First uint64   `json:"first"`

	// The fields below are from apply version 13. Round is the round of the log archive that was replayed, if any.
	// LaterChanges is a text for operators that counts the changes in the archive after the restored point.
	Round        string `json:"round,omitempty"`
	LaterChanges string `json:"later_changes,omitempty"`
	// ResumedAt is when the restored cluster was resumed, from apply version 14.
	ResumedAt policy.Time `json:"resumed_at,omitempty"`
}

// LastOf returns a group's last log index in the backup, which is 0 for a shard that was added later.
func (r *Restored) LastOf(group uint32) uint64 {
	if int(group) >= len(r.Last) {
		return 0
	}
	return r.Last[group]
}

// restoreIndexGap is the unit of the gap that a restore leaves after the log indexes of the old cluster. The old
// cluster may still be running, and the gap keeps the two clusters from using the same index. A group that writes
// 10,000 entries a second takes 300 years to cross it.
const restoreIndexGap = 100_000_000_000_000

// FirstIndex returns the first log index of a cluster restored from a backup whose groups end at the indexes in last.
func FirstIndex(last []uint64) uint64 {
	return (slices.Max(last)/restoreIndexGap+1)*restoreIndexGap + 1
}

// Lost reports whether a log index of a Raft group was lost in a restore, because the old cluster wrote it after the
// backup. It returns that restore, or nil if the index was not lost.
func (c *Cluster) Lost(group uint32, index uint64) *Restored {
	for i := range c.Restores {
		if r := &c.Restores[i]; r.LastOf(group) < index && index < r.First {
			return r
		}
	}
	return nil
}

// ResumedAt returns when the cluster was resumed after its last restore, or 0.
func (c *Cluster) ResumedAt() policy.Time {
	if len(c.Restores) == 0 {
		return 0
	}
	return c.Restores[len(c.Restores)-1].ResumedAt
}

// RestoredFrom returns the restore whose backup came from the cluster with this incarnation, or nil if there was no
// such restore.
func (c *Cluster) RestoredFrom(incarnation uint64) *Restored {
	for i := range c.Restores {
		if c.Restores[i].From == incarnation {
			return &c.Restores[i]
		}
	}
	return nil
}

// Behind returns the number of entries between a replica's applied index and a committed index, not counting the gap
// left by a restore.
func (c *Cluster) Behind(applied, committed uint64) uint64 {
	if n := len(c.Restores); n > 0 {
		applied = max(applied, c.Restores[n-1].First-1)
	}
	return committed - min(committed, applied)
}

// Restore applies c to the control state of a backup. RestoreCluster is not a log command: the new cluster's log begins
// after the restore.
func Restore(st State, e *Entry, c *RestoreCluster) error {
	m, err := readMeta(st)
	if err != nil {
		return err
	}
	m.Clock = max(m.Clock, e.Stamp)
	m.index = e.Index
	have, ok, err := GetCluster(st)
	switch {
	case err != nil:
		return err
	case !ok || have.Incarnation != c.From || c.Incarnation == c.From || c.Incarnation == 0 ||
		len(c.Last) != int(have.Shards)+1:
		return fmt.Errorf("%w: it is of incarnation %016x with %d shards", ErrForeignState,
			have.Incarnation, have.Shards)
	}
	if err := c.Founder.check(); err != nil {
		return err
	}
	next := have
	next.Incarnation = c.Incarnation
	next.FoundedAt = m.Clock
	next.AwaitsResume = true
	// A shard may have been backed up before its apply version was raised, so the features of newer apply versions are
	// turned off until every shard has reached them again.
	next.FeatureVersion = 0
	restored := Restored{
		From:       c.From,
		Backup:     c.Backup,
		Began:      c.Began,
		RestoredAt: m.Clock,
		Last:       c.Last,
		First:      c.First,
	}
	if m.version.Has(rules.LogArchive) {
		restored.Round = c.Round
		restored.LaterChanges = c.LaterChanges
	}
	next.Restores = append(next.Restores, restored)
	if next.Pauses.Version != 0 { // a shard may have been copied before the last change of a pause
		next.Pauses = Pauses{Version: c.First}
	}
	next.ReplicationFactor = cmp.Or(next.ReplicationFactor, DefaultReplicationFactor)
	if err := endOperations(st, &m, c); err != nil {
		return err
	}
	for _, kind := range []byte{keyNode, keyPlacement, keyInvitations} {
		if err := clearKind(st, kind); err != nil {
			return err
		}
	}
	if err := saveFounders(st, &m, next, []Node{c.Founder}); err != nil {
		return err
	}
	if err := errors.Join(put(st, []byte{keyCluster}, next), put(st, []byte{keyUndone}, c.Undone)); err != nil {
		return err
	}
	return put(st, []byte{keyMeta}, m)
}

func clearKind(st State, kind byte) error { return clearRange(st, []byte{kind}, []byte{kind + 1}) }

func clearRange(st State, lower, upper []byte) error {
	keys, err := record.Keys(st, lower, upper, record.NoLimit)
	if err != nil {
		return err
	}
	return deleteKeys(st, keys...)
}

// endOperations adapts the stored operations to a restore. It cancels the open operations, which the restore keeps
// as undone changes. The effect of an operation that ended during the backup
// may be missing from shards that were copied earlier, so such an operation is marked as outstanding.
func endOperations(st State, m *meta, c *RestoreCluster) error {
	all, err := Operations(st, 0, int(m.Operations))
	if err != nil {
		return err
	}
	queued, err := allQueued(st)
	if err != nil {
		return err
	}
	all = append(all, queued...)
	for i := range all {
		o := &all[i]
		lacking := o.shardsPastBackup(c.Last)
		switch {
		case o.DeletesNamespace() && o.State == OperationCompleted && c.Round != "" && len(lacking) > 0:
			// Unlike a backup, a round of the log archive does not make deletions wait. So this deletion may have
			// finished after a shard's log was archived, and before the control group's log was.
			if err := reopenDeletion(st, m, o, lacking); err != nil {
				return err
			}
		case o.DeletesNamespace() && o.State.Done():
			// The deletion of a namespace waits for a running backup before it erases anything. So a finished deletion
			// is complete in every shard's backup, and needs no change.
			continue
		case o.DeletesNamespace():
			o.restartDeletion()
		case o.ChangesPause:
			continue // its change is in the restored state, and reaches the shards like any other
		case !o.State.Done():
			for k := range o.Targets {
				if t := &o.Targets[k]; !t.State.Done() {
					t.State = TargetCancelled
				}
			}
			o.State = OperationCancelled
			o.Detail = "it was under way when the backup was taken that this cluster was restored from"
		case len(lacking) > 0 && (o.State == OperationCompleted || o.State == OperationOutstanding):
			o.State = OperationOutstanding
			o.Detail = truncateDetail("it ended while the backup was taken that this cluster was restored from, " +
				"and a part of its effect is missing in " + strings.Join(lacking, ", "))
		default:
			continue
		}
		if _, err := saveOperation(st, m, o); err != nil {
			return err
		}
	}
	return nil
}

// Interrupted returns the operations on lanes and messages whose effect may be incomplete in a backup, oldest first.
// last holds each group's last index in the backup.
func Interrupted(r Reader, last []uint64) ([]Operation, error) {
	all, err := Operations(r, 0, unlimited)
	slices.Reverse(all)
	return slices.DeleteFunc(all, func(o Operation) bool {
		hasWork := o.Work != nil && !o.DeletesNamespace() || o.Kind.Sweeps()
		succeeded := o.State == OperationCompleted || o.State == OperationOutstanding
		return !hasWork || o.Stopping || o.State.Done() && (!succeeded || len(o.shardsPastBackup(last)) == 0)
	}), err
}

// reopenDeletion reserves the name of a deleted namespace again, and has the shards repeat the deletion. It fails with
// ErrNamespaceDeleted if the name has been reused, and the round cannot be restored then: repeating the deletion would
// delete the new owner's data, and skipping it would give the old data to the new owner.
func reopenDeletion(st State, m *meta, o *Operation, lacking []string) error {
	name := o.Work.Destination
	_, exists, err := GetNamespace(st, name)
	if err != nil {
		return err
	}
	cleared, _, err := NamespaceCleared(st, name)
	if err != nil {
		return err
	}
	if exists || !cleared {
		where := strings.Join(lacking, ", ")
		return fmt.Errorf("%w: %q is in use again, but its deletion is missing in %s", ErrNamespaceDeleted, name, where)
	}
	if err := st.Delete(doneKey(o)); err != nil {
		return err
	}
	o.restartDeletion()
	o.CompletedAt = 0
	m.Namespaces++
	return put(st, namespaceKey(name), Namespace{Name: name, Deletion: o.ID})
}

// shardsPastBackup returns the names of the shards in which an operation on lanes or messages made progress after the
// backup had copied the shard. last holds each group's last index in the backup.
func (o *Operation) shardsPastBackup(last []uint64) (names []string) {
	for _, t := range o.Targets {
		if o.Work != nil && int(t.Group) < len(last) && t.LastIndex > last[t.Group] {
			names = append(names, GroupName(t.Group))
		}
	}
	return names
}

// checkAwaitsResume refuses to resume a cluster that is not paused.
func checkAwaitsResume(r Reader) (verdict, err error) {
	c, _, err := GetCluster(r)
	if err == nil && !c.AwaitsResume {
		verdict = ErrNotPaused
	}
	return verdict, err
}

// resume ends the pause of a restored cluster once the target of the resume_cluster operation o is COMPLETED. It runs
// in the same command that records the target.
func resume(st State, m *meta, o *Operation) error {
	c, ok, err := GetCluster(st)
	if err != nil {
		return err
	}
	if !ok || !c.AwaitsResume || o.Targets[0].State != TargetCompleted {
		return nil
	}
	c.AwaitsResume = false
	if m.version.Has(rules.BackupDefaults) {
		c.Restores[len(c.Restores)-1].ResumedAt = m.Clock
	}
	remaining, err := o.remainingPauses(st, &Pause{})
	if err != nil {
		return err
	}
	graces, err := restartGraces(st, m)
	if err != nil {
		return err
	}
	if notes := slices.DeleteFunc([]string{remaining, graces}, func(s string) bool { return s == "" }); len(notes) > 0 {
		o.Targets[0].Detail = truncateDetail(strings.Join(notes, "; "))
	}
	return put(st, []byte{keyCluster}, c)
}
