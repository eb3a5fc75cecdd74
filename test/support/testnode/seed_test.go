package testnode

import (
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testscale"
)

func TestMessageIDsAreSeededBelowNightly(t *testing.T) {
	var ids [2]record.LocalID
	for i := range ids {
		Simulate(t, func(t *T) {
			cluster := t.StartCluster(3)
			cluster.API().Apply(testapi.Webhook("hook", "http://127.0.0.1:9/"))
			accepted, err := cluster.Client().Submit(t.Context(), client.Message{Destination: "hook"})
			t.Must(err)
			id, err := record.ParseID(accepted.MessageID)
			t.Must(err)
			ids[i] = id.Local()
		})
	}
	if same := ids[0] == ids[1]; same == testscale.InNightly() {
		t.Errorf("two runs have the IDs %x and %x", ids[0], ids[1])
	}
}
