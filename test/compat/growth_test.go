package compat

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

const (
	grownNodes  = 7
	grownShards = 64
)

// growingCluster is a cluster under load that began as one node of the last release.
type growingCluster struct {
	*robustness.Run
	t       *testing.T
	current program
	random  *rand.Rand
	kept    map[string]string // the message ID of one idempotency key, by destination
}

// TestGrowth does not run in parallel, because its nodes miss their deadlines if other clusters share two cores.
func TestGrowth(t *testing.T) {
	testscale.OnlyFull(t, "it runs seven nodes with 64 shards")
	r := lastRelease[0]
	t.Run(r.name, func(t *testing.T) { testGrowth(t, r) })
}

func testGrowth(t *testing.T, r release) {
	run, err := robustness.StartRun(t.Context(), robustness.RunOptions{
		ClusterOptions: clusterOptions(t, r.binary(t), 1),
		Seed:           1, PerSecond: 30, ProbeEvery: 500 * time.Millisecond, Registers: 1, Readers: 1,
	})
	must(t, err)
	t.Cleanup(func() { must(t, run.Close()) })
	logOnFailure(t, run.Cluster)
	c := &growingCluster{run, t, currentBinary(t), rand.New(rand.NewPCG(1, 1)), map[string]string{}}
	awaitVersion(t, c.Cluster, r.version)
	c.repeatSubmit(c.Admin, "hold")

	c.Use(string(c.current))
	c.killAndStart(c.Member("n1"))
	awaitVersion(t, c.Cluster, rules.Newest)
	for n := 2; n <= grownNodes; n++ {
		_, err := c.Join(step(t), fmt.Sprint("n", n))
		must(t, err)
	}
	c.awaitTolerance(1)
	addShards := func(to uint32) {
		c.operateUnderKills(func(q *sealanev1.CreateOperationRequest) {
			q.Parameters = &sealanev1.CreateOperationRequest_AddShards{AddShards: &sealanev1.AddShards{To: to}}
		})
	}
	addShards(16) // these get their last replicas later, and the rest begin with five
	c.operateUnderKills(func(q *sealanev1.CreateOperationRequest) {
		q.Parameters = &sealanev1.CreateOperationRequest_SetReplicas{SetReplicas: &sealanev1.SetReplicas{Replicas: 5}}
	})
	addShards(grownShards)
	c.killPairsUnderLoad()

	e, err := c.Finish(t.Context(), c.random)
	t.Log(c.Summary(nil, e))
	must(t, err)
	for _, finding := range c.Findings(e) {
		t.Error(finding)
	}
	c.restoreAndAudit()
}

// repeatSubmit submits under the same idempotency key at each call, and requires the same message.
func (c *growingCluster) repeatSubmit(through *client.Client, destination string) {
	c.t.Helper()
	m := client.Message{Destination: destination, IdempotencyKey: "kept-" + destination, Payload: []byte("kept")}
	s := audit.Submitted{Key: m.IdempotencyKey, Destination: destination, Payload: sha256.Sum256(m.Payload), Began: time.Now()}
	testwait.NoError(c.t, "the repeated submit", func() error {
		a, err := through.Submit(step(c.t), m)
		s.MessageID, s.Position, s.Ended, s.Verdict = a.MessageID, a.Position, time.Now(), audit.WasAccepted
		return err
	})
	switch first := c.kept[destination]; first {
	case "":
		c.kept[destination] = s.MessageID
		c.Include(s)
	case s.MessageID:
	default:
		c.t.Errorf("one idempotency key of %s has made %s and %s", destination, first, s.MessageID)
	}
}

func (c *growingCluster) killAndStart(m *robustness.Member) {
	must(c.t, c.Kill(m))
	must(c.t, c.Launch(m))
	must(c.t, m.Ready(step(c.t)))
	c.repeatSubmit(c.Admin, "hold")
}

// operateUnderKills kills a node while an operation runs.
func (c *growingCluster) operateUnderKills(fill func(*sealanev1.CreateOperationRequest)) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Minute)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := c.Operate(ctx, "grow", fill)
		ended <- err
	}()
	_, err := c.AwaitWritable(ctx, time.Now().Add(time.Second))
	must(c.t, err)
	c.killAndStart(c.Pick(c.random))
	must(c.t, <-ended)
	c.repeatSubmit(c.Admin, "hold")
}

