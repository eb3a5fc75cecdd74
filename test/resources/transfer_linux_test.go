package resources

import (
	"crypto/rand"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// One shard fills 70% of each volume, so no node has room for a second copy of it.
func TestBackupAndReplacementOnFullVolumes(t *testing.T) {
	testscale.OnlyFull(t, "it moves a gigabyte")
	const size = 640
	c := startOnVolumes(t, size, size, size)
	c.put("streams/"+name, `{}`)
	for range 2 * size * 7 / 10 {
		c.until(func() error { // the log takes a part of the volume until it is cut
			payload := make([]byte, mib/2)
			rand.Read(payload)
			_, err := c.client.Publish(c.ctx, client.Entry{Stream: name, Payload: payload})
			return err
		})
	}
	used, _ := c.space(c.entry.Dir)
	dir := filepath.Join(t.TempDir(), "backup")
	backup := c.timed(func() { c.entry.CLI("backup", "create", dir, "--rate=0") })
	realnode.Run(t, realnode.Command(t, "backup", "verify", dir))

	lost, fresh := c.nodes[2], realnode.New(t)
	fresh.ID, fresh.Dir = "n4", filepath.Join(t.TempDir(), "n4")
	fresh.Flags = []string{"--join", c.entry.Peer}
	mountVolume(t, fresh.Dir, size)
	replacement := c.timed(func() {
		fresh.Start()
		c.entry.CLI("cluster", "remove", lost.ID, "--reason", "test", "--wait")
		c.awaitOutput("healthy", "cluster", "status")
	})
	c.entry.CLI("cluster", "verify", "--reason", "test", "--wait")
	if filled, _ := c.space(fresh.Dir); filled < size*7/10 {
		t.Errorf("the new node has only %d MiB", filled)
	}
	t.Logf("with %d of %d MiB used, the backup took %v and the replacement %v", used, size, backup, replacement)
	if !lost.Running() { // a removed node stops, and the cluster's cleanup expects every node to run
		lost.Dir = t.TempDir()
		lost.Flags = nil
		lost.Start()
	}
}
