package testnode_test

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/testapi"
	"github.com/sealane/sealane/internal/testnode"
	"github.com/sealane/sealane/internal/testreceiver"
	"github.com/sealane/sealane/server"
)

// This is the example of test/README.md.
func TestClusterFromInitDelivers(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		api := t.InitCluster(3, testnode.DefaultShards).API()
		receiver := testreceiver.Start(t, nil)
		api.Apply(testapi.Webhook("hook", receiver.URL))
		api.AwaitState(api.Send("hook", "payload"), sealanev1.GenerationState_DELIVERED)
		api.VerifyDigests()

		if got := string(receiver.Last().Body); got != "payload" {
			t.Errorf("the receiver got %q", got)
		}
		status := api.AwaitStatus("three voters", testapi.Replicated(3))
		if got := len(status.GetShards()); got != server.DefaultShards {
			t.Errorf("%d shards, want %d", got, server.DefaultShards)
		}
	})
}
