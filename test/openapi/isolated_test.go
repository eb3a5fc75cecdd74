package openapi

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
)

// The node has a network of its own, so its ports are always free.
const isolatedURL = "http://127.0.0.1:7451"

// isolatedNode runs in a network namespace that has only its own loopback interface. Generated definitions name
// arbitrary hosts, and nothing may be sent to those, not even a DNS query.
type isolatedNode struct {
	*realnode.Process
	t   *testing.T
	dir string
}

func startIsolatedNode(t *testing.T) *isolatedNode {
	for _, program := range []string{"unshare", "nsenter", "ip", "curl"} {
		programs.Find(t, program)
	}
	if os.Geteuid() != 0 {
		t.Skip("a network namespace needs root")
	}
	dir := t.TempDir()
	// With a proxy and with private destinations allowed, the node neither resolves nor dials a destination's host. It
	// connects only to the proxy's port, where nothing listens.
	cmd := exec.Command("unshare", "--net", "sh", "-ec", `ip link set lo up; exec "$@"`, "sh",
		programs.Sealane(t), "serve", "--node-id=n1", "--data-dir=data", "--shards=2", "--min-free-bytes=0",
		"--http-addr="+strings.TrimPrefix(isolatedURL, "http://"),
		"--egress-proxy=http://127.0.0.1:9", "--allow-private-destinations")
	cmd.Dir = dir
	// Go's own resolver cannot leave the namespace, while the C library's may ask a service of the host.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GODEBUG=netdns=go"}
	node := &isolatedNode{realnode.Background(t, cmd), t, dir}
	node.Await(t, realnode.ReadyLine)

	links := realnode.Run(t, node.command(t.Context(), "ip", "-oneline", "link", "show", "up"))
	if strings.Count(links, "\n") != 1 || !strings.Contains(links, "LOOPBACK") {
		t.Fatalf("the node is not isolated. It has the interfaces:\n%s", links)
	}
	return node
}

// command prepares a program that runs in the node's network.
func (n *isolatedNode) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--net", "--target", fmt.Sprint(n.PID())}, args...)...)
	cmd.Dir = n.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + n.dir, "PYTHONHASHSEED=0", "COLUMNS=160"}
	return cmd
}

// call makes a request such as "PUT streams/orders", which must succeed. It returns a function that finds a text field
// anywhere in the response.
func (n *isolatedNode) call(request, body string) func(field string) string {
	method, path, _ := strings.Cut(request, " ")
	response := realnode.Run(n.t, n.command(n.t.Context(),
		"curl", "-sS", "--fail-with-body", "-X", method, isolatedURL+"/v1/"+path, "-d", body))
	return func(field string) string {
		found := regexp.MustCompile(`"` + field + `": *"([^"]+)"`).FindStringSubmatch(response)
		if found == nil {
			n.t.Fatalf("%s has no %s: %s", request, field, response)
		}
		return found[1]
	}
}
