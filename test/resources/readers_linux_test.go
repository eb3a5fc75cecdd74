package resources

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Reads that wait in vain do not decode their partitions' records again. Decoding allocates, so the node's allocations
// count that work.
func TestBlockedReadsShareRecords(t *testing.T) {
	const reads, partitions = 1000, 64
	c := startCluster(t, t.TempDir(), 1, 0)
	c.define(1)
	_, err := c.client.Streams().ApplyStream(c.ctx, &sealanev1.ApplyStreamRequest{
		Name: "empty", Stream: &sealanev1.Stream{Partitions: partitions},
	})
	must(t, err)
	_, err = c.client.Subscriptions().ApplySubscription(c.ctx, &sealanev1.ApplySubscriptionRequest{
		Name: "waiting", Subscription: &sealanev1.Subscription{Stream: "empty"},
	})
	must(t, err)
	read := func(timeoutMs uint32) (*sealanev1.ReadResponse, error) {
		return c.client.Subscriptions().Read(c.ctx, &sealanev1.ReadRequest{Name: "waiting", TimeoutMs: &timeoutMs})
	}

	const allocations = "go_memstats_mallocs_total"
	before := c.entry.Metrics()[allocations]
	c.forEach(reads, func(int) error {
		_, err := read(2)
		return err
	})
	each := (c.entry.Metrics()[allocations] - before) / reads
	t.Logf("%.0f allocations for each read", each)
	if each == 0 || each > 6*partitions {
		t.Errorf("want some, and at most %d", 6*partitions)
	}

	_, err = c.client.Streams().Publish(c.ctx, &sealanev1.PublishRequest{Stream: "empty"})
	must(t, err)
	got, err := read(5000)
	must(t, err)
	if len(got.Deliveries) != 1 {
		t.Errorf("the read after a publish has %d deliveries, want 1", len(got.Deliveries))
	}
}
