package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// Replayed describes the rounds of the log archive that a restore has applied to its backup.
type Replayed struct {
	// Round is the last of them.
	Round   string `json:"round"`
	Rounds  uint64 `json:"rounds"`
	Entries uint64 `json:"entries"`
	// PartialShards had no leader in the last round, and may lack writes that were acknowledged before it.
	PartialShards []uint32 `json:"partial_shards,omitempty"`
	// Compared counts the digests of the live cluster that the replay has met with RestoreOptions.CompareDigests.
	// Differing describes those that the replayed state did not have.
	Compared  uint64   `json:"digests_compared"`
	Differing []string `json:"digests_differing,omitempty"`
}

// replayBatchBytes is the size from which a batch of replayed entries is committed. Every group that is being replayed
// holds one.
const replayBatchBytes = 1 << 20

// maxReplaying bounds the groups that are replayed side by side, and so their memory.
const maxReplaying = 8

// groupReplay applies one group's entries.
type groupReplay struct {
	number  uint32
	state   *storage.State
	apply   func(*storage.Batch, replication.Entry) ([]any, error)
	applied uint64
	// settled is archive.Group.Settled of the last round. changed has the definitions that were installed after it.
	settled uint64
	changed map[catalog.Name]bool
	digests map[uint64]string // at each digest mark, by index; nil unless digests are compared
}

// replay applies the rounds that follow the backup, up to the point. All states must be in the store.
func (r *restoring) replay(ctx context.Context, rounds *archive.Archive) error {
	end, first := r.point.round, r.m.round().Next()
	r.out.Replayed = &Replayed{Round: r.point.Round, PartialShards: end.PartialShards()}
	for _, s := range r.m.States {
		r.addGroup(ctx, s.Index)
	}
	var lastGood *archive.Round
	var at Progress
	for step := range rounds.Walk(ctx, first, end.Name(), archive.Whole) {
		err := step.Err
		if err == nil {
			err = r.applyRound(ctx, rounds, step.Round)
		}
		if _, isEntry := errors.AsType[*bug.Entry](err); isEntry || errors.Is(err, ErrDamaged) {
			return stoppedAt(err, lastGood, r.folder.Path(""))
		}
		if err != nil {
			return err
		}
		if step.Round.IsPoint() && r.m.isBaseOf(step.Round) {
			lastGood = &archive.Round{Header: step.Round.Header}
		}
		r.out.Replayed.Rounds++
		at.File = fmt.Sprintf("round %d of %d, at %s", r.out.Replayed.Rounds, end.Sequence-first.Sequence+1,
			step.Round.Began.UTC().Format(time.RFC3339))
		at.Done += step.Round.Bytes
		r.Progress.Report(at)
	}
	// A round reads the control group last, so it may list new shards that the round lacks. They start empty.
	cluster, _, err := catalog.GetCluster(r.controlState())
	if err != nil {
		return err
	}
	if err := r.seedShards(ctx, int(cluster.Shards)+1); err != nil {
		return err
	}
	r.last = nil
	for _, g := range r.replays {
		r.last = append(r.last, g.applied)
	}
	r.began = end.Began
	r.salvaged = len(r.out.Replayed.PartialShards) > 0
	return nil
}

// addGroup prepares the replay of the next group, whose state is at an index.
func (r *restoring) addGroup(ctx context.Context, applied uint64) {
	number := uint32(len(r.replays))
	g := &groupReplay{
		number:  number,
		state:   r.store.State(number),
		apply:   group.OfflineApply(ctx, number, r.m.incarnation()),
		applied: applied,
		changed: map[catalog.Name]bool{},
	}
	if groups := r.point.round.Groups; int(number) < len(groups) {
		g.settled = groups[number].Settled
	}
	if r.CompareDigests {
		g.digests = map[uint64]string{}
	}
	r.replays = append(r.replays, g)
}

// seedShards writes the first states of the shards that were added, until there is the given number of groups.
func (r *restoring) seedShards(ctx context.Context, groups int) error {
	for len(r.replays) < groups {
		number := uint32(len(r.replays))
		cluster, _, err := catalog.GetCluster(r.controlState())
		if err != nil {
			return err
		}
		placement, _, err := catalog.GetPlacement(r.controlState(), number)
		if err != nil {
			return err
		}
		if placement.Seed == nil {
			return fmt.Errorf("%w: the control group has not founded %s", ErrDamaged, catalog.GroupName(number))
		}
		err = r.apply(number, placement.Seed.Index, func(b *storage.Batch) error {
			return group.WriteFirstState(b, uint16(number-1), &cluster, placement.Seed)
		})
		if err != nil {
			return err
		}
		r.addGroup(ctx, placement.Seed.Index)
	}
	return nil
}

