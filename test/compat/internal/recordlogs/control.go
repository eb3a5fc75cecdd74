package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/shardtest"
)

// controlGroup applies commands to a control group. After the first error it does nothing.
type controlGroup struct {
	state catalog.State
	index uint64
	now   policy.Time
	err   error
}

var founder = catalog.Node{ID: "n1", Replica: "n1@0000000000000001", PeerAddress: "n1:7000", Boot: 1}

func newControlGroup(shards uint32) *controlGroup {
	g := &controlGroup{state: shardtest.NewMem(), now: shardtest.Start}
	g.apply(&catalog.FoundCluster{Incarnation: 7, Shards: shards, Founders: []catalog.Node{founder}})
	return g
}

// apply applies a command that must be accepted.
func (g *controlGroup) apply(c catalog.Command) { g.expect(nil, c) }

// expect applies a command that must get a verdict.
func (g *controlGroup) expect(verdict error, c catalog.Command) {
	if g.err != nil {
		return
	}
	g.index++
	entry := &catalog.Entry{Index: g.index, Stamp: g.now, Commands: []catalog.Command{c}}
	results, err := catalog.Apply(g.state, entry)
	if err == nil && !errors.Is(results[0].Err, verdict) {
		err = fmt.Errorf("the verdict is %v, want %v", results[0].Err, verdict)
	}
	if err != nil {
		g.err = fmt.Errorf("index %d, %T: %w", g.index, c, err)
	}
}

func (g *controlGroup) register(id string, kind catalog.OperationKind, p catalog.OperationParams, w *controlops.Work) {
	// Apply only compares hashes, and one hash for all compresses.
	g.apply(&catalog.RegisterOperation{ID: id, Hash: [32]byte{1}, Kind: kind, Params: p, Work: w, Actor: "ada", Reason: "test"})
}

// cancellationsEvict cancels more operations of one namespace than a history holds. Version 7 counts the cancellations
// against the cluster's history, and so forgets an operation on the cluster.
func cancellationsEvict() error {
	g := newControlGroup(1)
	g.register("snapshot", catalog.Snapshot, catalog.OperationParams{Group: 1}, nil)
	g.apply(&catalog.FinishOperation{ID: "snapshot", State: catalog.OperationCancelled})
	work := controlops.Work{Kind: controlops.Purge, Namespace: "tenant"}
	for i := range catalog.MaxOperations + 5 {
		id := fmt.Sprint("purge-", i)
		g.register(id, catalog.OperationKind(work.Kind), catalog.OperationParams{}, &work)
		g.register("cancel-"+id, catalog.CancelOperation, catalog.OperationParams{Operation: id}, nil)
		g.apply(&catalog.RecordTargets{
			ID: id, ExpectVersion: 2, Targets: []catalog.OperationTarget{{Group: 1, State: catalog.TargetCancelled}},
		})
	}
	_, kept, err := catalog.GetOperation(g.state, "snapshot")
	if kept {
		err = errors.New("the cluster's operation was not evicted")
	}
	return errors.Join(g.err, err)
}

// exportLaneOperations pauses a destination that dead letters are exported to, which concerns every shard. One shard
// reports that it was paused already.
func exportLaneOperations() error {
	g := newControlGroup(2)
	spec := catalog.Destination{Name: "archive", Lane: catalog.LaneLimits{Spread: 1}}
	g.apply(&catalog.ApplyDestination{Namespace: "tenant", Spec: spec})
	spec.Name, spec.DeadLetter.Export = "orders", "archive"
	g.apply(&catalog.ApplyDestination{Namespace: "tenant", Spec: spec})
	g.register("snapshot", catalog.Snapshot, catalog.OperationParams{Group: 1}, nil)
	work := controlops.Work{Kind: controlops.PauseLane, Namespace: "tenant", Destination: "archive", AllSlots: true}
	g.register("pause", catalog.OperationKind(work.Kind), catalog.OperationParams{}, &work)
	g.apply(&catalog.RecordTargets{ID: "pause", ExpectVersion: 1, Targets: []catalog.OperationTarget{
		{Group: 1, State: catalog.TargetCompleted, Matched: 1, Applied: 1},
		{Group: 2, State: catalog.TargetRejected, Matched: 1, Skipped: 1, Detail: strings.Repeat("é", catalog.MaxDetailBytes)},
	}})
	return g.err
}
