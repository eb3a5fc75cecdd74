package node

import (
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestAddingShardsWaitsForADrainedNode(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startOneShard(t, smallVolume)
		s := c.through("n1")
		s.operate(`"drain_node": {"node_id": "n3"}`)
		growth := s.beginGrowth(3)
		t.Pause(5 * time.Second)
		if o := growth(); !strings.Contains(o.String(), "activate node n3") {
			t.Fatalf("the operation does not wait for the drained node: %v", o)
		}
		s.operate(`"cancel_operation": {"operation_id": "grow"}`)
		s.until("it is cancelled", func() bool { return growth().GetState() == sealanev1.OperationState_CANCELLED })

		s.operate(`"activate_node": {"node_id": "n3"}`)
		s.operate(`"add_shards": {"to": 2}`)
		c.until(t.Context(), "n1", "both shards have three voters", func(now *sealanev1.Cluster) bool {
			return len(now.GetShards()) == 2 && replicated(3)(now)
		})
	})
}
