package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
)

// TestGrowthSimulation adds shards and changes the number of replicas among the events of TestSimulation.
func TestGrowthSimulation(t *testing.T) {
	for _, seed := range simulationSeeds(t) {
		t.Run(fmt.Sprintf("seed-%d", seed), func(t *testing.T) {
			t.Parallel()
			c := zonedWorld(t, uint64(seed), 1+seed%7, uint32(1+seed%3), 3)
			c.zones = []string{"", "abc"}[seed%2]
			for _, n := range c.nodes {
				c.relabel(n, c.anyZone())
			}
			for range 50 {
				switch c.rand.IntN(12) {
				case 0:
					c.operate(controlops.AddShards, catalog.OperationParams{Count: uint32(len(c.raft) + c.rand.IntN(2))})
				case 1:
					c.operate(controlops.SetReplicas, catalog.OperationParams{Count: uint32(3 + 2*c.rand.IntN(2))})
				default:
					c.event()
				}
				for range 1 + c.rand.IntN(6) {
					c.tick()
					c.round()
				}
			}
			c.reviveAll()
			c.settle()
			c.provideNodes()
			c.good()
			if cluster := c.view().Cluster; cluster.Unopened > 0 {
				c.fatalf("%d shards stay closed", cluster.Unopened)
			}
		})
	}
}

func TestManyShardsAreAddedOnAllNodes(t *testing.T) {
	c := zonedWorld(t, 1, 7, 2, 5)
	c.label("aabbccc")
	c.settle()
	c.order(controlops.AddShards, 40)
	c.settle()
	c.good()
	if cluster := c.view().Cluster; cluster.OpenShards() != 40 || cluster.FoundingShards() != 2 {
		t.Errorf("the cluster is %+v", cluster)
	}
}

func TestNoShardIsFoundedWithTooFewVoters(t *testing.T) {
	c := zonedWorld(t, 1, 3, 1, 3)
	c.settle()
	c.kill(c.nodes[2])
	c.order(controlops.AddShards, 2)
	c.settle()
	if v := c.view(); v.Cluster.Shards != 1 || !strings.Contains(v.Operations[0].Targets[0].Detail, "n3 does not answer") {
		t.Fatalf("with a node down: %+v, %+v", v.Cluster, v.Operations)
	}
	c.reviveAll()
	c.settle()
	c.good()
}

func (c *chaos) order(kind catalog.OperationKind, count uint32) {
	p := catalog.OperationParams{Count: count}
	err := c.propose(&catalog.RegisterOperation{ID: kind.String(), Hash: catalog.OperationHash(kind, p, ""), Kind: kind, Params: p})
	must(c.t, err)
}
