package scrub

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/replication"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// stepWithin bounds the wait for a shard's leader, and for the replica here to catch up with it.
const stepWithin = time.Minute

// firstMemberPause is short, because a healthy follower is often a moment behind.
const firstMemberPause = 100 * time.Millisecond

// cut says through which index a group's log must be truncated.
type cut struct {
	group   uint32
	through uint64
}

// chooseCuts makes this node's replicas of some groups apply the finished erasures. The cuts of all are chosen at once,
// so that one round of the log archive covers them.
func (s *Scrubber) chooseCuts(ctx context.Context, groups []uint32) (cuts []cut, err error) {
	stored, err := s.store.Groups()
	if err != nil {
		return nil, err
	}
	for _, number := range stored {
		if !slices.Contains(groups, number) {
			continue
		}
		through, err := s.catchUp(ctx, number)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", catalog.GroupName(number), err)
		}
		cuts = append(cuts, cut{group: number, through: through})
	}
	return cuts, nil
}

func (s *Scrubber) cutLog(ctx context.Context, number uint32, through uint64) error {
	g, err := s.groups.Group(number)
	if err != nil {
		return err
	}
	log, err := s.store.RaftLog(number)
	if err != nil {
		return err
	}
	if err := s.awaitMembers(ctx, number, g, through); err != nil {
		return err
	}
	s.groups.WithholdFromArchive(number, through)
	// The truncation below keeps the log's last replication.KeptTail entries. Append empty entries until the erased
	// data is outside that tail.
	for g.Applied() < through+replication.KeptTail {
		if _, err := s.catchUp(ctx, number); err != nil {
			return err
		}
	}
	for {
		if s.outOfTime() {
			log.DropPins(through)
		}
		if err := g.ShrinkLog(ctx, through, true); err != nil {
			return err
		}
		if first, err := log.FirstIndex(); err != nil || first == 0 || first > through {
			return err
		}
		s.report("it keeps the log of %s for a replica that is being filled", catalog.GroupName(number))
		if s.outOfTime() {
			s.store.InterruptExports()
		}
		if err := wait.Pause(ctx, checkEvery); err != nil {
			return err
		}
	}
}

// awaitMembers waits until all members of a group and the log archive have an entry, or the erasure's deadline allows
// no more waiting.
func (s *Scrubber) awaitMembers(ctx context.Context, number uint32, g *replication.Group, index uint64) error {
	pause := firstMemberPause
	for !s.outOfTime() {
		switch {
		case s.groups.Archived(number) < index:
			s.report("it waits until the log of %s is archived", catalog.GroupName(number))
		case !s.allHave(ctx, number, g, index):
			s.report("it waits for another replica of %s to catch up", catalog.GroupName(number))
		default:
			return nil
		}
		if err := wait.Pause(ctx, pause); err != nil {
			return err
		}
		pause = min(2*pause, checkEvery)
	}
	return nil
}

// catchUp appends an empty entry to a group's log, and returns its index once the local replica has applied it.
func (s *Scrubber) catchUp(ctx context.Context, number uint32) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, stepWithin)
	defer cancel()
	ref, err := s.groups.Ref(number)
	if err != nil {
		return 0, err
	}
	g, err := s.groups.Group(number)
	if err != nil {
		return 0, err
	}
	index, err := ref.ReadIndex(ctx)
	if err != nil {
		return 0, cmp.Or(ref.Failure(), fmt.Errorf("no leader answers: %w", err))
	}
	if err := g.WaitApplied(ctx, index); err != nil {
		return 0, fmt.Errorf("the replica here is behind: %w", err)
	}
	return index, nil
}

// allHave reports whether every member of a group reports that its log includes an index.
func (s *Scrubber) allHave(ctx context.Context, number uint32, g *replication.Group, index uint64) bool {
	reports := s.groups.Reports(ctx)
	members, _ := g.Members()
	has := func(r *peerv1.GroupReport) bool { return r.GetGroup() == number && r.GetLastIndex() >= index }
	return !slices.ContainsFunc(members, func(m replication.Member) bool {
		return !slices.ContainsFunc(reports[catalog.NodeOf(m.ID)].GetGroups(), has)
	})
}
