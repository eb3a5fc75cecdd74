package robustness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testwait"
)

// victim picks a running member: any, or, half of the time, the leader of some shard.
func (r *Run) victim(ctx context.Context, random *rand.Rand) *Member {
	if random.IntN(2) == 0 {
		if m := r.Leader(ctx, uint32(random.IntN(int(r.o.Shards)))); m != nil {
			return m
		}
	}
	return r.Pick(random)
}

var errNobody = errors.New("no node can be harmed so")

// several picks n different running members in a random order.
func (r *Run) several(random *rand.Rand, n int) []*Member {
	var out []*Member
	members := r.Members()
	for _, i := range random.Perm(len(members)) {
		if members[i].Running() && len(out) < n {
			out = append(out, members[i])
		}
	}
	return out
}

func idsOf(members []*Member) string {
	var ids []string
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	return strings.Join(ids, ", ")
}

// processFaults are kills, restarts and pauses.
func processFaults() []Fault {
	return []Fault{
		{Name: "kill one", Weight: 8, Hold: span2(0, 4*time.Second), Do: func(ctx context.Context, r *Run, random *rand.Rand) (string, func(context.Context) error, error) {
			m := r.victim(ctx, random)
			if m == nil {
				return "", nil, errNobody
			}
			return m.ID, nil, r.Kill(m)
		}},
		{Name: "kill the majority", Weight: 3, Hold: span2(0, 3*time.Second), Do: func(_ context.Context, r *Run, random *rand.Rand) (string, func(context.Context) error, error) {
			return r.killSeveral(random, len(r.Members())/2+1)
		}},
		{Name: "kill all", Weight: 3, Hold: span2(0, 2*time.Second), Do: func(_ context.Context, r *Run, random *rand.Rand) (string, func(context.Context) error, error) {
			return r.killSeveral(random, len(r.Members()))
		}},
		{Name: "stop all softly", Alone: true, Weight: 1, Hold: span2(0, time.Second), Do: stopAll},
		{Name: "short pause", Weight: 4, Hold: span2(100*time.Millisecond, 500*time.Millisecond), Do: freeze},
		{Name: "long pause", Weight: 5, Hold: span2(3*time.Second, 8*time.Second), Do: freeze},
		{Name: "rolling restart", Weight: 2, Planned: true, Alone: true, Do: func(ctx context.Context, r *Run, _ *rand.Rand) (string, func(context.Context) error, error) {
			return "all, one by one", nil, r.RollingRestart(ctx)
		}},
	}
}

// span2 says how long a fault lasts.
func span2(from, to time.Duration) [2]time.Duration { return [2]time.Duration{from, to} }

func (r *Run) killSeveral(random *rand.Rand, n int) (string, func(context.Context) error, error) {
	members := r.several(random, n)
	for _, m := range members {
		m.MayEnd.Store(true)
		if err := m.Signal(syscall.SIGKILL); err != nil { // all at the same moment, and only then waited for
			return m.ID, nil, err
		}
	}
	for _, m := range members {
		if err := r.Kill(m); err != nil {
			return m.ID, nil, err
		}
	}
	return idsOf(members), nil, nil
}

// stopAll sends SIGTERM to all nodes at once. The last ones have no majority to hand over to, and must still exit.
func stopAll(ctx context.Context, r *Run, random *rand.Rand) (string, func(context.Context) error, error) {
	members := r.several(random, len(r.Members()))
	for _, m := range members {
		m.MayEnd.Store(true)
		if err := m.Signal(syscall.SIGTERM); err != nil {
			return m.ID, nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, m := range members {
		if err := m.AwaitEnd(ctx); err != nil {
			return m.ID, nil, errors.Join(err, r.Kill(m))
		}
	}
	return idsOf(members), nil, nil
}

func freeze(ctx context.Context, r *Run, random *rand.Rand) (string, func(context.Context) error, error) {
	m := r.victim(ctx, random)
	if m == nil {
		return "", nil, errNobody
	}
	m.Faults.Hold()
	thaw := func(ctx context.Context) error { return errors.Join(m.Signal(syscall.SIGCONT), m.Faults.Release(ctx)) }
	return m.ID, thaw, m.Signal(syscall.SIGSTOP)
}

// RollingRestart gracefully restarts each member in turn, and waits each time until every shard takes writes.
func (r *Run) RollingRestart(ctx context.Context) error {
	for _, m := range r.Members() {
		if err := r.Restart(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// Restart stops a node with SIGTERM, starts it again and waits until it has caught up.
func (c *Cluster) Restart(ctx context.Context, m *Member) error {
	stopping, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := c.Terminate(stopping, m); err != nil {
		return fmt.Errorf("%s: %w\n%s", m.ID, err, m.lastWords())
	}
	if err := c.Launch(m); err != nil {
		return err
	}
	if err := m.Ready(ctx); err != nil {
		return fmt.Errorf("%s: %w\n%s", m.ID, err, m.lastWords())
	}
	return c.AwaitCaughtUp(ctx, m)
}

// leadersPositions returns the highest applied index of each shard. It fails unless each shard's leader is among the
// views, because on five nodes a majority of the members may include only a lagging replica of the shard.
func leadersPositions(views []*sealanev1.Cluster, members int) (map[uint32]uint64, error) {
	// Require a majority, because a leader that has lost its followers still claims to lead for a moment.
	if len(views) <= members/2 {
		return nil, fmt.Errorf("only %d of %d members answer", len(views), members)
	}
	positions := map[uint32]uint64{}
	led := map[uint32]bool{}
	for _, v := range views {
		for _, s := range v.GetShards() {
			shard := s.GetNumber()
			positions[shard] = max(positions[shard], positionIndex(s.GetAppliedPosition()))
			if s.GetLeader() == v.GetAnsweredBy() {
				led[shard] = true
			}
		}
	}
	for shard := range positions {
		if !led[shard] {
			return nil, fmt.Errorf("no leader of shard %d answers", shard)
		}
	}
	return positions, nil
}

// AwaitCaughtUp waits until a member reports that it has applied what the leaders of its shards had at first.
func (c *Cluster) AwaitCaughtUp(ctx context.Context, m *Member) error {
	var want map[uint32]uint64
	err := testwait.Poll(ctx, func() (err error) {
		want, err = leadersPositions(c.View(ctx), len(c.Members()))
		return err
	})
	if err != nil {
		return err
	}
	return testwait.Poll(ctx, func() error {
		view, err := m.view(ctx)
		if err != nil {
			return fmt.Errorf("%s does not answer: %w", m.ID, err)
		}
		for _, s := range view.GetShards() {
			if at := positionIndex(s.GetAppliedPosition()); s.GetAppliedPosition() != "" && at < want[s.GetNumber()] {
				return fmt.Errorf("%s is behind: shard %d is at %d, want %d", m.ID, s.GetNumber(), at, want[s.GetNumber()])
			}
		}
		return nil
	})
}
