package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestPrintedDefinitionsApplyAgain(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	for _, c := range []struct{ noun, name, flags string }{
		{"stream", "orders", "--partitions 2 --retention-maxlen 0"},
		{"subscription", "a", "--stream orders --max-retries 0 --enable-dlq=false --retry-delay-seconds 0.25 --attribute x=1"},
		{"subscription", "b", "--stream orders --profile projection --event-types order.*,paid"},
	} {
		mustRun(t, addr, "", c.noun+" apply "+c.name+" "+c.flags)
		get := c.noun + " get " + c.name
		values := func() (lines []string) {
			for line := range strings.Lines(mustRun(t, addr, "", get)) {
				value, _, _ := strings.Cut(line, "#")
				lines = append(lines, strings.TrimSpace(value))
			}
			return lines
		}
		want := values()
		for _, output := range []string{cli.OutputTable, cli.OutputJSON} {
			mustRun(t, addr, mustRun(t, addr, "", get+" -o "+output), c.noun+" apply -f -")
			if got := values(); !slices.Equal(got, want) {
				t.Errorf("%s as %s: got %q, want %q", get, output, got, want)
			}
		}
	}
}

func TestStreamTextCannotControlTheTerminal(t *testing.T) {
	const hostile = "x\x1b[2J\u202e\u009b"
	addr := startNode(t).GRPCAddr()
	mustRun(t, addr, "", "stream apply orders")
	mustRun(t, addr, "", "subscription apply workers --stream orders")
	mustRun(t, addr, hostile+"\xff\n", "stream publish orders")
	all := mustRun(t, addr, "", "subscription consume workers --count 1 --permanent --consumer x\u202e --nack "+hostile)
	if want := `0-1 - "x\x1b[2J\u202e\u009b\xff\n"` + "\n"; all != want {
		t.Errorf("consume printed %q, want %q", all, want)
	}
	list := mustRun(t, addr, "", "dlq list")
	id := strings.Fields(strings.Split(list, "\n")[1])[0]
	for _, line := range []string{"stream read orders", "stream entry orders 0-1", "message get " + id, "dlq get " + id} {
		all += mustRun(t, addr, "", line)
	}
	var refusal strings.Builder
	cli.Failure{Message: hostile, Details: map[string]string{"owner": hostile}}.Print(&refusal)
	for line := range strings.SplitSeq(all+list+refusal.String(), "\n") {
		if cli.Printable(line) != line {
			t.Errorf("printed %q", line)
		}
	}
}

// The leader is killed while leases are held. Their acks, and later publishes and reads, go to the other nodes.
func TestConsumeSurvivesAKilledLeader(t *testing.T) {
	skipIfShort(t)
	var founders []string
	var reserved []net.Listener
	for i := range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		reserved, founders = append(reserved, l), append(founders, fmt.Sprintf("n%d=%s", i, l.Addr()))
	}
	nodes := map[string]*process{}
	for i, founder := range founders {
		id, peer, _ := strings.Cut(founder, "=")
		reserved[i].Close()
		nodes[id] = startProcess(t, "", serveArgs(t.TempDir(),
			"--node-id", id, "--peer-addr", peer, "--initial-cluster", strings.Join(founders, ","))...)
	}
	var addrs []string
	for _, p := range nodes {
		_, rest, ok := strings.Cut(p.line(t), "grpc=")
		if !ok {
			t.Fatal(p.wait(t))
		}
		addrs = append(addrs, strings.Fields(rest)[0])
	}
	c := dialTest(t, strings.Join(addrs, ","))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	eventually := func(try func() error) {
		t.Helper()
		for tick := time.Tick(20 * time.Millisecond); ; <-tick {
			if err := try(); err == nil {
				return
			} else if ctx.Err() != nil {
				t.Fatal(err)
			}
		}
	}
	eventually(func() error {
		_, err := c.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: &sealanev1.Stream{Name: "orders"}})
		if err == nil {
			s := &sealanev1.Subscription{Name: "workers", Stream: "orders"}
			_, err = c.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Subscription: s})
		}
		return err
	})
	publishOrders(t, c, 20)

	var started atomic.Int64
	killed, stopped := make(chan struct{}), make(chan error, 1)
	go func() {
		stopped <- c.Consume(ctx, "workers", func(context.Context, *client.Delivery) error {
			started.Add(1)
			select {
			case <-killed:
			case <-ctx.Done():
			}
			return nil
		}, client.WithConcurrency(20), client.WithLimit(40), client.WithLogger(slog.New(slog.DiscardHandler)))
	}()
	eventually(func() error {
		resp, err := c.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
		for _, shard := range resp.GetCluster().GetShards() {
			if leader := nodes[shard.GetLeader()]; leader != nil && started.Load() == 20 {
				leader.signal(t, syscall.SIGKILL)
				leader.wait(t)
				return nil
			}
		}
		return fmt.Errorf("%d handlers run; cluster: %v, %v", started.Load(), resp, err)
	})
	close(killed)
	publishOrders(t, c, 20)
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	eventually(func() error { // 40 acks from 40 handler calls: nothing was repeated
		if s, err := getSubscription(ctx, c, "workers"); s.GetTotals().GetAcked() != 40 || s.GetPending()+s.GetLag() != 0 {
			return fmt.Errorf("got %v, %v; want 40 acks and nothing left", s, err)
		}
		return nil
	})
}
