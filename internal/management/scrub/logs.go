package scrub

import (
	"cmp"
	"context"
	"errors"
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

// waitForMembers is how long even an urgent scrub waits for members that lack the log entries which it must remove.
// Without this wait, a node that is only restarting would have to be sent the state of every shard. That node would
// then scrub again, and cause the same transfer for the next node of a rolling restart.
const waitForMembers = catalog.EraseFilesUrgentlyWithin / 3

// firstMemberPause is short, because a healthy follower is often a moment behind.
const firstMemberPause = 100 * time.Millisecond

// cutLogs makes every shard replica on this node apply the finished erasures, and truncate its Raft log up to them.
func (s *Scrubber) cutLogs(ctx context.Context) error {
	if _, refilling := s.store.Refill(); refilling {
		return errors.New("its damaged files are kept until it is refilled")
	}
	stored, err := s.store.Groups()
	if err != nil {
		return err
	}
	// The control group has no payloads.
	stored = slices.DeleteFunc(stored, func(number uint32) bool { return number == catalog.ControlGroup })
	// Choose the cuts of all shards first. One round of the log archive then covers them all.
	through := make([]uint64, len(stored))
	for i, number := range stored {
		if through[i], err = s.catchUp(ctx, number); err != nil {
			return fmt.Errorf("%s: %w", catalog.GroupName(number), err)
		}
	}
	for i, number := range stored {
		if err := s.cutLog(ctx, number, through[i]); err != nil {
			return fmt.Errorf("%s: %w", catalog.GroupName(number), err)
		}
	}
	s.waitedForMembers = 0
	return nil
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
		if s.mustHurry() {
			log.DropPins(through)
		}
		if err := g.ShrinkLog(ctx, through, true); err != nil {
			return err
		}
		if first, err := log.FirstIndex(); err != nil || first == 0 || first > through {
			return err
		}
		s.report("it keeps the log of %s for a replica that is being filled", catalog.GroupName(number))
		if s.mustHurry() {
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
	for !s.mustHurry() || s.waitedForMembers < waitForMembers {
		began := time.Now()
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
		s.waitedForMembers += time.Since(began)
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
