package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A rolling restart goes on when the status is healthy, so that word must wait for the node that has come back.
func TestNotHealthyWhileAVoterCatchesUp(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		l := c.startBalanced()
		c.Stop("n3")
		pause(15 * time.Second)
		for range 3000 {
			t.Must(l.submit("n1", 0, time.Hour).err)
		}
		c.syncs["n3"].Store(int64(250 * time.Millisecond)) // too little for disk_slow
		defer c.Begin("n3")()

		named := false
		c.within(time.Now(), 2*time.Minute, "healthy", func() error {
			s := c.status("n1")
			if s.GetHealth() != sealanev1.ClusterHealth_HEALTHY {
				named = named || strings.Contains(fmt.Sprint(s.GetFindings()), "the voter on node n3 has not caught up")
				return fmt.Errorf("%v", s.GetFindings())
			}
			for _, r := range s.GetShards()[0].GetReplicas() {
				if r.GetLag() > 100 { // the last batch is stored, but may not be applied yet
					t.Errorf("healthy while %s is %d entries behind", r.GetNodeId(), r.GetLag())
				}
			}
			return nil
		})
		if !named {
			t.Error("no status said that n3 was catching up")
		}
	})
}

// Leaderships move after a node has stopped, and again after it has started.
func TestMovingLeadersAreNoOutage(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCluster(t, 3, false)
		c.startBalanced()
		setSyncs := func(d time.Duration) {
			for _, id := range three {
				c.syncs[id].Store(int64(d))
			}
		}
		watch := func() {
			setSyncs(50 * time.Millisecond) // without this a transfer takes no fake time
			defer setSyncs(0)               // a peer's start is synced under a mutex, which would stop fake time
			for range 200 {
				if s := c.status("n1"); s.GetHealth() == sealanev1.ClusterHealth_UNAVAILABLE {
					t.Fatalf("unavailable: %v", s.GetFindings())
				}
				pause(170 * time.Millisecond)
			}
		}
		c.Stop("n3")
		watch()
		defer c.Begin("n3")()
		pause(500 * time.Millisecond)
		watch()
		t.Must(c.balanced())
	})
}
