package history

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// The kept data has the addresses of the nodes and of the receiver, so those are fixed. The port of the receiver also
// keeps two runs from working at once.
const (
	nodeAddress     = "127.0.0.1:78%s%d" // with the node's number and that of the listener
	receiverAddress = "127.0.0.1:7800"
)

// The age of the kept data must not decide which step meets the daily comparison.
const (
	compareNever  = "--verify-interval=0s"
	compareAlways = "--verify-interval=1s"
)

// cluster is the nodes of one step, with their receiver.
type cluster struct {
	b        *testing.B
	report   *testing.B // takes the figures: b, or the running part of it
	ctx      context.Context
	dir      string
	binary   string
	nodes    realnode.Cluster
	client   *client.Client
	receiver *receiver
	meter    meter
	loaded   int // items of all loads so far; the receiver tells them apart by their numbers
	// spareLargest keeps the load away from the largest customer.
	spareLargest bool
}

// newCluster prepares the nodes of a stage in an empty directory.
func newCluster(b *testing.B, s stage) *cluster {
	c := &cluster{b: b, ctx: b.Context(), dir: filepath.Join(dataRoot(), "scratch"), binary: programs.Sealane(b)}
	c.report = b
	if s.released {
		c.binary = *release
	}
	c.receiver = startReceiver(b)
	must(b, os.RemoveAll(c.dir))
	must(b, os.MkdirAll(c.dir, 0o700))
	b.Cleanup(func() { must(b, os.RemoveAll(c.dir)) })
	_, err := secret.EnsureKeyFile(c.dir)
	must(b, err)
	for i := range s.nodes {
		c.add(fmt.Sprint("n", i+1))
	}
	return c
}

func (c *cluster) keyFile() string { return filepath.Join(c.dir, secret.KeyFileName) }

func (c *cluster) add(id string) *realnode.Node {
	n := realnode.New(c.b)
	n.ID = id
	n.Binary = c.binary
	n.Dir = filepath.Join(c.dir, id)
	n.GRPC = fmt.Sprintf(nodeAddress, id[1:], 0)
	n.HTTP = fmt.Sprintf(nodeAddress, id[1:], 1)
	n.Peer = fmt.Sprintf(nodeAddress, id[1:], 2)
	n.Flags = []string{
		fmt.Sprint("--memory-limit=", memoryLimit), "--allow-loopback-destinations", "--cluster-key", c.keyFile(),
		compareNever, "--profile-addr", fmt.Sprintf(nodeAddress, id[1:], 3),
	}
	log, err := os.Create(filepath.Join(dataRoot(), id+".log"))
	must(c.b, err)
	c.b.Cleanup(func() { must(c.b, errors.Join(n.Process.Kill(), log.Close())) })
	n.Tee = log
	c.meter.watch(&n.Process)
	c.nodes = append(c.nodes, n)
	return n
}

func (c *cluster) start(flags ...string) {
	syscall.Sync() // or the first syncs of the nodes would wait for the files that were copied or compiled
	c.nodes.Start(flags...)
	c.client = c.nodes.Dial(client.Options{})
	c.awaitHealthy()
}

func (c *cluster) stop() {
	must(c.b, c.client.Close())
	for _, n := range c.nodes {
		n.Stop()
	}
}

func (c *cluster) join(ids ...string) {
	for _, id := range ids {
		c.add(id).Start("--join", c.nodes[0].Peer)
	}
	c.awaitHealthy()
}

// restartEach restarts one node after the other with the cluster's binary, as the manual describes it.
func (c *cluster) restartEach() {
	for _, n := range c.nodes {
		n.Stop()
		n.Binary = c.binary
		n.Start()
		c.awaitHealthy()
	}
}

// upgrade includes the comparison that follows every upgrade.
func (c *cluster) upgrade() {
	began := time.Now()
	c.binary = programs.Sealane(c.b)
	c.restartEach()
	c.awaitStatus(func(s *sealanev1.Cluster) error {
		if s.ApplyVersion != uint32(rules.Newest) {
			return fmt.Errorf("upgrade: %s", s.UpgradeStatus)
		}
		return nil
	})
	if len(c.nodes) > 1 {
		c.awaitCompared(began)
	}
}

// run runs a command of the binary as part of the measurement. Without --addr it calls the first node.
func (c *cluster) run(args ...string) string {
	c.b.Helper()
	cmd := exec.CommandContext(c.ctx, c.binary, args...)
	cmd.Env = append(realnode.Environment(), "SEALANE_CLIENT_CONTEXT=none", "SEALANE_ADDR="+c.nodes[0].GRPC)
	var p realnode.Process
	c.meter.watch(&p)
	must(c.b, p.Launch(cmd))
	c.until(func() error {
		select {
		case <-p.Ended():
			return nil
		case <-time.After(reportEvery):
			return fmt.Errorf("%s: %s", strings.Join(args, " "), realnode.LastLines(p.Output(), 1))
		}
	})
	if err := p.Why(); err != nil {
		c.b.Fatalf("%s: %v\n%s", cmd, err, p.Output())
	}
	return p.Output()
}

// idle lets real time pass. The lengths of quiet periods and absences are part of the benchmark's method.
func (c *cluster) idle(d time.Duration) { testwait.Sleep(c.ctx, d) }

const reportEvery = 30 * time.Second

// until repeats a check until it passes, and shows what it waits for. Its limit grows with the history.
func (c *cluster) until(check func() error) {
	c.b.Helper()
	limit := time.Now().Add(5*time.Minute + time.Duration(*messages)*2*time.Millisecond)
	reported := time.Now()
	for err := check(); err != nil; err = check() {
		if time.Now().After(limit) {
			c.b.Fatal(err)
		}
		if time.Since(reported) >= reportEvery {
			progress("waiting: %.300v", err)
			reported = time.Now()
		}
		c.idle(time.Second)
	}
}

func (c *cluster) awaitStatus(check func(*sealanev1.Cluster) error) {
	c.b.Helper()
	c.until(func() error {
		resp, err := c.client.Cluster().GetCluster(c.ctx, &sealanev1.GetClusterRequest{})
		if err != nil {
			return err
		}
		return check(resp.Cluster)
	})
}

func (c *cluster) awaitHealthy() {
	c.b.Helper()
	c.awaitStatus(func(s *sealanev1.Cluster) error {
		tolerant := len(c.nodes) == 1 || s.ToleratedNodeFailures > 0
		if s.Health != sealanev1.ClusterHealth_HEALTHY || !tolerant || len(s.MissingReports) > 0 {
			return fmt.Errorf("%s: %v", s.Health, s.Findings)
		}
		return nil
	})
}

func (c *cluster) awaitCompared(since time.Time) {
	c.awaitStatus(func(s *sealanev1.Cluster) error {
		for _, group := range append(s.Shards, s.ControlGroup) {
			if group.Diverged {
				c.b.Fatalf("the replicas differ: %v", group)
			}
			if group.VerifiedAt.AsTime().Before(since) {
				return fmt.Errorf("shard %d is not compared yet", group.Number)
			}
		}
		return nil
	})
}

// totals returns the counts of a namespace's messages.
func (c *cluster) totals(namespace string) (*sealanev1.MessageTotals, error) {
	overview, err := c.client.In(namespace).Query().GetOverview(c.ctx, &sealanev1.GetOverviewRequest{})
	return overview.GetTotals(), err
}
