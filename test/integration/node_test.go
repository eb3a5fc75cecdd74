package integration

import (
	"testing"

	"google.golang.org/grpc"

	"github.com/sealane/sealane/internal/testapi"
	"github.com/sealane/sealane/internal/testnode"
	"github.com/sealane/sealane/server"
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

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
