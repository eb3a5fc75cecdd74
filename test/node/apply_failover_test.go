package node

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

// Clients do not repeat an apply that is in doubt, so a program that applies at its start would end during a failover.
func TestApplyOutlastsASilentLeader(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		c.until(t.Context(), "n1", "three voters", replicated(3))
		silent, through := c.status(t.Context(), "n1").GetControlGroup().GetLeader(), ""
		for id := range c.Machines {
			if id != silent {
				t.Network.Hold(id, silent)
				t.Network.Hold(silent, id)
				through = max(through, id)
			}
		}
		defer t.Network.Heal()
		_, err := sealanev1.NewStreamServiceClient(c.conn(through)).ApplyStream(t.Context(),
			&sealanev1.ApplyStreamRequest{Name: "orders", Stream: &sealanev1.Stream{Partitions: 4}})
		t.Must(err)
	})
}
