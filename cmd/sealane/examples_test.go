package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// mustRun runs a command line that must succeed, and returns its standard output.
func mustRun(t *testing.T, addr, stdin, line string) string {
	t.Helper()
	var out, errOut strings.Builder
	a := &cli.App{In: strings.NewReader(stdin), Out: &out, Err: &errOut, Now: time.Now, Env: []string{"SEALANE_ADDR=" + addr}}
	if code := run(a, strings.Fields(line+" --timeout 1m")); code != cli.ExitDone {
		t.Fatalf("%s: exit %d\n%s", line, code, &errOut)
	}
	return out.String()
}

func publishOrders(t *testing.T, c *client.Client, n int) {
	t.Helper()
	entries := make([]client.Entry, n)
	for i := range entries {
		entries[i] = client.Entry{Stream: "orders", Payload: []byte(`{"customer": "ada", "cents": 1}`)}
	}
	if _, err := c.PublishBatch(t.Context(), entries); err != nil {
		t.Fatal(err)
	}
}

func (p *process) stopCleanly(t *testing.T) {
	t.Helper()
	p.signal(t, syscall.SIGTERM)
	if log := p.wait(t); !p.cmd.ProcessState.Success() {
		t.Fatalf("%s\n%s", p.cmd.ProcessState, log)
	}
}

func TestExamples(t *testing.T) {
	skipIfShort(t)
	dir := t.TempDir()
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s",
		"-o", dir, "../../examples/worker", "../../examples/projection")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	t.Run("worker", func(t *testing.T) {
		addr := startNode(t).GRPCAddr()
		mustRun(t, addr, "", "stream apply orders")
		mustRun(t, addr, "", "subscription apply workers --stream orders")
		mustRun(t, addr, "not JSON", "stream publish orders")
		c := dialTest(t, addr)
		publishOrders(t, c, 30)
		p := startProgram(t, filepath.Join(dir, "worker"), "", "-addr", addr)
		lines := map[string]bool{}
		for range 30 {
			lines[p.line(t)] = true
		}
		p.stopCleanly(t)
		if len(lines) != 30 || !lines[`0-31 billed "ada" 1`] {
			t.Errorf("printed %v", lines)
		}
		s, err := getSubscription(t.Context(), c, "workers")
		if n := s.GetTotals(); err != nil || n.GetAcked() != 30 || n.GetNacked() != 1 || s.GetDlqDepth() != 1 {
			t.Errorf("got %v, %v; want 30 acks, and one dead letter without retries", s, err)
		}
	})

	t.Run("projection", func(t *testing.T) {
		addr := startNode(t).GRPCAddr()
		mustRun(t, addr, "", "stream apply orders")
		// The long tick keeps an idle commit from coming before the kill.
		mustRun(t, addr, "", "subscription apply totals --stream orders --type event_store --tick-interval 60 --lease 1h")
		c := dialTest(t, addr)
		run := func(name string, first, lastRepeated, last int) *process {
			p := startProgram(t, filepath.Join(dir, "projection"), "",
				"-addr", addr, "-name", name, "-state", filepath.Join(dir, "totals.json"))
			for i := first; i <= last; i++ {
				want := fmt.Sprintf(`0-%d "ada" has %d`, i, i)
				if i <= lastRepeated {
					want = fmt.Sprintf("0-%d repeated", i)
				}
				if got := p.line(t); got != want {
					t.Fatalf("printed %q, want %q", got, want)
				}
			}
			return p
		}
		publishOrders(t, c, 25)
		p := run("first", 1, 0, 25)
		p.signal(t, syscall.SIGKILL)
		p.wait(t)
		publishOrders(t, c, 2)
		run("first", 21, 25, 27).stopCleanly(t)
		// After a clean stop nothing is repeated, and another name need not wait for the lease.
		publishOrders(t, c, 1)
		run("second", 28, 0, 28).stopCleanly(t)
	})
}
