package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

// Later describes what a restore has undone: the changes that came after its point, and the operations that were under
// way. The new cluster keeps them, and can repeat them.
type Later struct {
	// Counts has the number of changes of each kind.
	Counts map[string]int `json:"counts"`
	// Changes are the oldest of them, up to 100.
	Changes []Change `json:"changes"`
	// Automatic says that the new cluster repeats them by itself.
	Automatic bool `json:"automatic,omitempty"`
	// Unknown describes the times after the point of which the changes cannot be known.
	Unknown []string `json:"unknown,omitempty"`
}

// Change is one of the changes that a restore has undone; see catalog.UndoneChange.
type Change struct {
	Number    uint64    `json:"number"`
	At        time.Time `json:"at"`
	Kind      string    `json:"kind"`
	Namespace string    `json:"namespace,omitempty"`
	Of        string    `json:"of"`
}

const (
	maxShown   = 100 // bounds Later.Changes
	maxUnknown = 20  // bounds Later.Unknown
	// republishing is how long after its resume a cluster may still lack rows that its own restore has lost.
	republishing = time.Hour
)

// Summary counts the changes by kind. It is empty if there are none.
func (l *Later) Summary() string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(l.Counts)) {
		text := fmt.Sprintf("%d %s", l.Counts[kind], kind)
		if l.Counts[kind] > 1 {
			text += "s"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

// laterSearch finds the undone changes. It applies the later entries to a copy of the control group's state, because
// only that tells a change from a request that was refused or repeated.
type laterSearch struct {
	*changeList
	restore *restoring
	scratch *pagedState // nil until a round has needed it
	applied uint64      // the index of the control group's last entry that was read
	through time.Time   // the end of the last round that was read
	byID    []draft     // the cancellations and reschedules of the present round that are not noted yet
}

// findLater stores the undone changes in the control group's state. backups is nil without a log archive.
func (r *restoring) findLater(ctx context.Context, backups folder) (err error) {
	kept := newPagedState(r.store.State(catalog.ControlGroup), r.last[catalog.ControlGroup])
	defer kept.close()
	s := &laterSearch{restore: r, applied: r.last[catalog.ControlGroup], through: r.began}
	if s.changeList, err = newChangeList(kept, r.point, r.began); err != nil {
		return err
	}
	if s.undone.Since, err = r.lostSince(); err != nil {
		return err
	}
	if err := s.noteInterrupted(r.last); err != nil {
		return err
	}
	err = s.readArchives(ctx, backups)
	if s.scratch != nil {
		s.scratch.close()
		err = errors.Join(err, r.store.DestroyGroup(scratchGroup))
	}
	if err != nil {
		return err
	}
	s.Automatic = s.undone.Automatic
	s.undone.Unknown = s.Unknown
	r.undone = s.undone
	if len(s.Changes)+len(s.Unknown) > 0 {
		r.out.Later = &s.Later
	}
	return kept.commit()
}

// message returns a message of the restored state, or nil.
func (r *restoring) message(id record.MessageID) (*record.Message, error) {
	if number := group.Of(id.Shard()); int(number) < len(r.last) {
		return record.StoredMessage(r.store.State(number), nil, id)
	}
	return nil, nil
}

// lostSince returns the time from which the restored state may lack acknowledged writes.
func (r *restoring) lostSince() (policy.Time, error) {
	since := policy.Time(r.began.UnixNano())
	for number := 1; r.salvaged && number < len(r.last); number++ {
		meta, err := record.ReadMeta(r.store.State(uint32(number)))
		if err != nil {
			return 0, err
		}
		if meta.Clock != 0 {
			since = min(since, meta.Clock)
		}
	}
	earlier, err := catalog.LostSince(r.controlState())
	if err != nil || earlier == 0 {
		return since, err
	}
	cluster, _, err := catalog.GetCluster(r.controlState())
	if cluster.AwaitsResume || since.Sub(cluster.ResumedAt()) < republishing {
		since = min(since, earlier)
	}
	return since, err
}

// readArchives reads the rounds after the point, in the cluster's own archive and in those of the clusters that were
// restored from it.
func (s *laterSearch) readArchives(ctx context.Context, backups folder) error {
	r := s.restore
	if len(r.point.stored) == 0 {
		s.noteUnknown(fmt.Sprintf("without a log archive, the changes after %s cannot be known",
			r.began.UTC().Format(time.RFC3339)))
	}
	if backups == nil {
		return nil
	}
	reached := r.m.round()
	if r.point.round != nil {
		reached = r.point.round.Name()
	}
	if err := s.readArchive(ctx, archive.In(backups, r.m.Incarnation), r.point.stored, reached); err != nil {
		return err
	}
	own := s.through
	for _, cluster := range r.point.descendants {
		rounds := archive.In(backups, cluster)
		chains, err := chainsOf(ctx, rounds, nil)
		if err != nil {
			return err
		}
		// A copy that ran beside this cluster was a practice, and what was tried there must not be repeated.
		if len(chains) > 0 {
			if first, err := rounds.Read(ctx, chains[0].First, archive.Front); err == nil && first.Began.Before(own) {
				continue
			}
		}
		s.noteUnknown(fmt.Sprintf("cluster %s was restored from this one; its changes are known only as far as its "+
			"log archive has them, which begins at its resume", cluster))
		s.undone.Automatic = false
		s.suffix = ", in cluster " + cluster
		if err := s.readArchive(ctx, rounds, chains, archive.Name{}); err != nil {
			return err
		}
	}
	return nil
}

// readArchive reads the rounds that follow the one which the restore has reached.
func (s *laterSearch) readArchive(
	ctx context.Context, rounds *archive.Archive, chains []storedChain, reached archive.Name,
) error {
	for _, c := range chains {
		if c.Last.Compare(reached) <= 0 {
			continue
		}
		first := slices.MaxFunc([]archive.Name{c.First, reached.Next()}, archive.Name.Compare)
		for step := range rounds.Walk(ctx, first, c.Last, archive.Whole) {
			s.restore.Progress.Report(Progress{
				File: fmt.Sprintf("%d later changes, up to round %s", s.undone.Count, step.Name),
			})
			if err := s.read(ctx, step, step.Name == first, reached); err != nil {
				return err
			}
		}
	}
	return nil
}

// read collects the changes in one round. isFirst means that no earlier round of its chain was read.
func (s *laterSearch) read(ctx context.Context, step archive.Step, isFirst bool, reached archive.Name) error {
	if errors.Is(step.Err, ErrDamaged) || errors.Is(step.Err, ErrVersion) {
		s.noteUnknown(step.Err.Error())
		return nil
	}
	if step.Err != nil {
		return step.Err
	}
	if isFirst && step.Round.Groups[catalog.ControlGroup].After.Index > s.applied && step.Round.Began.After(s.through) {
		s.noteUnknown(fmt.Sprintf("the archive has nothing from %s to %s", s.through.UTC().Format(time.RFC3339),
			step.Round.Began.UTC().Format(time.RFC3339)))
	}
	// Skip the entries that the restored state has, except in a later chain, which may reuse their indexes. For a
	// backup without a round, no chain counts as later, because the backup may be newer than a whole chain.
	isLaterChain := reached.Chain != 0 && step.Name.Chain > reached.Chain
	// The control group comes last, so that the shards' changes can be put between its own, in the order of their
	// times.
	for number, g := range slices.Backward(step.Round.Groups) {
		if number == catalog.ControlGroup {
			slices.SortStableFunc(s.byID, func(a, b draft) int { return cmp.Compare(a.At, b.At) })
		}
		for i, e := range step.Round.Entries[number] {
			var err error
			switch index := g.After.Index + 1 + uint64(i); {
			case number < len(s.restore.last) && index <= s.restore.last[number] && !isLaterChain:
			case number == catalog.ControlGroup:
				err = s.readControl(ctx, step.Name, index, e.Data)
			case len(e.Data) > 0:
				s.readShard(step.Name, e.Data)
			}
			if err != nil {
				return err
			}
		}
	}
	s.through = slices.MaxFunc([]time.Time{s.through, step.Round.Ended}, time.Time.Compare)
	return s.noteByIDUntil(policy.MaxTime)
}

// noteByIDUntil keeps the collected cancellations and reschedules up to a time.
func (s *laterSearch) noteByIDUntil(until policy.Time) error {
	for ; len(s.byID) > 0 && s.byID[0].At <= until; s.byID = s.byID[1:] {
		if err := s.noteByID(&s.byID[0], s.restore.message); err != nil {
			return err
		}
	}
	return nil
}

// readShard collects the cancellations and reschedules by ID in an entry of a shard's log.
func (s *laterSearch) readShard(round archive.Name, data []byte) {
	e, err := replication.DecodeEntry(data)
	if err != nil {
		s.noteUnknown(fmt.Sprintf("round %s: %v", round, err))
		return
	}
	for _, raw := range e.Commands {
		if kind := logcodec.KindOf(raw); kind == record.KindCancel || kind == record.KindReschedule {
			s.byID = append(s.byID, draft{At: policy.Time(e.Stamp), ShardCommand: raw})
		}
	}
}

// readControl collects the changes in an entry of the control group's log.
func (s *laterSearch) readControl(ctx context.Context, round archive.Name, index uint64, data []byte) error {
	s.inexact = s.inexact || index != s.applied+1
	s.applied = index
	commands, err := group.ControlCommands(data)
	if err != nil {
		s.inexact = true
		s.noteUnknown(fmt.Sprintf("round %s: %v", round, err))
		return nil
	}
	if len(data) == 0 {
		return nil // the entry is one of Raft's own
	}
	if s.scratch == nil {
		s.scratch = newPagedState(s.restore.store.State(scratchGroup), 0)
		if err := s.scratch.copyFrom(ctx, s.restore.store.State(catalog.ControlGroup)); err != nil {
			return err
		}
		s.former = s.scratch
	}
	decoded, _ := replication.DecodeEntry(data) // ControlCommands has decoded it already
	entry := catalog.Entry{Index: index, Stamp: policy.Time(decoded.Stamp)}
	if err := s.noteByIDUntil(entry.Stamp); err != nil {
		return err
	}
	if len(commands) == 0 {
		s.apply(&entry) // an empty entry moves the clock
	}
	for _, command := range commands {
		before, err := s.replacedBy(command)
		if err != nil {
			return err
		}
		entry.Commands = []catalog.Command{command}
		if result := s.apply(&entry); result.Changed && result.Err == nil {
			if err := s.note(&entry, before, &result); err != nil {
				return err
			}
		}
	}
	return s.scratch.commitIfFull()
}

// apply returns the result of an entry's command. Once the copy of the state lacks an entry, the results can no longer
// be computed, and every command counts as a change.
func (s *laterSearch) apply(e *catalog.Entry) catalog.Result {
	var results []catalog.Result
	if !s.inexact {
		// The operator may be restoring this point because a later entry has stopped the control group.
		err := bug.Catch(func() (err error) {
			results, err = catalog.Apply(s.scratch, e)
			return err
		})
		s.inexact = err != nil
	}
	if s.inexact || len(results) == 0 {
		return catalog.Result{Changed: true}
	}
	if at, err := catalog.Clock(s.scratch); err == nil {
		e.Stamp = at
	}
	return results[0]
}

func (s *laterSearch) noteUnknown(text string) {
	if len(s.Unknown) < maxUnknown {
		s.Unknown = append(s.Unknown, text)
	}
}
