package cli

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
)

func TestWorkerExample(t *testing.T) {
	worker := programs.Built(t, "examples/worker")
	node := realnode.Start(t)
	node.CLI("stream", "apply", "orders")
	node.CLI("subscription", "apply", "workers", "--stream", "orders")
	node.CLI("stream", "publish", "orders", "--payload", "not JSON")
	c := node.Dial(client.Options{})
	publishOrders(t, c, 30)

	p := start(t, exec.Command(worker, "-addr", node.GRPC))
	lines := map[string]bool{}
	for range 30 {
		lines[p.nextLine()] = true
	}
	p.stop()
	if len(lines) != 30 || !lines[`0-31 billed "ada" 1`] {
		t.Errorf("printed %v", lines)
	}
	s, err := getSubscription(t.Context(), c, "workers")
	if n := s.GetTotals(); err != nil || n.GetAcked() != 30 || n.GetNacked() != 1 || s.GetDlqDepth() != 1 {
		t.Errorf("got %v, %v; want 30 acks, and one dead letter without retries", s, err)
	}
}

func TestProjectionExample(t *testing.T) {
	projection := programs.Built(t, "examples/projection")
	state := filepath.Join(t.TempDir(), "totals.json")
	node := realnode.Start(t)
	node.CLI("stream", "apply", "orders")
	// The long tick keeps an idle commit from coming before the kill.
	node.CLI("subscription", "apply", "totals", "--stream=orders", "--type=event_store", "--tick-interval=60", "--lease=1h")
	c := node.Dial(client.Options{})
	run := func(name string, first, lastRepeated, last int) *process {
		p := start(t, exec.Command(projection, "-addr", node.GRPC, "-name", name, "-state", state))
		for i := first; i <= last; i++ {
			want := fmt.Sprintf(`0-%d "ada" has %d`, i, i)
			if i <= lastRepeated {
				want = fmt.Sprintf("0-%d repeated", i)
			}
			if got := p.nextLine(); got != want {
				t.Fatalf("printed %q, want %q", got, want)
			}
		}
		return p
	}
	publishOrders(t, c, 25)
	check(t, run("first", 1, 0, 25).Kill())
	publishOrders(t, c, 2)
	run("first", 21, 25, 27).stop()
	// After a clean stop nothing is repeated, and another name need not wait for the lease.
	publishOrders(t, c, 1)
	run("second", 28, 0, 28).stop()
}
