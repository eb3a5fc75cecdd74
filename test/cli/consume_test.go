package cli

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// The leader is killed while leases are held. Their acks, and later publishes and reads, go to the other nodes.
func TestConsumeSurvivesAKilledLeader(t *testing.T) {
	nodes := realnode.StartCluster(t, 3)
	c := nodes.Dial(client.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	nodes[0].CLI("stream", "apply", "orders")
	nodes[0].CLI("subscription", "apply", "workers", "--stream", "orders")
	publishOrders(t, c, 20)

	var started atomic.Int64
	killed, stopped := make(chan struct{}), make(chan error, 1)
	go func() {
		stopped <- c.Consume(ctx, "workers", func(context.Context, *client.Delivery) error {
			started.Add(1)
			select {
			case <-killed:
			case <-ctx.Done():
			}
			return nil
		}, client.WithConcurrency(20), client.WithLimit(40), client.WithLogger(slog.New(slog.DiscardHandler)))
	}()
	testwait.Until(t, "20 handlers run", func() bool { return started.Load() == 20 })
	testwait.NoError(t, "the leader is known", func() error {
		resp, err := c.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
		for _, shard := range resp.GetCluster().GetShards() {
			for _, n := range nodes {
				if n.ID == shard.GetLeader() {
					n.Kill()
					return nil
				}
			}
		}
		return fmt.Errorf("got %v, %v", resp, err)
	})
	close(killed)
	publishOrders(t, c, 20)
	check(t, <-stopped)
	// The consumer made 40 handler calls, so 40 acks mean that nothing was repeated.
	testwait.NoError(t, "40 acks, and nothing left", func() error {
		s, err := getSubscription(ctx, c, "workers")
		if s.GetTotals().GetAcked() != 40 || s.GetPending()+s.GetLag() != 0 {
			return fmt.Errorf("got %v, %v", s, err)
		}
		return nil
	})
}
