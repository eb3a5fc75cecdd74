package backup

import (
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
)

// Later lists what a restore to an earlier point has undone: the changes of the control group that came after the
// point. Repeating them in their order gives the definitions, namespaces and pauses that the cluster had at the end of
// its archive. After a gap, the list may also have requests that the cluster refused.
type Later struct {
	// Changes are oldest first.
	Changes []Change `json:"changes"`
	// Unknown describes the parts of the archive after the point that are missing or cannot be read.
	Unknown []string `json:"unknown,omitempty"`
}

// Change is one of the changes that a restore has undone.
type Change struct {
	// At is when the archive round that contains the change ended.
	At time.Time `json:"at"`
	// Kind is creation, reuse, change, deletion, revocation, pause, resume, erasure, cancellation or purge.
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	// Of says what was changed, and how.
	Of string `json:"of"`
}

// Summary counts the changes by kind. It is empty if there is nothing to report.
func (l *Later) Summary() string {
	counts := map[string]int{}
	for _, c := range l.Changes {
		counts[c.Kind]++
	}
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		text := fmt.Sprintf("%d %s", counts[kind], kind)
		if counts[kind] > 1 {
			text += "s"
		}
		parts = append(parts, text)
	}
	if len(l.Unknown) > 0 {
		parts = append(parts, "whatever is in a gap of the archive")
	}
	return strings.Join(parts, ", ")
}

// laterSearch collects a Later. It applies the later entries to a copy of the control group's state, because only that
// tells a change from a request that was refused or repeated.
type laterSearch struct {
	changeList
	state    *scratchState
	restored uint64 // the index of the control group's state at the restored point
	applied  uint64 // the index of the last entry that was read
	progress Reporter
}

// findLater reads the control group's entries after the point, in the cluster's own archive and in those of the
// clusters that were restored from it. Call it before the control group's state is changed.
func (r *restoring) findLater(ctx context.Context, backups folder) error {
	s := &laterSearch{
		state:    newScratchState(r.store.State(catalog.ControlGroup)),
		restored: r.last[catalog.ControlGroup],
		applied:  r.last[catalog.ControlGroup],
		progress: r.Progress,
	}
	defer s.state.close()
	if err := s.begin(s.state, r.began); err != nil {
		return err
	}
	reached := r.m.round()
	if r.point.round != nil {
		reached = r.point.round.Name()
	}
	if err := s.readArchive(ctx, archive.In(backups, r.m.Incarnation), r.point.stored, reached); err != nil {
		return err
	}
	for _, cluster := range r.point.descendants {
		s.noteUnknown(fmt.Sprintf("cluster %s was restored from this one; its changes are listed only as far as its "+
			"log archive has them, which begins at its resume", cluster))
		rounds := archive.In(backups, cluster)
		chains, err := chainsOf(ctx, rounds, nil)
		if err != nil {
			return err
		}
		if err := s.readArchive(ctx, rounds, chains, archive.Name{}); err != nil {
			return err
		}
	}
	if s.Summary() != "" {
		r.out.Later = &s.Later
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
		for step := range rounds.Walk(ctx, first, c.Last, archive.Front) {
			s.progress.Report(Progress{File: "later changes in round " + step.Name.String()})
			if err := s.read(step, step.Name == first, reached); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxUnknown bounds Later.Unknown.
const maxUnknown = 20

// read collects the changes in one round. isFirst means that no earlier round of its chain was read.
func (s *laterSearch) read(step archive.Step, isFirst bool, reached archive.Name) error {
	if errors.Is(step.Err, ErrDamaged) || errors.Is(step.Err, ErrVersion) {
		s.noteUnknown(step.Err.Error())
		return nil
	}
	if step.Err != nil {
		return step.Err
	}
	control := step.Round.Groups[catalog.ControlGroup]
	if isFirst && control.After.Index > s.applied {
		s.noteUnknown(fmt.Sprintf("the archive has nothing from %s to %s", s.at.UTC().Format(time.RFC3339),
			step.Round.Began.UTC().Format(time.RFC3339)))
	}
	// Skip the entries that the restored state has, except in a later chain, which may reuse their indexes. For a
	// backup without a round, no chain counts as later, because the backup may be newer than a whole chain.
	isLaterChain := reached.Chain != 0 && step.Name.Chain > reached.Chain
	for i, e := range step.Round.Entries[catalog.ControlGroup] {
		index := control.After.Index + 1 + uint64(i)
		if index <= s.restored && !isLaterChain {
			continue
		}
		s.inexact = s.inexact || index != s.applied+1
		s.applied = index
		s.at = step.Round.Ended
		if err := s.readEntry(step.Name, e.Data); err != nil {
			return err
		}
	}
	if step.Round.Ended.After(s.at) {
		s.at = step.Round.Ended
	}
	return nil
}

// readEntry collects the changes in the entry at the index s.applied.
func (s *laterSearch) readEntry(round archive.Name, data []byte) error {
	commands, err := group.ControlCommands(data)
	if err != nil {
		s.inexact = true
		s.noteUnknown(fmt.Sprintf("round %s: %v", round, err))
		return nil
	}
	if len(data) == 0 {
		return nil // the entry is one of Raft's own
	}
	decoded, _ := replication.DecodeEntry(data) // ControlCommands has decoded it already
	entry := catalog.Entry{Index: s.applied, Stamp: policy.Time(decoded.Stamp)}
	if len(commands) == 0 {
		s.apply(&entry) // an empty entry moves the clock
	}
	for _, command := range commands {
		before, err := s.definitionBefore(command)
		if err != nil {
			return err
		}
		entry.Commands = []catalog.Command{command}
		if result := s.apply(&entry); result.Changed && result.Err == nil {
			s.note(command, before, &result)
		}
	}
	return s.state.compact()
}

// apply returns the result of an entry's command. Once the copy of the state lacks an entry, the results can no longer
// be computed, and every command counts as a change.
func (s *laterSearch) apply(e *catalog.Entry) catalog.Result {
	var results []catalog.Result
	if !s.inexact {
		// The operator may be restoring this point because a later entry has stopped the control group.
		err := bug.Catch(func() (err error) {
			results, err = catalog.Apply(s.state, e)
			return err
		})
		s.inexact = err != nil
	}
	if s.inexact || len(results) == 0 {
		return catalog.Result{Changed: true}
	}
	return results[0]
}

func (s *laterSearch) noteUnknown(text string) {
	if len(s.Unknown) < maxUnknown {
		s.Unknown = append(s.Unknown, text)
	}
}