func (c *growingCluster) awaitTolerance(nodes uint32) {
	c.t.Helper()
	testwait.NoError(c.t, "the replicas", func() error {
		out, err := c.Admin.Cluster().GetCluster(step(c.t), &sealanev1.GetClusterRequest{})
		if now := out.GetCluster(); err == nil && now.GetToleratedNodeFailures() != nodes {
			err = fmt.Errorf("%d nodes may fail, want %d: %v", now.GetToleratedNodeFailures(), nodes, now.GetFindings())
		}
		return err
	})
}

// killPairsUnderLoad kills two nodes at a time, and requires every shard to take a message without them.
func (c *growingCluster) killPairsUnderLoad() {
	wide := &sealanev1.Destination{
		Name:        "wide",
		Adapter:     &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: c.Receiver.URL() + "/wide"}},
		Lane:        &sealanev1.LaneLimits{Spread: grownShards, MaxInFlight: 2 * grownShards},
		Retry:       &sealanev1.RetryPolicy{MaxAttempts: 20, MaxBackoff: durationpb.New(time.Second)},
		Uncertainty: &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_retry, MaxRetries: 10, AcceptDuplicates: true},
	}
	testwait.NoError(c.t, "a destination in every shard", func() error {
		_, err := c.Admin.Destinations().ApplyDestination(step(c.t), &sealanev1.ApplyDestinationRequest{Destination: wide})
		return err
	})
	// Admin was given only n1, and a client of one node looks for others only twice a minute. Growing can take less.
	sender, err := c.Client(client.Options{RetryFor: 10 * time.Second})
	must(c.t, err)
	defer sender.Close()
	c.repeatSubmit(sender, "wide")
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	load := &robustness.Load{
		Pick:    func(*rand.Rand) robustness.Submitter { return sender },
		Streams: []robustness.Stream{{Destination: "wide"}}, PerSecond: 40, Workers: 40, Seed: 2,
	}
	load.Run(ctx, c.t.Context())
	for _, pair := range [][2]string{{"n1", "n2"}, {"n3", "n7"}, {"n4", "n5"}} {
		c.awaitTolerance(2)
		for _, id := range pair {
			must(c.t, c.Kill(c.Member(id)))
		}
		killed := time.Now()
		testwait.NoError(c.t, "every shard takes a message", func() error { return checkAllWritten(load, killed) })
		c.repeatSubmit(sender, "wide")
		_, err := c.Recover(c.t.Context(), c.random)
		must(c.t, err)
	}
	stop()
	load.Wait()
	c.Include(load.Submitted()...)
}

func checkAllWritten(load *robustness.Load, since time.Time) error {
	written := map[uint16]bool{}
	for _, s := range load.Submitted() {
		if p, err := record.ParsePosition(s.Position); err == nil && s.Began.After(since) {
			written[p.Shard] = true
		}
	}
	if len(written) < grownShards {
		return fmt.Errorf("only %d shards have", len(written))
	}
	return nil
}

func (c *growingCluster) restoreAndAudit() {
	backup := filepath.Join(c.t.TempDir(), "backup")
	c.current.call(c.t, c.Member("n1").Site.GRPC, "backup", "create", backup)
	for _, m := range c.Members() {
		must(c.t, c.Kill(m))
	}
	restored, first := newSingleNode(c.t, c.current)
	c.current.run(c.t, "backup", "restore", backup, "--data-dir", first.Dir, "--node-id", first.ID)
	must(c.t, restored.Start(step(c.t)))
	c.current.call(c.t, first.Site.GRPC, "cluster", "resume", "--reason", "test")
	admin, err := restored.Client(client.Options{})
	must(c.t, err)
	defer admin.Close()
	for destination := range c.kept {
		c.repeatSubmit(admin, destination)
	}
	report, err := robustness.Audit(step(c.t), admin.Query(), c.Submitted(), c.Receiver.Requests())
	must(c.t, err)
	if report.Failed() {
		c.t.Errorf("the audit of the restored cluster fails:\n%s", report)
	}
}
