package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

var priceVersions = []string{"price", "price.v2", "price.v3"}

// Events in three versions, half of them delayed, are published while the endpoints change their versions and nodes are
// killed. A backup from the middle of that is restored afterwards.
func TestEachEndpointGetsOneVersionUnderOneID(t *testing.T) {
	testscale.Check(t)
	const batches, endpoints = 20, 3
	perBatch := testscale.Pick(50, 500)
	keys, backup := filepath.Join(t.TempDir(), "cluster.keys"), filepath.Join(t.TempDir(), "backup")
	realnode.Run(t, realnode.Command(t, "secret", "new-key", keys))
	nodes := realnode.StartCluster(t, 3, "--cluster-key", keys, "--shards=4")
	c, receiver := nodes.Dial(client.Options{RetryFor: testwait.Limit}), testreceiver.Start(t, nil)
	_, err := c.Platform().ApplyPlatform(t.Context(), testapi.Parse(&sealanev1.ApplyPlatformRequest{}, `{"platform": {"event_types": [
		{"name": "price"}, {"name": "price.v2", "replaces": "price"}, {"name": "price.v3", "replaces": "price.v2"}]}}`))
	check(t, err)
	_, err = c.Streams().ApplyStream(t.Context(), testapi.Parse(&sealanev1.ApplyStreamRequest{},
		`{"name": "events", "stream": {"partitions": 2}}`))
	check(t, err)

	var ids []string // of the events, by their numbers
	inBackup := 0
	for batch := range batches {
		for i := range endpoints {
			testapi.New(t, c).Define(`{"name": "e%d", "http": {"url": "%s/e%[1]d"}, "profile": "customer",
				"subscribe": {"stream": "events", "opt_in": [%[3]q]}}`, i, receiver.URL, priceVersions[(batch+i)%3])
		}
		results, err := c.PublishBatch(t.Context(), pricedEvents(len(ids), perBatch))
		check(t, err)
		for _, r := range results {
			check(t, r.Err)
			ids = append(ids, r.EventID)
		}
		switch victim := nodes[batch%3]; batch {
		case 4, 14, 18:
			victim.Kill()
			victim.Start()
		case batches / 2:
			inBackup = len(ids)
			victim.CLI("backup", "create", backup)
		}
	}
	wantOneVersionEach(t, receiver, 0, ids, endpoints*len(ids))

	for _, n := range nodes {
		n.Kill()
	}
	before := receiver.Count()
	restored := realnode.New(t, "--cluster-key", keys, "--shards=4")
	realnode.Run(t, realnode.Command(t, "backup", "restore", backup, "--data-dir", restored.Dir, "--node-id", restored.ID))
	restored.Start()
	c = restored.Dial(client.Options{})
	restored.CLI("cluster", "resume", "--reason", "test", "--wait")
	testwait.NoError(t, "the restored cluster has sent the backup's events", func() error {
		delivered := uint64(0)
		for i := range endpoints {
			delivered += testapi.New(t, c).Lane(fmt.Sprint("e", i)).GetKept().GetDelivered()
		}
		if delivered < uint64(endpoints*inBackup) {
			return fmt.Errorf("%d of %d are delivered", delivered, endpoints*inBackup)
		}
		return nil
	})
	wantOneVersionEach(t, receiver, before, ids, 1)
}

// pricedEvents makes events whose payloads have their number and their version. Every other one is delayed.
func pricedEvents(first, n int) (entries []client.Entry) {
	for i := first; i < first+n; i++ {
		e := client.Entry{Stream: "events", EventType: "price", Payload: fmt.Append(nil, i, " price"), Versions: map[string][]byte{}}
		for _, version := range priceVersions[1:] {
			e.Versions[version] = fmt.Append(nil, i, " ", version)
		}
		if i%2 == 0 {
			e.DeliverAt = time.Now().Add(5 * time.Second)
		}
		entries = append(entries, e)
	}
	return entries
}

// wantOneVersionEach waits until at least a number of events have reached their endpoints, from a request on.
// Each must have the ID that its publish has returned, and one version however often it has arrived.
func wantOneVersionEach(t *testing.T, receiver *testreceiver.Receiver, from int, ids []string, least int) {
	t.Helper()
	got := map[string]string{}
	testwait.NoError(t, "the events have arrived", func() error {
		for _, q := range receiver.Requests()[from:] {
			var number int
			var version string
			_, err := fmt.Sscan(string(q.Body), &number, &version)
			check(t, err)
			at := fmt.Sprint(strings.TrimPrefix(q.Path, "/"), " has got event ", number)
			if earlier, repeated := got[at]; repeated && earlier != version || q.Header.Get("Sealane-Attr-Event-Type") != version {
				t.Fatalf("%s in the versions %s and %s, with the headers %v", at, earlier, version, q.Header)
			}
			if id := q.Header.Get("Webhook-Id"); id != ids[number] {
				t.Fatalf("%s under the ID %s, want %s", at, id, ids[number])
			}
			got[at] = version
		}
		if len(got) < least {
			return fmt.Errorf("%d of %d have", len(got), least)
		}
		return nil
	})
}
