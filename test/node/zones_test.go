package node

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// inZones reports whether the nodes have these zones, in the order of their IDs.
func inZones(want ...string) func(*sealanev1.Cluster) bool {
	return func(c *sealanev1.Cluster) bool {
		return slices.EqualFunc(c.GetNodes(), want, func(n *sealanev1.Node, zone string) bool { return n.GetZone() == zone })
	}
}

func TestLosingAZoneStopsNoShard(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		zones := map[string]string{"n1": "a", "n2": "a", "n3": "b", "n4": "b", "n5": "c", "n6": "c"}
		c := &trio{t.NewCluster(len(zones)), t}
		for id, m := range c.Machines {
			m.Config.Zone, m.Disk = zones[id], vfs.NewCrashableMem()
		}
		c.StartAll()
		c.until(t.Context(), "n6", "the zones are recorded", inZones("a", "a", "b", "b", "c", "c"))
		testwait.Until(t, "every group has one voter in each zone", func() bool {
			placements, err := catalog.Placements(partsOf(c.Node("n6")).Groups.Control.State)
			t.Must(err)
			return !slices.ContainsFunc(placements, func(p catalog.Placement) bool {
				voters := ""
				for _, r := range p.Replicas {
					if r.State != catalog.ReplicaLearner {
						voters += zones[catalog.NodeOf(r.ID)]
					}
				}
				return voters != "abc"
			})
		})
		t.Pause(5 * time.Second) // Raft's configurations follow the record

		c.Machines["n1"].Kill()
		c.Machines["n2"].Kill()
		testwait.Until(t, "the survivors lead all shards", func() bool { return c.sum("sealane_shard_leading{") == 4 })
		c.apply(t.Context(), "n6", "hook", "http://127.0.0.1:1/")
	})
}

func TestChangedZonesAreRecorded(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Zone = "z-" + cfg.NodeID })
		c.until(t.Context(), "n1", "the zones are recorded", inZones("z-n1", "z-n2", "z-n3"))

		c.Stop("n2")
		c.Machines["n2"].Config.Zone = ""
		c.Start("n2")
		joiner := &c.Add("n4").Config
		joiner.Zone, joiner.Join = "new", c.Machines["n1"].Config.PeerAddr
		c.Start("n4")
		c.until(t.Context(), "n1", "the changes are recorded", inZones("z-n1", "", "z-n3", "new"))
	})
}
