package client

import (
	"context"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Only a proxy's status of 3xx or 4xx may pass for a refusal.
func FuzzProxyStatus(f *testing.F) {
	for _, rest := range []string{"404 (Not Found); transport", "502", "-404", "4040", "99999999999999999999", ""} {
		f.Add(strings.TrimSuffix(httpStatusText, "%d") + rest)
	}
	f.Fuzz(func(t *testing.T, text string) {
		e, _ := AsError(status.Error(codes.Unknown, text))
		if e.Acceptance == no && (e.ProxyStatus < 300 || e.ProxyStatus > 498) {
			t.Errorf("%q is taken for a refusal: %+v", text, e)
		}
	})
}

// Go reads the proxy variables once, so this test runs in a process of its own.
func TestProxyVariables(t *testing.T) {
	const child = "TEST_PROXY_VARIABLES"
	if os.Getenv(child) == "" {
		closed, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		closed.Close()
		// With -short, the child does not build the node of the examples.
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.short", "-test.run=^TestProxyVariables$")
		cmd.Env = []string{child + "=" + closed.Addr().String(), "HTTPS_PROXY=http://user:secret@" + closed.Addr().String()}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	cluster := newFakeCluster(t, 1)
	addr := strings.Replace(cluster.addrs(), "127.0.0.1", "0.0.0.0", 1) // this machine, but not exempt from the proxy
	_, err := cluster.dial(addr, Options{FailFast: true}).Cluster().GetCluster(t.Context(), &sealanev1.GetClusterRequest{})
	if err == nil || !strings.Contains(err.Error(), "the proxy http://"+os.Getenv(child)) || strings.Contains(err.Error(), "secret") {
		t.Errorf("through the proxy: %v", err)
	}
	_, err = cluster.dial(addr, Options{FailFast: true, NoProxy: true}).Cluster().GetCluster(t.Context(), &sealanev1.GetClusterRequest{})
	if err != nil {
		t.Errorf("with NoProxy: %v", err)
	}
}

// A connection to a proxy is ready although the node behind it is silent.
func TestWriteWithoutAnIDAvoidsASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newNodes(2)
		nodes[0].silent = true
		c := testClient(Options{}, nodes...)
		defer settle(t, c)
		c.nodes.start = 0
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Name: "s"})
		if status.Code(err) != codes.Unimplemented { // the answer of the other node
			t.Error(err)
		}
	})
}
