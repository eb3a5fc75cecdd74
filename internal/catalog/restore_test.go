package catalog_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func founder(node string, directory int) catalog.Node {
	return catalog.Node{ID: node, Replica: replicaID(node, directory), PeerAddress: "none:0", Boot: 5}
}

// TestRestore: a restored control group has one node, keeps what was registered, has ended what was under way, and is paused until it is resumed, once.
func TestRestore(t *testing.T) {
	g := foundedGroup(t, 3, 4)
	resume := &catalog.RegisterOperation{ID: "r", Kind: controlops.ResumeCluster, Reason: "x"}
	if r := g.one(resume); !errors.Is(r.Err, catalog.ErrNotPaused) {
		t.Errorf("resume of a cluster that was never restored: %+v", r)
	}
	if r := g.one(&catalog.RegisterOperation{ID: "open", Kind: controlops.Snapshot, Params: catalog.OperationParams{AllShards: true}, Reason: "x"}); r.Err != nil {
		t.Fatal(r.Err)
	}
	last := []uint64{9, 5, 5, 5, 2 * 100_000_000_000_000}
	first := catalog.FirstIndex(last)
	c := &catalog.RestoreCluster{From: 7, Incarnation: 8, Backup: "b", Began: 1, Last: last, First: first, Founder: founder("n1", 77)}
	for _, bad := range []catalog.RestoreCluster{{From: 6, Incarnation: 8}, {From: 7, Incarnation: 7}, {From: 7, Incarnation: 8}} {
		bad.Founder = c.Founder
		if err := catalog.Restore(shardtest.NewMem(), &catalog.Entry{Index: first}, &bad); !errors.Is(err, catalog.ErrForeignState) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	must(t, catalog.Restore(g.st, &catalog.Entry{Index: first, Stamp: policy.Time(2000)}, c))
	cluster, _, err := catalog.GetCluster(g.st)
	if err != nil || !cluster.AwaitsResume || cluster.Incarnation != 8 || cluster.Shards != 4 || cluster.RestoredFrom(7) == nil || cluster.RestoredFrom(8) != nil {
		t.Errorf("%+v %v", cluster, err)
	}
	for index, lost := range map[uint64]bool{5: false, 6: true, first - 1: true, first: false} {
		if got := cluster.Lost(1, index) != nil; got != lost {
			t.Errorf("index %d lost: %t, want %t", index, got, lost)
		}
	}
	for _, b := range [][3]uint64{{0, first + 4, 5}, {first + 1, first + 4, 3}, {first + 4, first + 1, 0}} {
		if got := cluster.Behind(b[0], b[1]); got != b[2] {
			t.Errorf("at %d of %d: %d behind, want %d", b[0], b[1], got, b[2])
		}
	}
	nodes, err := catalog.Nodes(g.st)
	placements, perr := catalog.Placements(g.st)
	if err != nil || perr != nil || len(nodes) != 1 || nodes[0].Replica != c.Founder.Replica || len(placements) != 5 || placements[4].State(c.Founder.Replica) != catalog.ReplicaVoter {
		t.Errorf("nodes %+v, placements %+v, %v %v", nodes, placements, err, perr)
	}
	if o, _, err := catalog.GetOperation(g.st, "open"); err != nil || o.State != catalog.OperationCancelled {
		t.Errorf("an open operation is %s: %v", o.State, err)
	}
	r := g.one(resume)
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	target := r.Operation.Targets[0]
	target.State, target.Applied = catalog.TargetCompleted, 1
	if r := g.one(&catalog.AdvanceOperation{ID: "r", ExpectVersion: r.Operation.Version, Target: &target}); r.Err != nil {
		t.Fatal(r.Err)
	}
	if cluster, _, err = catalog.GetCluster(g.st); err != nil || cluster.AwaitsResume {
		t.Errorf("after the resume: %+v %v", cluster, err)
	}
	if r := g.one(&catalog.RegisterOperation{ID: "r2", Kind: controlops.ResumeCluster, Reason: "x"}); !errors.Is(r.Err, catalog.ErrNotPaused) {
		t.Errorf("another resume: %+v", r)
	}
}

// TestRestoredTakesOldIDs: operations name messages of the new cluster and of every one that it was restored from, and of no other.
func TestRestoredTakesOldIDs(t *testing.T) {
	g := workGroup(t)
	for life := range uint64(2) {
		c := &catalog.RestoreCluster{From: 7 + life, Incarnation: 8 + life, Last: make([]uint64, 9), First: 1000, Founder: founder("n1", 77)}
		must(t, catalog.Restore(g.st, &catalog.Entry{Index: 1000}, c))
	}
	for made := uint64(6); made <= 10; made++ {
		purge := order(fmt.Sprint(made), controlops.Work{Kind: controlops.Purge, Messages: []record.MessageID{record.NewMessageID(made, 5, 1, [10]byte{1})}})
		if made < 7 || made > 9 {
			g.refused(purge, catalog.ErrForeignState)
		} else if o := g.must(purge).Operation; !slices.Equal(groupsOf(o), []uint32{6}) {
			t.Errorf("incarnation %d: groups %v", made, groupsOf(o))
		}
	}
}

// TestRestoreKnowsWhatLacks checks that a finished operation stays complete after a restore, unless it progressed in a
// shard after the backup read that shard.
func TestRestoreKnowsWhatLacks(t *testing.T) {
	g := workGroup(t)
	ids := []record.MessageID{record.NewMessageID(7, 0, 1, [10]byte{1}), record.NewMessageID(7, 1, 1, [10]byte{2})}
	for id, last := range map[string]uint64{"whole": 20, "part": 21} {
		o := g.must(order(id, controlops.Work{Kind: controlops.Purge, Messages: ids})).Operation
		g.must(recordStep(o, catalog.OperationTarget{Group: 1, State: catalog.TargetCompleted, LastIndex: 10},
			catalog.OperationTarget{Group: 2, State: catalog.TargetCompleted, LastIndex: last}))
	}
	c := &catalog.RestoreCluster{From: 7, Incarnation: 8, Last: []uint64{90, 10, 20, 0, 0, 0, 0, 0, 0}, First: 1000, Founder: founder("n1", 77)}
	must(t, catalog.Restore(g.st, &catalog.Entry{Index: 1000}, c))
	if o, _, err := catalog.GetOperation(g.st, "whole"); err != nil || o.State != catalog.OperationCompleted || o.Detail != "" {
		t.Errorf("%+v %v", o, err)
	}
	if o, _, err := catalog.GetOperation(g.st, "part"); err != nil || o.State != catalog.OperationOutstanding || !strings.HasSuffix(o.Detail, "missing in shard 1") {
		t.Errorf("%+v %v", o, err)
	}
}
