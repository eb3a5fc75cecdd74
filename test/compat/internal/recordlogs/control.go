package main

import (
	"errors"
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/shardtest"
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
