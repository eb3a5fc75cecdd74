package openapi

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// The guide runs its examples on one node without TLS. Here they need a key, and their node is killed during a read.
func TestJavaExamplesSurviveAKill(t *testing.T) {
	testscale.Check(t)
	classes := t.TempDir()
	classPath := programs.Files(t, "java-libraries") + "/*:" + classes
	sources, err := filepath.Glob(filepath.Join(programs.Root(t), "examples/java/*.java"))
	check(t, err)
	realnode.Run(t, command(t, "javac", append([]string{"-cp", classPath, "-d", classes}, sources...)...))

	c := startCluster(t)
	c.CLI("stream", "apply", "orders")
	c.CLI("subscription", "apply", "workers", "--stream", "orders")
	define := c.Command("destination", "apply", "-f", "-")
	define.Stdin = strings.NewReader(`{"name": "shop", "stream": {"name": "orders"}}`)
	realnode.Run(t, define)

	credentials := c.credentials()
	java := func(class string, args ...string) *exec.Cmd {
		cmd := command(t, "java", append([]string{"-cp", classPath, class, strings.Join(c.urls, ",")}, args...)...)
		cmd.Env = append(cmd.Env, credentials...)
		return cmd
	}
	untrusting := java("Submit", "shop", "order-0", "{}")
	untrusting.Env = slices.DeleteFunc(untrusting.Env, func(v string) bool { return strings.HasPrefix(v, "CA_FILE=") })
	if out, err := untrusting.Output(); err == nil || !strings.HasPrefix(string(out), "not accepted") {
		t.Errorf("without the CA, the submit printed %q: %v", out, err)
	}
	worker := realnode.Background(t, java("Worker", "workers"))
	submit := func(order int) string {
		out := realnode.Run(t, java("Submit", "shop", fmt.Sprint("order-", order), fmt.Sprintf(`{"id": %d}`, order)))
		worker.Await(t, fmt.Sprintf("handled order %d ", order))
		return out
	}
	before := submit(1)
	c.Nodes[0].Kill()
	if again := submit(1); again != before {
		t.Errorf("the same submit printed %q, and %q after the kill", before, again)
	}
	submit(2)
	check(t, worker.Signal(syscall.SIGTERM))
	worker.Await(t, "stopped")
}
