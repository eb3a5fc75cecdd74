package resources

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/sealane/sealane/test/support/realnode"
)

// More idle connections than a node may have open files, on each of its ports, take nothing from its store, its peers,
// a working client or a probe.
func TestIdleClientsAreShed(t *testing.T) {
	const limit, idle = 1024, 1100
	nodes := realnode.NewCluster(t, 3)
	node, profiles := nodes[0], realnode.FreeAddress(t)
	node.Flags = append(node.Flags, "--profile-addr", profiles)
	node.StartCommand = func(cmd *exec.Cmd) error {
		cmd.Args = append([]string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, limit), "sh"}, cmd.Args...)
		cmd.Path = "/bin/sh"
		return cmd.Start()
	}
	nodes.Start()
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	working, err := watchHealth(ctx, t, node.GRPC)
	must(t, err)
	ended := make(chan error, 1)
	go func() {
		for {
			if _, err := working.Recv(); err != nil {
				ended <- err
				return
			}
		}
	}()

	for _, address := range []string{node.GRPC, node.HTTP, node.Peer, profiles} {
		for i := range idle {
			conn, err := net.Dial("tcp", address)
			must(t, err)
			t.Cleanup(func() { conn.Close() })
			if address == node.HTTP && i%2 == 0 { // half of these are kept alive after a request
				fmt.Fprint(conn, "GET /healthz HTTP/1.1\r\nHost: node\r\n\r\n")
				_, err := http.ReadResponse(bufio.NewReader(conn), nil)
				must(t, err)
			}
		}
		awaitAccepted(t, address)
		realnode.HTTP(t, "GET", "http://"+node.HTTP+"/healthz", "")
		node.CLI("cluster", "status")
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", node.PID()))
		must(t, err)
		if len(open) > limit/2 {
			t.Fatalf("%d files are open after the connections to %s", len(open), address)
		}
	}
	select {
	case err := <-ended:
		t.Errorf("a call in progress was cut: %v", err)
	default:
	}
	node.CLI("cluster", "snapshot", "--reason", "the store opens files", "--wait")
	if shed := node.Metrics()["sealane_connections_shed_total"]; shed < idle {
		t.Errorf("%v connections were shed", shed)
	}
	if !strings.Contains(node.Output(), "raise the limit of open files") {
		t.Error("the log does not say what to do")
	}
	hangUp()
	node.Stop()
}

// awaitAccepted waits until a node has accepted all earlier connections to an address. Those that are still in the
// kernel's queue would count as newer than a probe on another port, and could displace it before its first request.
func awaitAccepted(t *testing.T, address string) {
	conn, err := net.Dial("tcp", address)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = fmt.Fprint(conn, "this is no request in any protocol\r\n\r\n")
	must(t, err)
	if _, err := conn.Read(make([]byte, 1)); os.IsTimeout(err) { // an answer or a close both show that it was accepted
		t.Fatalf("%s accepts no connections", address)
	}
}

// watchHealth begins a gRPC call that lasts, and waits for its first response.
func watchHealth(ctx context.Context, t *testing.T, address string) (healthpb.Health_WatchClient, error) {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { conn.Close() })
	watch, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{})
	if err != nil {
		return nil, err
	}
	_, err = watch.Recv()
	return watch, err
}
