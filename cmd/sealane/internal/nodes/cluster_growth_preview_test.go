package nodes

import (
	"slices"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestEstimateGrowth(t *testing.T) {
	for name, c := range map[string]struct{ active, replicas, factor, want int }{
		"a single node":         {active: 1, replicas: 1, factor: 3, want: 70},
		"a drained third node":  {active: 2, replicas: 3, factor: 3, want: 70},
		"seven nodes":           {active: 7, replicas: 3, factor: 3, want: 30},
		"a replica on the move": {active: 7, replicas: 4, factor: 3, want: 30},
		"five replicas":         {active: 6, replicas: 5, factor: 5, want: 59},
	} {
		active := slices.Repeat([]*sealanev1.Node{{State: sealanev1.NodeState_ACTIVE}}, c.active)
		cluster := &sealanev1.Cluster{
			Nodes:             append(active, &sealanev1.Node{State: sealanev1.NodeState_REMOVED}),
			Shards:            []*sealanev1.Shard{{Replicas: make([]*sealanev1.Replica, c.replicas)}},
			ReplicationFactor: uint32(c.factor),
		}
		if got := estimateGrowth(cluster, 71).AddedReplicas; got != c.want {
			t.Errorf("%s: 70 shards add %d replicas to a node, want %d", name, got, c.want)
		}
	}
}
