package compat

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/streamload"
	"github.com/sealane/sealane/test/support/testwait"
)

// loadedCluster is three nodes under load from the Go client. From version 8 on the load includes a stream with a
// subscription of each type.
type loadedCluster struct {
	*robustness.Run
	t *testing.T
}

func startLoadedCluster(t *testing.T, r release) loadedCluster {
	run, err := robustness.StartRun(t.Context(), robustness.RunOptions{
		ClusterOptions: clusterOptions(t, r.binary(t), 3),
		Seed:           1, PerSecond: 150, ProbeEvery: 100 * time.Millisecond, Registers: 2, Readers: 2, WholeClient: true,
	})
	must(t, err)
	t.Cleanup(func() { must(t, run.Close()) })
	run.Load.Reorders.Store(r.version < 9)
	logOnFailure(t, run.Cluster)
	awaitVersion(t, run.Cluster, r.version)
	if r.version.Has(rules.Streams) {
		must(t, run.Subscribe(step(t), streamload.Options{
			Partitions: shards, Publishers: 1, Batch: 5, Pause: 250 * time.Millisecond,
			Groups: 1, Consumers: 2, Lease: 6 * time.Second, KillEvery: 201, Mirror: true,
		}))
	}
	c := loadedCluster{run, t}
	c.workAndCompare()
	return c
}

// replace restarts a node with another binary, lets the cluster work and compares the replicas.
func (c loadedCluster) replace(m *robustness.Member, p program, flags ...string) {
	c.t.Helper()
	c.t.Logf("%s restarting %s as %s %v", time.Now().Format("15:04:05.000"), m.ID, p, flags)
	c.Use(string(p), flags...)
	must(c.t, c.Restart(step(c.t), m))
	// With one shard led by each node, each build applies what the other proposed.
	for shard, leader := range c.Members() {
		must(c.t, c.Transfer(step(c.t), uint32(shard), leader.ID))
	}
	c.workAndCompare()
}

func (c loadedCluster) workAndCompare() {
	c.t.Helper()
	c.work()
	compareShards(c.t, c.Cluster)
}

func (c loadedCluster) work() {
	c.t.Helper()
	want := len(c.Load.Submitted()) + 150
	testwait.NoError(c.t, "more submits", func() error {
		if n := len(c.Load.Submitted()); n < want {
			return fmt.Errorf("the load stopped at %d submits, want %d", n, want)
		}
		return nil
	})
}

// compareShards requires an equal digest of every shard from every node.
func compareShards(t *testing.T, c *robustness.Cluster) {
	t.Helper()
	op, err := c.VerifyDigests(step(t))
	must(t, err)
	if equal, want := equalDigests(op), shards*len(c.Members()); equal != want {
		t.Fatalf("%d equal digests, want %d: %v", equal, want, op)
	}
}

// equalDigests counts the digests of those groups in which every replica has the same.
func equalDigests(op *sealanev1.Operation) (equal int) {
	for _, target := range op.GetTargets() {
		if !slices.ContainsFunc(target.GetDigests(), func(d *sealanev1.ReplicaDigest) bool { return d.GetState() != "EQUAL" }) {
			equal += len(target.GetDigests())
		}
	}
	return equal
}

// audit ends the load and compares the ledger with what the client was told and the receiver saw. No call may have
// failed.
func (c loadedCluster) audit() {
	c.t.Helper()
	e, err := c.Finish(c.t.Context(), rand.New(rand.NewPCG(1, 1)))
	c.t.Log(c.Summary(nil, e))
	must(c.t, err)
	for _, finding := range c.Findings(e) {
		c.t.Error(finding)
	}
	if failures := c.Load.Failures(); len(failures) > 0 {
		c.t.Errorf("calls of the client failed: %q", failures)
	}
}

// compareControl requires an equal digest of the control group from every node. Only a repair lists those digests; the
// status does not show a replica that a comparison missed. A repair that finds a difference removes it and says so in
// its note, so there must be no note.
func compareControl(t *testing.T, c *robustness.Cluster) {
	t.Helper()
	op, err := c.Operate(step(t), "compare the control group", func(q *sealanev1.CreateOperationRequest) {
		q.Parameters = &sealanev1.CreateOperationRequest_RepairReplicas{RepairReplicas: &sealanev1.RepairReplicas{ControlGroup: true}}
	})
	must(t, err)
	if targets := op.GetTargets(); len(targets) != 1 || targets[0].GetNote() != "" || equalDigests(op) != len(c.Members()) {
		t.Fatalf("want %d equal digests of the control group and no repair: %v", len(c.Members()), op)
	}
}

// compareControlAndStop compares the control group, stops all nodes and verifies their directories. Every node must run
// the current build, where the digest operation also starts a comparison of the control group. Nodes that stop together
// hand leaderships over, so only some of the directories may be at the same entry.
func (c loadedCluster) compareControlAndStop(p program) {
	c.t.Helper()
	began := time.Now()
	testwait.NoError(c.t, "a comparison of the control group", func() error {
		compareShards(c.t, c.Cluster)
		view, err := c.Admin.Cluster().GetCluster(step(c.t), &sealanev1.GetClusterRequest{})
		control := view.GetCluster().GetControlGroup()
		if err == nil && (control.GetVerifiedAt().AsTime().Before(began) || control.GetDiverged() || control.GetTrouble() != "") {
			err = fmt.Errorf("the control group was not found equal since %s: %v", began, control)
		}
		return err
	})
	compareControl(c.t, c.Cluster)
	for _, m := range c.Members() {
		must(c.t, m.Signal(syscall.SIGTERM))
	}
	byIndex := map[uint64]string{}
	for _, m := range c.Members() {
		must(c.t, m.AwaitEnd(step(c.t)))
		control := p.verify(c.t, m.Dir).Groups[0]
		if other, ok := byIndex[control.DurableApplied]; control.Digest == "" || ok && other != control.Digest {
			c.t.Fatalf("%s has %+v, another node the digest %s", m.ID, control, other)
		}
		byIndex[control.DurableApplied] = control.Digest
	}
}
