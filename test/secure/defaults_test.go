package secure

import (
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// This is also the example of test/README.md.
func TestClusterFromInitDeliversDuringRestarts(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		cluster := t.InitCluster(3, testnode.DefaultShards)
		receiver := testreceiver.Start(t, nil)
		cluster.API().Apply(testapi.Webhook("hook", receiver.URL))
		load := testapi.NewLoad(t, 100*time.Millisecond)
		load.Add(cluster.Client(), "hook")
		cluster.Restart("n1", "n2", "n3")
		audit.Delivered(t, cluster.API(), load.Stop(), receiver)
		cluster.API().VerifyDigests()
	})
}
