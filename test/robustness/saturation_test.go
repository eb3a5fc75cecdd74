package robustness

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// A cluster that is merely as busy as it can be must neither elect nor blame a node.
func TestSaturationIsNoFault(t *testing.T) {
	testscale.OnlyFull(t, "it takes ten minutes")
	const callers, destinations = 256, 32
	receiver := testreceiver.Start(t, nil)
	receiver.Keep(testreceiver.Nothing)
	nodes := realnode.StartCluster(t, 3, "--shards", "16", "--allow-loopback-destinations")
	for i := range destinations {
		url := fmt.Sprintf("http://%s/v1/destinations/d%d", nodes[0].HTTP, i)
		realnode.HTTP(t, "PUT", url, fmt.Sprintf(`{"http":{"url":%q},"retention":"60s"}`, receiver.URL))
	}
	elections := func() (sum float64) {
		for _, n := range nodes {
			sum += n.Metrics()["sealane_unplanned_elections_total"]
		}
		return sum
	}
	before := elections()

	ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
	defer stop()
	var accepted atomic.Int64
	var calling sync.WaitGroup
	all, payload := nodes.Dial(client.Options{}), make([]byte, 256)
	for i := range callers {
		calling.Go(func() {
			for m := (client.Message{Destination: fmt.Sprint("d", i%destinations), Payload: payload}); ctx.Err() == nil; {
				if _, err := all.Submit(ctx, m); err == nil {
					accepted.Add(1)
				}
			}
		})
	}
	var views []*client.Client
	for _, n := range nodes {
		views = append(views, n.Dial(client.Options{}))
	}
	surveys := 0
	for ; testwait.Sleep(ctx, time.Second); surveys++ {
		response, _ := views[surveys%3].Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{}) // the last one may be cut short
		for _, f := range response.GetCluster().GetFindings() {
			if f.GetNodeId() != "" && f.GetKind() != "disk_filling" { // the disk does fill
				t.Errorf("after %d surveys: %v", surveys, f)
			}
		}
	}
	calling.Wait()
	t.Logf("FIGURE %d messages were accepted during %d surveys", accepted.Load(), surveys)
	if count := elections() - before; count > 0 || accepted.Load() == 0 {
		t.Errorf("%v unplanned elections", count)
	}
}
