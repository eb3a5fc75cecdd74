package clienttest

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
)

const (
	binaryVariable = "SEALANE_TEST_BINARY"
	startWithin    = time.Minute
)

var readyLine = regexp.MustCompile(`^sealane dev is ready: gRPC (\S+), HTTP (\S+),`)

// Options configures Start. The zero value is valid.
type Options struct {
	// Binary is the sealane command. Empty: the variable SEALANE_TEST_BINARY, or else sealane in PATH.
	Binary string
	// Flags are further flags of `sealane dev`, apart from those for TLS and authentication.
	Flags []string
	// Client configures Node.Client.
	Client client.Options
}

// Node is a running `sealane dev`.
type Node struct {
	// Client is connected to the node.
	Client *client.Client
	// Addr is the node's gRPC address, and URL is the base URL of its REST API and console.
	Addr, URL string
}

// Start runs an empty node on free ports until the test ends, and copies the node's log to the test's output. It fails
// the test if the node does not start. On Linux the node also ends if the test binary crashes or times out.
func Start(t testing.TB, o Options) *Node {
	t.Helper()
	binary, err := exec.LookPath(cmp.Or(o.Binary, os.Getenv(binaryVariable), "sealane"))
	if err != nil {
		t.Fatalf("clienttest: %v; put sealane in PATH, or name it in %s or Options.Binary", err, binaryVariable)
	}
	cmd := exec.Command(binary, append([]string{"dev"}, o.Flags...)...)
	// SEALANE_ variables configure the program under test or a real node, and must not affect the test node.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SEALANE_") })
	// The defaults are variables, because a flag replaces a variable, while a repeated flag is an error.
	cmd.Env = append(cmd.Env, "SEALANE_GRPC_ADDR=127.0.0.1:0", "SEALANE_HTTP_ADDR=127.0.0.1:0")
	cmd.Stderr = t.Output()
	n, err := launch(t, cmd)
	if err != nil {
		t.Fatalf("clienttest: %s dev: %v", binary, err)
	}
	n.Client, err = client.Dial(n.Addr, o.Client)
	if err != nil {
		t.Fatalf("clienttest: %v", err)
	}
	t.Cleanup(func() { _ = n.Client.Close() }) // the node is killed next
	return n
}

// launch starts a node and waits for its addresses.
func launch(t testing.TB, cmd *exec.Cmd) (*Node, error) {
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	endWithParent(cmd)
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	kill := func() { _ = cmd.Process.Kill() } // it may have ended already
	t.Cleanup(func() {
		kill()
		_ = cmd.Wait() // the error only says that the process was killed
	})
	defer time.AfterFunc(startWithin, kill).Stop()
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		return nil, fmt.Errorf("it ended, or was not ready within %s; see its log", startWithin)
	}
	go func() { _, _ = io.Copy(io.Discard, stdout) }()
	match := readyLine.FindStringSubmatch(line)
	if match == nil {
		return nil, fmt.Errorf("its first line is %q, want the addresses of a node without TLS", line)
	}
	return &Node{Addr: match[1], URL: match[2]}, nil
}
