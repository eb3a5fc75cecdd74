package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/program/sink"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testnode"
)

var must = testcheck.NoError

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startNode opens a node in memory for a test.
func startNode(t *testing.T, change ...func(*server.Config)) *server.Node {
	t.Helper()
	oneShard := func(cfg *server.Config) { cfg.Shards = 1 }
	return testnode.OnSockets(t).NewMachine("dev", append([]func(*server.Config){oneShard}, change...)...).Start()
}

// startSink serves a sink for a test.
func startSink(t *testing.T) (*sink.Sink, string) {
	t.Helper()
	s, err := sink.New(sink.Options{})
	must(t, err)
	srv := httptest.NewServer(s)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close the sink: %v", err)
		}
		srv.CloseClientConnections()
		srv.Close()
		http.DefaultClient.CloseIdleConnections()
	})
	return s, srv.Listener.Addr().String()
}

// dialTest connects to a node, for calls that a test makes without the command line.
func dialTest(t *testing.T, addr string) *client.Client {
	t.Helper()
	return testnode.OnSockets(t).Client(addr, client.Options{})
}

// runWithEnv runs a command line in this process, with an environment.
func runWithEnv(env []string, stdin string, args ...string) (out, errOut string, code int) {
	var o, e strings.Builder
	code = run(&cli.App{In: strings.NewReader(stdin), Out: &o, Err: &e, Now: time.Now, Env: env}, args)
	return o.String(), e.String(), code
}

// command runs a command line against a node.
func command(addr, stdin string, args ...string) (out, errOut string, code int) {
	return runWithEnv([]string{"SEALANE_ADDR=" + addr}, stdin, args...)
}

// mustRun runs a command line that must succeed, and returns its standard output.
func mustRun(t *testing.T, addr, stdin, line string) string {
	t.Helper()
	out, errOut, code := command(addr, stdin, strings.Fields(line+" --timeout 10m")...)
	if code != cli.ExitDone {
		t.Fatalf("%s: exit %d\n%s", line, code, errOut)
	}
	return out
}

func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes several seconds")
	}
}
