package realnode

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/programs"
)

// ReadyLine begins the line that a node prints once it serves calls and its shards have leaders.
const ReadyLine = "sealane: ready "

// Node is one `sealane serve`. It keeps its directory and its addresses across restarts.
//
// Each launch reads the exported fields anew, so a test may change them while the node is down. The methods fail the
// test, and so belong in the test's goroutine. The methods of Process return errors instead.
type Node struct {
	Process
	ID               string
	Dir              string // the data directory, which the first start creates
	GRPC, HTTP, Peer string // host:port
	Binary           string
	Flags            []string // of serve; where a flag is repeated, the last value counts
	Env              []string // in addition to Environment
	Config           string   // the file that init has written, if the node has one; it replaces the ID, Dir and the addresses

	t testing.TB
}

// New prepares a node and does not start it. Unless the flags say otherwise, it has one shard, reserves no disk space
// and may deliver to loopback addresses. Under -short the test is skipped.
func New(t testing.TB, flags ...string) *Node {
	t.Helper()
	return newNode(t, "n1", flags)
}

func newNode(t testing.TB, id string, flags []string) *Node {
	t.Helper()
	n := &Node{
		Binary: programs.Sealane(t),
		ID:     id,
		Dir:    filepath.Join(t.TempDir(), id),
		GRPC:   FreeAddress(t),
		HTTP:   FreeAddress(t),
		Peer:   FreeAddress(t),
		Flags:  append([]string{"--shards=1", "--min-free-bytes=0", "--allow-loopback-destinations"}, flags...),
		t:      t,
	}
	n.KillAfter(t, id)
	return n
}

// Start starts a new node and waits until it is ready.
func Start(t testing.TB, flags ...string) *Node {
	t.Helper()
	n := New(t, flags...)
	n.Start()
	return n
}

// Start launches the node and waits until it is ready. The flags apply to this launch only.
func (n *Node) Start(flags ...string) {
	n.t.Helper()
	n.Launch(flags...)
	n.AwaitReady()
}

// Launch is Start that does not wait. A member of a cluster becomes ready only when a majority runs.
func (n *Node) Launch(flags ...string) {
	n.t.Helper()
	serve := []string{
		"serve", "--node-id", n.ID, "--data-dir", n.Dir, "--grpc-addr", n.GRPC, "--http-addr", n.HTTP, "--peer-addr", n.Peer,
	}
	if n.Config != "" {
		serve = []string{"serve", "--config", n.Config}
	}
	cmd := exec.Command(n.Binary, programs.LastFlags(serve, n.Flags, flags)...)
	cmd.Env = append(Environment(), n.Env...)
	check(n.t, n.Process.Launch(cmd))
}

// AwaitReady waits for the ready line of the latest launch.
func (n *Node) AwaitReady() {
	n.t.Helper()
	n.Await(n.t, ReadyLine)
}

// Stop shuts the node down with SIGTERM, and requires exit code 0.
func (n *Node) Stop() {
	n.t.Helper()
	check(n.t, n.Terminate(limit(n.t)))
}

// Kill ends the node with SIGKILL.
func (n *Node) Kill() {
	n.t.Helper()
	check(n.t, n.Process.Kill())
}

// Dial returns a client of the node, which is closed when the test ends.
func (n *Node) Dial(o client.Options) *client.Client {
	n.t.Helper()
	return dial(n.t, n.GRPC, o)
}

func dial(t testing.TB, addresses string, o client.Options) *client.Client {
	t.Helper()
	c, err := client.Dial(addresses, o)
	check(t, err)
	t.Cleanup(func() { _ = c.Close() }) // the test may have closed it
	return c
}

// CLI runs a command against the node, with the node's binary. The command must succeed, and its standard output is
// returned.
func (n *Node) CLI(args ...string) string {
	n.t.Helper()
	cmd := exec.CommandContext(n.t.Context(), n.Binary, slices.Concat(args, []string{"--addr", n.GRPC})...)
	cmd.Env = Environment()
	return Run(n.t, cmd)
}

// Metrics scrapes a node that serves without TLS, and sums each metric over its labels.
func (n *Node) Metrics() map[string]float64 {
	n.t.Helper()
	metrics, err := rest("http://" + n.HTTP).Metrics(n.t.Context())
	check(n.t, err)
	return metrics.ByName()
}
