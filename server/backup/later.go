package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/server/internal/base/archive"
	"github.com/sealane/sealane/server/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/server/internal/replica/group"
)

// Later lists what a restore to an earlier point has undone: the changes in the log archive that came after the point,
// and that keep data from being stored, read or sent. It lists what was requested, which the cluster may have refused.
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
	// Kind is erasure, revocation, deletion, reuse, change, pause, cancellation or purge.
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

// laterSearch collects a Later.
type laterSearch struct {
	Later
	control  catalog.Reader // the control group's state at the restored point
	applied  uint64         // the index of that state
	progress func(Progress)
	at       time.Time // of the round that is being read
	listed   map[Change]bool
}

// findLater reads the control group's entries after the point, in the cluster's own archive and in those of the
// clusters that were restored from it. Call it before the control group's state is changed.
func (r *restoring) findLater(ctx context.Context, backups folder) error {
	s := &laterSearch{
		control:  r.controlState(),
		applied:  r.last[catalog.ControlGroup],
		progress: r.Progress,
		at:       r.began,
		listed:   map[Change]bool{},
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
			if s.progress != nil {
				s.progress(Progress{File: "later changes in round " + step.Name.String()})
			}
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
		if control.After.Index+1+uint64(i) <= s.applied && !isLaterChain {
			continue
		}
		s.at = step.Round.Ended
		commands, err := group.ControlCommands(e.Data)
		if err != nil {
			s.noteUnknown(fmt.Sprintf("round %s: %v", step.Name, err))
		}
		for _, command := range commands {
			if err := s.note(command); err != nil {
				return err
			}
		}
	}
	if step.Round.Ended.After(s.at) {
		s.at = step.Round.Ended
	}
	return nil
}

func (s *laterSearch) noteUnknown(text string) {
	if len(s.Unknown) < maxUnknown {
		s.Unknown = append(s.Unknown, text)
	}
}

func (s *laterSearch) add(kind, namespace, format string, args ...any) {
	c := Change{Kind: kind, Namespace: namespace, Of: fmt.Sprintf(format, args...)}
	if !s.listed[c] {
		s.listed[c] = true
		c.At = s.at
		s.Changes = append(s.Changes, c)
	}
}

func (s *laterSearch) note(command catalog.Command) error {
	switch c := command.(type) {
	case *catalog.RevokeAPIKey:
		s.add("revocation", "", "API key %s", c.ID)
	case *catalog.RevokeFileKey:
		s.add("revocation", "", "API key %s", c.ID)
	case *catalog.RevokeNamespace:
		s.add("revocation", c.Name, wholeNamespace)
	case *catalog.UpdateNamespace:
		s.add("change", c.Name, wholeNamespace)
	case *catalog.CreateNamespace:
		if s.listed[Change{Kind: "deletion", Namespace: c.Name, Of: wholeNamespace}] {
			s.add("reuse", c.Name, "the name of the namespace")
		}
	case *catalog.SetPlatform:
		s.add("change", "", "the platform")
	case *catalog.DeleteDestination:
		s.add("deletion", c.Namespace, "%s", definitionName(c.Name))
	case *catalog.ApplyDestination:
		return s.noteDefinition(c)
	case *catalog.RegisterOperation:
		if c.Work != nil && !c.Work.DryRun {
			s.noteOperation(c.ID, c.Work)
		}
		s.notePause(c)
	}
	return nil
}

const wholeNamespace = "the namespace"

func definitionName(key string) string {
	switch {
	case stream.IsStream(key):
		return "stream " + stream.Name(key)
	case stream.IsSubscription(key):
		return "subscription " + stream.Name(key)
	}
	return "destination " + key
}

func (s *laterSearch) noteOperation(id string, w *controlops.Work) {
	id = strings.TrimPrefix(id, w.Namespace+"/")
	name := definitionName(w.Destination)
	if w.RemovesDestination() {
		s.add("deletion", w.Namespace, "%s", name)
		return
	}
	switch w.Kind {
	case controlops.Erase:
		s.add("erasure", w.Namespace, "entry %d-%d of %s", w.Slot, w.Offset, name)
	case controlops.DeleteNamespace:
		s.add("deletion", w.Destination, wholeNamespace)
	case controlops.CloseLane:
		s.add("deletion", w.Namespace, "the lanes of %s", name)
	case controlops.PauseLane:
		s.add("pause", w.Namespace, "%s", name)
	case controlops.CancelMessages:
		s.add("cancellation", w.Namespace, "messages of %s, by operation %s", name, id)
	case controlops.Purge:
		s.add("purge", w.Namespace, "dead letters, by operation %s", id)
	}
}

func (s *laterSearch) notePause(c *catalog.RegisterOperation) {
	switch c.Kind {
	case catalog.PauseCluster:
		s.add("pause", "", "the cluster")
	case catalog.PauseNamespace:
		s.add("pause", c.Params.Namespace, wholeNamespace)
	case catalog.SuspendNamespace:
		s.add("deletion", c.Params.Namespace, wholeNamespace)
	case catalog.RestoreNamespace:
		s.add("change", c.Params.Namespace, "the namespace was restored after its deletion")
	}
}

// noteDefinition lists a change to a definition that the restored cluster has. It ignores definitions created later.
func (s *laterSearch) noteDefinition(c *catalog.ApplyDestination) error {
	restored, ok, err := catalog.Newest(s.control, c.Namespace, c.Spec.Name)
	if err != nil || !ok || restored.Deleted {
		return err
	}
	name := definitionName(c.Spec.Name)
	if s.listed[Change{Kind: "deletion", Namespace: c.Namespace, Of: name}] {
		s.add("reuse", c.Namespace, "the name of %s", name)
	} else if parts := changedParts(restored.Spec, c.Spec); len(parts) > 0 {
		s.add("change", c.Namespace, "%s: %s", name, strings.Join(parts, ", "))
	}
	return nil
}

// changedParts says how two versions of a definition differ, without showing a URL or a secret.
func changedParts(before, after catalog.Destination) (parts []string) {
	if after.SwitchedOff && !before.SwitchedOff {
		parts = append(parts, "switched off")
	}
	if before.SwitchedOff && !after.SwitchedOff {
		parts = append(parts, "switched on")
	}
	oldTarget, errOld := kinds.TargetOf(&before)
	newTarget, errNew := kinds.TargetOf(&after)
	if errOld == nil && errNew == nil && !stream.IsKey(after.Name) {
		if oldTarget.LaneKey() != newTarget.LaneKey() {
			parts = append(parts, "new URL or address")
		}
		if !reflect.DeepEqual(oldTarget.Secrets(), newTarget.Secrets()) {
			parts = append(parts, "new secret")
		}
	}
	oldText, _ := json.Marshal(before)
	newText, _ := json.Marshal(after)
	if len(parts) == 0 && !bytes.Equal(oldText, newText) {
		parts = append(parts, "other settings")
	}
	return parts
}