// applyRound applies the control group's entries of a round, and then those of the shards side by side.
func (r *restoring) applyRound(ctx context.Context, rounds *archive.Archive, round *archive.Round) (err error) {
	if err := r.m.checkContinuedBy(round); err != nil {
		return rounds.Damaged(round.Name(), err)
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s: %w", rounds.Path(round.Name()), err)
		}
	}()
	if err := r.replays[catalog.ControlGroup].applyRound(ctx, round); err != nil {
		return err
	}
	if err := r.seedShards(ctx, len(round.Groups)); err != nil {
		return err
	}
	applying, ctx := errgroup.WithContext(ctx)
	applying.SetLimit(min(runtime.GOMAXPROCS(0), maxReplaying))
	for _, g := range r.replays[1:len(round.Groups)] {
		if round.Groups[g.number].Last.Index > g.applied {
			applying.Go(func() error { return g.applyRound(ctx, round) })
		}
	}
	if err := applying.Wait(); err != nil {
		return err
	}
	r.countRound(round)
	return nil
}

// countRound counts a round that is applied, and compares its digests.
func (r *restoring) countRound(round *archive.Round) {
	out := r.out.Replayed
	for number, g := range round.Groups {
		out.Entries += g.Last.Index - g.After.Index
		own := r.replays[number].digests[g.Compared]
		if g.Digest == "" || own == "" {
			continue
		}
		out.Compared++
		if own != g.Digest {
			out.Differing = append(out.Differing, fmt.Sprintf("the replay of %s has digest %s at index %d, "+
				"where the cluster had %s", catalog.GroupName(uint32(number)), own, g.Compared, g.Digest))
		}
	}
}

// checkContinuedBy returns an error if a round of the backup's chain leaves a gap after the backup or contradicts it.
func (m *Manifest) checkContinuedBy(r *archive.Round) error {
	for number, g := range r.Groups[:min(len(r.Groups), len(m.States))] {
		s := m.States[number]
		var term uint64
		switch {
		case g.After.Index > s.Index && r.Name() == m.round().Next():
			return fmt.Errorf("it begins %s after index %d, and backup %s ends at %d", catalog.GroupName(s.Group),
				g.After.Index, m.ID, s.Index)
		case g.After.Index == s.Index:
			term = g.After.Term
		case g.After.Index < s.Index && s.Index <= g.Last.Index:
			term = r.Entries[number][s.Index-g.After.Index-1].Term
		}
		if term != 0 && s.Term != 0 && term != s.Term {
			return fmt.Errorf("it has term %d at index %d of %s, and backup %s has %d", term, s.Index,
				catalog.GroupName(s.Group), m.ID, s.Term)
		}
	}
	return nil
}

// applyRound applies those of the group's entries in a round that the state lacks.
func (g *groupReplay) applyRound(ctx context.Context, round *archive.Round) error {
	after := round.Groups[g.number].After.Index
	if after > g.applied {
		return fmt.Errorf("%w: it continues %s after index %d, which is at %d", ErrDamaged,
			catalog.GroupName(g.number), after, g.applied)
	}
	entries := round.Entries[g.number]
	for g.applied-after < uint64(len(entries)) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := g.applyBatch(ctx, entries[g.applied-after:]); err != nil {
			return fmt.Errorf("%s: %w", catalog.GroupName(g.number), err)
		}
	}
	return nil
}

// applyBatch applies the first of the entries, and as many more as one batch holds.
func (g *groupReplay) applyBatch(ctx context.Context, entries []archive.Entry) error {
	b := g.state.NewBatch()
	defer b.Close()
	for _, stored := range entries {
		e, err := replication.ApplyArchived(b, g.applied+1, stored.Term, stored.Data, g.apply)
		if err != nil {
			return err
		}
		g.applied++
		if g.applied > g.settled && g.number != catalog.ControlGroup {
			g.noteInstalls(&e)
		}
		if e.Digest != 0 && g.digests != nil {
			if err := b.Commit(); err != nil {
				return err
			}
			return g.takeDigest(ctx)
		}
		if b.Bytes() >= replayBatchBytes {
			break
		}
	}
	return b.Commit()
}

func (g *groupReplay) noteInstalls(e *replication.Entry) {
	for _, raw := range e.Commands {
		if logcodec.KindOf(raw) != record.KindInstallDestination {
			continue
		}
		cmd, _ := logcodec.Decode(raw) // it has just been applied
		if c, ok := cmd.(*command.InstallDestination); ok {
			g.changed[catalog.Name{Namespace: c.Destination.Namespace, Name: c.Destination.Name}] = true
		}
	}
}

func (g *groupReplay) takeDigest(ctx context.Context) error {
	d := storage.NewDigester()
	err := g.state.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
		d.Add(k, v)
		return true, ctx.Err()
	})
	sum := d.Sum()
	g.digests[g.applied] = hex.EncodeToString(sum[:])
	return err
}

// registeredEarlier is the error for a restored state that already has the operation which the restore should precede.
// A repeated request is logged again, and the search finds the newest copy. index is that of the first copy.
type registeredEarlier struct{ index uint64 }

func (e registeredEarlier) Error() string {
	return fmt.Sprintf("the operation was registered before the point, at index %d", e.index)
}

func (r *restoring) checkLacksOperation() error {
	if r.point.Operation == "" {
		return nil
	}
	o, ok, err := catalog.GetOperation(r.controlState(), r.point.Operation)
	if err != nil || !ok {
		return err
	}
	return registeredEarlier{o.RegisteredIndex}
}
