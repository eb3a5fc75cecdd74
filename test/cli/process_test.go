package cli

import (
	"context"
	"net/http/httptest"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/program/sink"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testwait"
)

// Scripts rely on these numbers, which `sealane help exit-codes` lists.
const (
	exitDone    = 0
	exitRefused = 1
	exitUsage   = 2
	exitSignal  = 130
)

var check = testcheck.NoError

// process is a program whose standard output is read line by line. Its Output is the standard error.
type process struct {
	*realnode.Process
	t      *testing.T
	cmd    *exec.Cmd
	stdout realnode.Output
	read   int // lines that nextLine has returned
}

func start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{t: t, cmd: cmd}
	cmd.Stdout = &p.stdout
	p.Process = realnode.Background(t, cmd)
	return p
}

func (p *process) nextLine() string {
	p.t.Helper()
	var lines []string
	testwait.Until(p.t, "another line is printed", func() bool {
		running := p.Running()
		lines = strings.Split(p.stdout.String(), "\n")
		complete := len(lines) - 1
		if complete <= p.read && !running {
			p.t.Fatalf("the process ended after %d lines: %v", complete, p.Why())
		}
		return complete > p.read
	})
	p.read++
	return lines[p.read-1]
}

func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	check(p.t, p.Signal(s))
}

// wantExit waits for the end, and checks the exit code and a text in the standard error.
func (p *process) wantExit(code int, text string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), testwait.Limit)
	defer cancel()
	if err := p.AwaitEnd(ctx); p.Running() {
		p.t.Fatal(err)
	}
	if got := p.cmd.ProcessState.ExitCode(); got != code || !strings.Contains(p.Output(), text) {
		p.t.Fatalf("%v: exit code %d, want %d and %q in:\n%s", p.cmd.Args, got, code, text, p.Output())
	}
}

func (p *process) stop() {
	p.t.Helper()
	p.signal(syscall.SIGTERM)
	p.wantExit(exitDone, "")
}

func startSink(t *testing.T) (s *sink.Sink, url string) {
	t.Helper()
	s, err := sink.New(sink.Options{})
	check(t, err)
	server := httptest.NewServer(s)
	t.Cleanup(func() {
		check(t, s.Close())
		server.CloseClientConnections()
		server.Close()
	})
	return s, server.URL
}

// apply creates a destination whose requests outlast any test.
func apply(t *testing.T, c *client.Client, name, url string) {
	t.Helper()
	testapi.New(t, c).Define(`{"name": %q, "http": {"url": %q, "timeout": "600s"}}`, name, url)
}

func submit(t *testing.T, c *client.Client, destination, payload string) (messageID string) {
	t.Helper()
	accepted, err := c.Submit(t.Context(), client.Message{Destination: destination, Payload: []byte(payload)})
	check(t, err)
	return accepted.MessageID
}

func publishOrders(t *testing.T, c *client.Client, n int) {
	t.Helper()
	entries := make([]client.Entry, n)
	for i := range entries {
		entries[i] = client.Entry{Stream: "orders", Payload: []byte(`{"customer": "ada", "cents": 1}`)}
	}
	_, err := c.PublishBatch(t.Context(), entries)
	check(t, err)
}

func getSubscription(ctx context.Context, c *client.Client, name string) (*sealanev1.Subscription, error) {
	resp, err := c.Subscriptions().GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: name})
	return resp.GetSubscription(), err
}
