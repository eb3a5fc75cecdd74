package node

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// catchUpCluster changes one destination through some nodes and reads it through others. It changes an existing
// destination, because a node confirms the absence of a name with a barrier.
type catchUpCluster struct {
	*trio
	conns     map[string]*grpc.ClientConn
	leader    string // of the control group, at the start
	followers []string
	version   uint64 // the newest that was acknowledged
}

func startCatchUpCluster(t *testnode.T, size int) *catchUpCluster {
	c := &catchUpCluster{trio: startCluster(t, size), conns: map[string]*grpc.ClientConn{}}
	c.until(t.Context(), "n1", "three voters", replicated(3))
	c.change("n1")
	t.Pause(10 * time.Second) // a new cluster writes entries of its own
	for _, id := range slices.Sorted(maps.Keys(c.Machines)) {
		c.conns[id] = c.conn(id)
		if c.control(id).Ref.Leads() {
			c.leader = id
		} else {
			c.followers = append(c.followers, id)
		}
	}
	return c
}

func (c *catchUpCluster) control(id string) *group.Control { return partsOf(c.Node(id)).Groups.Control }

func (c *catchUpCluster) change(through string) {
	c.version++
	c.apply(c.t.Context(), through, "out", fmt.Sprint("http://127.0.0.1:1/", c.version))
}

func (c *catchUpCluster) expectNewest(through string) {
	c.t.Helper()
	destinations := sealanev1.NewDestinationServiceClient(c.conns[through])
	out, err := destinations.GetDestination(c.t.Context(), &sealanev1.GetDestinationRequest{Name: "out"})
	c.t.Must(err)
	if got := uint64(out.GetDestination().GetVersion()); got != c.version {
		c.t.Errorf("%s shows version %d, want %d", through, got, c.version)
	}
}

// entriesOf counts the control group's log entries during a call.
func (c *catchUpCluster) entriesOf(call func()) uint64 {
	log := c.control(c.leader).Group
	before := log.Status().LastIndex
	call()
	return log.Status().LastIndex - before
}

func TestCatchUpWritesNoEntry(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCatchUpCluster(t, 3)
		far := c.followers[1]
		t.Network.Slow(c.leader, far, 20*time.Millisecond, 0)
		for range 5 {
			c.change(c.leader)
			if entries := c.entriesOf(func() { c.expectNewest(far) }); entries != 0 {
				t.Errorf("reading a definition cost %d entries", entries)
			}
		}
		entries := c.entriesOf(func() {
			request := &sealanev1.ListLanesRequest{Destination: "out", Consistency: sealanev1.Consistency_linearizable}
			_, err := sealanev1.NewQueryServiceClient(c.conns[far]).ListLanes(t.Context(), request)
			t.Must(err)
		})
		if entries == 0 {
			t.Error("a linearizable read had no barrier")
		}
	})
}

// A follower that is told of a commit too late must still wait for it.
func TestCatchUpFallsBackToABarrier(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCatchUpCluster(t, 3)
		far := c.followers[1]
		t.Network.Slow(c.leader, far, 200*time.Millisecond, 0)
		for range 5 {
			c.change(c.leader)
			c.expectNewest(far)
		}
	})
}

func TestCatchUpWithANewLeader(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCatchUpCluster(t, 3)
		for from := range c.Machines {
			for to := range c.Machines {
				t.Network.Slow(from, to, 20*time.Millisecond, 0)
			}
		}
		// The leader is cut off before its followers learn that the entry is committed.
		acknowledged, err := c.control(c.leader).Ref.ReadIndex(t.Context())
		t.Must(err)
		for _, id := range c.followers {
			t.Network.Hold(c.leader, id)
			t.Network.Hold(id, c.leader)
		}
		defer t.Network.Heal()
		// A follower that has a hint asks the winner of the election before the winner has committed an entry.
		winner, other := c.followers[0], c.followers[1]
		for began := time.Now(); c.control(winner).Group.LeaderNode() != winner; {
			if time.Since(began) > patience {
				t.Fatal("no leader was elected")
			}
			winner, other = other, winner
			t.Pause(time.Millisecond)
		}
		c.control(other).Ref.NoteLeader(winner)
		testwait.Until(t, "the new leader gives an index", func() bool {
			index, err := c.control(other).Ref.TryCommitIndex(t.Context())
			if err == nil && index < acknowledged {
				t.Errorf("the index %d lacks the acknowledged entry %d", index, acknowledged)
			}
			return err == nil
		})
		c.change(winner)
		c.expectNewest(other)
	})
}

// The fourth node has no vote, and is cut off together with the leader.
func TestCatchUpWithADeposedLeader(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCatchUpCluster(t, 4)
		at := slices.IndexFunc(c.followers, func(id string) bool { return !c.control(id).Group.Status().Voter })
		learner := c.followers[at]
		majority := slices.Delete(c.followers, at, at+1)
		for _, a := range []string{c.leader, learner} {
			for _, b := range majority {
				t.Network.Hold(a, b)
				t.Network.Hold(b, a)
			}
		}
		defer t.Network.Heal()
		c.expectNewest(learner)
		if c.control(learner).Refresh(t.Context()) == nil {
			t.Error("a leader without a majority confirmed a barrier")
		}
		c.control(learner).Ref.NoteLeader(c.leader)
		if index, err := c.control(learner).Ref.TryCommitIndex(t.Context()); err == nil {
			t.Errorf("the deposed leader gave the index %d", index)
		}
		c.expectNewest(learner) // from its own replica

		t.Network.Heal()
		for id := range c.Machines {
			testwait.NoError(t, "a barrier", func() error { return c.control(id).Refresh(t.Context()) })
		}
		c.change(majority[0])
		c.expectNewest(learner)
		c.expectNewest(c.leader)
	})
}
