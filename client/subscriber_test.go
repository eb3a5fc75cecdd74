package client

import (
	"context"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testwait"
)

// onePartition is a link to a node whose every stream has one partition, in shard 1.
type onePartition struct{ nodeLink }

func (l *onePartition) Invoke(ctx context.Context, method string, args, reply any, o ...grpc.CallOption) error {
	switch r := reply.(type) {
	case *sealanev1.GetStreamResponse:
		r.Stream = &sealanev1.Stream{PartitionStatus: []*sealanev1.PartitionStatus{{Shard: 1}}}
	case *sealanev1.GetSubscriptionResponse:
		r.Subscription = &sealanev1.Subscription{Type: typeGroup, Stream: "orders"}
	case *sealanev1.ReadResponse:
		<-ctx.Done() // there is nothing to read
		return status.FromContextError(ctx.Err()).Err()
	default:
		return l.nodeLink.Invoke(ctx, method, args, reply, o...)
	}
	return nil
}

func TestReadsGoToTheLeader(t *testing.T) { synctest.Test(t, testReadsGoToTheLeader) }

func testReadsGoToTheLeader(t *testing.T) {
	n := newNode()
	n.cluster = says("a", []string{"a", "b"}, 1, "a", "b")
	c := newClient(Options{}.withDefaults(), []string{"a"}, func(string) (link, error) {
		return &onePartition{nodeLink{n}}, nil
	})
	defer settle(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- c.Consume(ctx, "sub", succeed, quiet) }()
	testwait.Until(t, "reads go to the leader", func() bool {
		c.refreshSoon()
		return c.preferredNode(&sealanev1.ReadRequest{Name: "sub"}) == "b"
	})
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
