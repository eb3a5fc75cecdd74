package resources

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testscale"
)

// smallVolume mounts a file system of 512 MiB. Without the right to do so it returns an ordinary directory.
func smallVolume(t *testing.T) (dir string, mounted bool) {
	dir = t.TempDir()
	testscale.Check(t) // make test mounts nothing
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=512m"); err != nil {
		t.Logf("the size of the volume is not tested: mount: %v", err)
		return dir, false
	}
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return dir, true
}

func TestSmallNode(t *testing.T) {
	for _, spread := range []uint32{1, allShards}[:testscale.Pick(1, 2)] {
		t.Run(fmt.Sprint("spread-", spread), func(t *testing.T) {
			dir, mounted := smallVolume(t)
			c := startCluster(t, dir, 1, 256*mib)
			c.define(spread)
			count := testscale.Pick(5000, 100_000)
			must(t, submitStream(c, messages(count, 1<<10)))
			c.awaitDelivered(count)
			c.checkPeak(256 * mib)
			if mounted {
				checkFullVolume(c, dir)
			}
		})
	}
}

// checkFullVolume fills the volume with another file, and frees it again.
func checkFullVolume(c *cluster, dir string) {
	var fs syscall.Statfs_t
	must(c.t, syscall.Statfs(dir, &fs))
	free := int64(fs.Bavail) * int64(fs.Bsize)
	parts, _ := exec.Command("du", "-m", dir).Output()
	c.t.Logf("%d MiB of the volume are used:\n%s", 512-free/mib, parts)
	filler, err := os.Create(filepath.Join(dir, "filler"))
	must(c.t, err)
	defer filler.Close()
	expect := func(verdict, refusal string) error {
		out, _ := c.command("cluster", "status")
		_, err := c.client.Submit(c.ctx, client.Message{Destination: name})
		if !strings.HasPrefix(out, verdict) || !strings.Contains(fmt.Sprint(err), refusal) {
			return fmt.Errorf("want %q and %s, got %v and\n%s", verdict, refusal, err, out)
		}
		return nil
	}
	var filled int64
	c.until(func() error {
		must(c.t, syscall.Statfs(dir, &fs)) // compactions may free more meanwhile
		filled += max(int64(fs.Bavail)*int64(fs.Bsize)-85*mib, 0)
		must(c.t, syscall.Fallocate(int(filler.Fd()), 0, 0, filled))
		return expect("degraded: node n1 refuses submits: its disk is nearly full", "DISK_LOW")
	})
	must(c.t, filler.Truncate(max(filled-100*mib, 0))) // less is free than a large volume must keep
	c.until(func() error { return expect("healthy", "<nil>") })
}
