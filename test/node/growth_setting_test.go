package node

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestNodeThatMissedTheGrowthStartsWithTheNewShards(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 4, testnode.Persistent, func(cfg *server.Config) { cfg.Shards = 1 })
		c.Stop("n4")
		c.Machines["n4"].Config.Shards = 2
		c.through().operate(`"add_shards": {"to": 2}`)
		c.Start("n4")
		c.until(t.Context(), "n4", "it knows both shards", func(now *sealanev1.Cluster) bool {
			return len(now.GetShards()) == 2
		})
		c.wantIgnored("n4", "")

		c.Stop("n4")
		c.Machines["n4"].Config.Shards = 128
		c.Start("n4")
		c.wantIgnored("n4", "shards is ignored: the cluster has 2")
	})
}

func TestShardsSettingOfASingleNode(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		m := t.NewMachine("n1", testnode.Persistent)
		m.Disk = vfs.NewCrashableMem()
		refused := func(shards uint32, want error) {
			t.Helper()
			m.Config.Shards = shards
			if _, err := m.Open(t.Context()); !errors.Is(err, want) {
				t.Fatalf("shards %d: got %v, want %v", shards, err, want)
			}
		}
		refused(config.MaxShards+1, apierr.ErrConfig)
		m.Config.Shards = 2
		m.Start()
		m.Stop()
		refused(1, apierr.ErrShardCount)
		refused(3, apierr.ErrShardCount)

		// After a power cut, the growth may be only in the log.
		m.Config.Shards = 2
		newStreamer(t, m.Start()).operate(`"add_shards": {"to": 3}`)
		synced := m.Disk.CrashClone(vfs.CrashCloneCfg{})
		m.Stop()
		m.Disk = synced
		m.Config.Shards = 3
		m.Start()
	})
}
