package integration

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testnode"
)

// node is a running node, and a caller that goes straight to it.
type node struct {
	testapi.Caller
	server *server.Node
	conn   *grpc.ClientConn
}

func open(t testing.TB, dir string, change ...func(*server.Config)) *node {
	t.Helper()
	sockets := testnode.OnSockets(t)
	onDisk := func(cfg *server.Config) { cfg.DataDir, cfg.Shards = dir, 4 }
	n := sockets.StartNode(append([]func(*server.Config){testnode.DefaultSizes, onDisk}, change...)...)
	conn := sockets.Conn(n.GRPCAddr())
	return &node{testapi.New(t, testapi.Direct{Conn: conn}), n, conn}
}

func openWithKey(t *testing.T) *node {
	return open(t, t.TempDir(), testnode.OnSockets(t).WithClusterKey())
}

// submitMany submits messages through one stream, so many in each request. All must be accepted.
func (n *node) submitMany(t testing.TB, count, each int, message func(int) *sealanev1.SubmitRequest) {
	t.Helper()
	stream, err := n.Delivery().SubmitStream(t.Context())
	must(t, err)
	go func() {
		for first := 0; first < count; first += each {
			q := &sealanev1.SubmitStreamRequest{}
			for i := first; i < min(first+each, count); i++ {
				q.Items = append(q.Items, &sealanev1.SubmitStreamItem{Sequence: uint64(i), Message: message(i)})
			}
			if stream.Send(q) != nil {
				return // Recv below reports the cause
			}
		}
		_ = stream.CloseSend() // as above
	}()
	for got := 0; got < count; {
		r, err := stream.Recv()
		must(t, err)
		for _, result := range r.Results {
			must(t, status.ErrorProto(result.GetError()))
		}
		got += len(r.Results)
	}
}

var must = testcheck.NoError
