package node

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testnode"
)

// afterPowerLoss writes what a node has synced to a directory, once the node has caught up with its leaders.
func (c *trio) afterPowerLoss(t *testnode.T, id string) string {
	s := newStreamer(t, c.Node(id))
	rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?consistency=linearizable&wait=60s", "")
	s.until("the control group", func() bool { return partsOf(c.Node(id)).Groups.Control.Refresh(t.Context()) == nil })
	dir := t.TempDir()
	if _, err := vfs.Clone(c.Machines[id].Disk.CrashClone(vfs.CrashCloneCfg{}), vfs.Default, "memory", dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func contentsOf(t *testnode.T, dir string) map[string]string { return testfile.ReadAll(t, dir, "LOCK") }

// salvageAndRestore starts a new cluster from the survivors, and resumes it.
func (c *trio) salvageAndRestore(t *testnode.T, o backup.SalvageOptions) (*backup.Salvaged, *streamer, string) {
	dir := t.TempDir()
	out, err := backup.Salvage(t.Context(), dir, o)
	t.Must(err)
	if _, problems, err := backup.Verify(t.Context(), dir, backup.VerifyOptions{}); err != nil {
		t.Fatal(problems, err)
	}
	m, _ := t.Restore(dir, "new")
	s := newStreamer(t, m.Start())
	s.operate(`"resume_cluster":{}`)
	return out, s, m.Config.DataDir
}

func destroyGroup(t *testnode.T, dir string, group uint32) {
	store, err := storage.Open(storage.Options{Dir: dir, Logger: t.Logger("destroy"), OnFatal: func(error) {}})
	if err == nil {
		err = errors.Join(store.DestroyGroup(group), store.Close())
	}
	t.Must(err)
}

func TestBackupFromSurvivors(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		receiver := testreceiver.Start(t, nil)
		keys, err := secret.EnsureKeyFile(t.TempDir())
		t.Must(err)
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.ClusterKey = keys })
		for id := range c.Machines {
			c.Stop(id)
			disk := vfs.NewCrashableMem()
			if _, err := vfs.Clone(c.Machines[id].Disk, disk, "/", "/", vfs.CloneSync); err != nil {
				t.Fatal(err)
			}
			c.Machines[id].Disk = disk
			c.Start(id)
		}
		s := newStreamer(t, slices.Collect(maps.Values(c.Nodes()))...)
		definition := `{"http":{"url":"` + receiver.URL + `"},"lane":{"spread":4}}`
		s.put("destinations/d", definition)
		s.operate(`"pause_lane":{"destination":"d"}`)
		submit := func(s *streamer, from, to int) {
			for i := from; i < to; i++ {
				rest(s, &sealanev1.SubmitResponse{}, "POST destinations/d/messages", fmt.Sprint(i), "Idempotency-Key", fmt.Sprint(i))
			}
		}
		delivered := func(s *streamer, from, to int) {
			s.operate(`"resume_lane":{"destination":"d"}`)
			for i := from; i < to; i++ {
				receiver.Await(t, 1, testreceiver.Carrying(fmt.Sprint(i)))
			}
		}
		s.put("destinations/signed", `{"http":{"url":"`+receiver.URL+`","signing":{"standard_webhooks":{"secret":{"generate":true}}}}}`)
		s.put("streams/orders", `{}`)
		submit(s, 0, 20)
		behind := c.afterPowerLoss(t, "n2")
		submit(s, 20, 40)
		s.put("destinations/late", definition)
		survivor := c.afterPowerLoss(t, "n3")
		c.StopAll()

		t.Case("pending messages are delivered", func() {
			before := contentsOf(t, survivor)
			out, restored, running := c.salvageAndRestore(t, backup.SalvageOptions{DataDirs: []string{behind, survivor}})
			delivered(restored, 0, 40)
			pending := uint64(0)
			for _, src := range out.Sources {
				if pending += src.Pending; !slices.Equal(src.Unread, []string{"n1"}) {
					t.Errorf("source %+v", src)
				}
			}
			if pending != 40 || len(out.Warnings) > 0 || !maps.Equal(before, contentsOf(t, survivor)) {
				t.Errorf("%d pending, warnings %q, or the survivor was changed", pending, out.Warnings)
			}
			if _, err := backup.Salvage(t.Context(), t.TempDir(), backup.SalvageOptions{DataDirs: []string{running}}); !errors.Is(err, storage.ErrLocked) {
				t.Errorf("from a running node: %v", err)
			}
		})
		t.Case("mistakes", func() { c.recoveryMistakes(t, survivor) })
		t.Case("a lost definition is named", func() {
			destroyGroup(t, survivor, 0)
			out, err := backup.Salvage(t.Context(), t.TempDir(), backup.SalvageOptions{DataDirs: []string{survivor, behind}})
			if err != nil || len(out.Warnings) != 1 || !strings.Contains(out.Warnings[0], "default/late") {
				t.Errorf("%+v, %v", out, err)
			}
		})
		t.Case("a lost shard needs consent", func() {
			destroyGroup(t, behind, 2)
			dir, o := t.TempDir(), backup.SalvageOptions{DataDirs: []string{behind}}
			_, err := backup.Salvage(t.Context(), dir, o)
			if !errors.Is(err, backup.ErrShardsLost) || !strings.Contains(err.Error(), "shard 1") || len(contentsOf(t, dir)) > 0 {
				t.Fatalf("%v, left %v", err, slices.Sorted(maps.Keys(contentsOf(t, dir))))
			}
			o.AllowLostShards = true
			out, restored, _ := c.salvageAndRestore(t, o)
			if len(out.Warnings) != 1 || !strings.Contains(out.Warnings[0], "shard 1 is empty") {
				t.Errorf("warnings %q", out.Warnings)
			}
			restored.put("destinations/d", definition)
			submit(restored, 100, 140)
			delivered(restored, 100, 140)
		})
	})
}

func (c *trio) recoveryMistakes(t *testnode.T, survivor string) {
	dir, from := t.TempDir(), backup.SalvageOptions{DataDirs: []string{survivor}}
	if _, err := backup.Salvage(t.Context(), filepath.Join(survivor, "backup"), from); err == nil {
		t.Error("a backup was written into its data directory")
	}
	if _, err := backup.Salvage(t.Context(), dir, from); err != nil {
		t.Fatal(err)
	}
	restore := func(id string) *testnode.Machine {
		m, _ := t.Restore(dir, id)
		return m
	}
	first := restore("a").Start()
	newStreamer(t, first).until("the missing cluster key to be noticed", func() bool {
		_, lacks := partsOf(first).Installer.Secrets()
		return len(lacks) == 1 && strings.Contains(lacks[0].What, "default/signed")
	})
	second := restore("b")
	founder, joiner := second.Config, second.Config
	founder.InitialCluster, joiner.Join = []string{"a=" + partsOf(first).Config.PeerAddr, "b=" + founder.PeerAddr}, partsOf(first).Config.PeerAddr
	for _, cfg := range []server.Config{founder, joiner} {
		newStreamer(t, first).until("the refusal of a second restored node", func() bool { // the second node starts if the first is slow to answer
			second.Config = cfg
			_, err := second.Open(t.Context())
			if err == nil {
				err = second.Close()
			}
			return strings.Contains(fmt.Sprint(err), "restore on one node")
		})
	}
}
