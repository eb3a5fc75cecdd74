package robustness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestNodeFromASnapshotLosesNothingSilently does what the manual forbids. n1 and n2 acknowledge messages and a
// definition without n3. n2 returns from an older copy of its directory, and goes on with n3. Then n1 returns.
func TestNodeFromASnapshotLosesNothingSilently(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	const lost = 20
	c := realnode.StartCluster(t, 3)
	ctx := testwait.Context(t, 3*time.Minute)
	n1, n2, n3 := c[0], c[1], c[2]
	n3.Kill()
	// The others would refuse n2 if it had been restarted after the copy.
	must(t, n2.Signal(syscall.SIGSTOP))
	testwait.Until(t, "n2 is paused", func() bool {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n2.PID()))
		return err == nil && strings.Contains(string(status), "(stopped)")
	})
	snapshot := filepath.Join(t.TempDir(), "n2")
	must(t, os.CopyFS(snapshot, os.DirFS(n2.Dir)))
	must(t, n2.Signal(syscall.SIGCONT))
	admin := n1.Dial(client.Options{Static: true})
	applyAll(ctx, t, admin, patient("orders", "http://"+realnode.FreeAddress(t)))
	n1.CLI("lane", "pause", "orders", "--reason", "test")
	var ids []string
	for i := range lost {
		out, err := admin.Delivery().Submit(ctx, &sealanev1.SubmitRequest{
			Destination: "orders", Payload: fmt.Append(nil, i), IdempotencyKey: fmt.Sprint(i),
		})
		must(t, err)
		ids = append(ids, out.GetMessageId())
	}
	n1.Kill() // each append has recorded the commit index of the one before
	n2.Kill()
	must(t, os.RemoveAll(n2.Dir))
	must(t, os.Rename(snapshot, n2.Dir))
	realnode.Cluster{n2, n3}.Start()
	n1.Start()

	kept := filepath.Join(n1.Dir, "given-up", "1")
	cluster := n2.Dial(client.Options{Static: true}).Cluster()
	testwait.NoError(t, "the only finding names the copy", func() error {
		out, err := cluster.GetCluster(ctx, &sealanev1.GetClusterRequest{})
		found := out.GetCluster().GetFindings()
		if len(found) != 1 || !strings.Contains(found[0].Cause, "the control group, shard 0 are kept in the copy "+kept) {
			return fmt.Errorf("findings %v, error %v", found, err)
		}
		return nil
	})
	if !strings.Contains(n1.AllOutput(), "committed entries are given up") {
		t.Error("n1 has not logged the loss")
	}

	backup, salvage := filepath.Join(t.TempDir(), "backup"), realnode.New(t)
	realnode.Run(t, realnode.Command(t, "backup", "create", backup, "--from-data-dir", kept))
	realnode.Run(t, realnode.Command(t, "backup", "restore", backup, "--data-dir", salvage.Dir, "--node-id", salvage.ID))
	salvage.Start()
	for _, id := range ids {
		salvage.CLI("message", "get", id)
	}
}
