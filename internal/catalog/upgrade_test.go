package catalog_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
)

var clusterKey = []byte{0x02}

// raise is the command that takes a cluster to version 8, confirmed by its first n founders.
func raise(n int) *catalog.RaiseVersion {
	c := &catalog.RaiseVersion{To: 8}
	for _, f := range founders(n) {
		c.Confirmed = append(c.Confirmed, f.Replica)
	}
	return c
}

func (g *group) wantVersions(apply, feature uint32) {
	g.t.Helper()
	if c, _, err := catalog.GetCluster(g.st); err != nil || c.ApplyVersion != apply || c.FeatureVersion != feature {
		g.t.Fatalf("%+v %v, want apply version %d and feature version %d", c, err, apply, feature)
	}
}

func TestRaiseVersion(t *testing.T) {
	newGroup(t).refused(raise(3), catalog.ErrNotFounded)
	g := foundedGroup(t, 3, 2)
	if b, _, _ := g.st.Get(clusterKey); bytes.Contains(b, []byte("version")) {
		t.Errorf("the record has new fields at version 7: %s", b)
	}
	g.refused(raise(2), catalog.ErrStale)
	g.refused(&catalog.OpenFeatures{Version: 8}, catalog.ErrStale)
	g.must(&catalog.SetNodeState{Node: "n03", State: catalog.NodeRemoved, Gone: true})
	g.must(raise(2))
	g.wantVersions(8, 0)
	g.must(&catalog.OpenFeatures{Version: 8})
	for _, c := range []catalog.Command{
		raise(0), &catalog.RaiseVersion{To: 7}, &catalog.OpenFeatures{Version: 8}, &catalog.OpenFeatures{Version: 7},
	} {
		g.refused(c, nil)
	}
	g.wantVersions(8, 8)

	last := []uint64{20, 5, 5}
	restore := &catalog.RestoreCluster{From: 7, Incarnation: 8, Last: last, First: catalog.FirstIndex(last), Founder: founder("n1", 9)}
	must(t, catalog.Restore(g.st, &catalog.Entry{Index: restore.First}, restore))
	g.wantVersions(8, 0)
}

func TestUnsupportedVersionStopsTheGroup(t *testing.T) {
	g := foundedGroup(t, 1, 1)
	stops := func(c catalog.Command) {
		t.Helper()
		_, err := catalog.Apply(g.st, &catalog.Entry{Index: 2, Commands: []catalog.Command{c}})
		if !errors.Is(err, catalog.ErrUnknownCommand) {
			t.Errorf("%T: %v", c, err)
		}
	}
	stops(&catalog.RaiseVersion{To: uint32(rules.Newest) + 1})
	must(t, g.st.Set(clusterKey, fmt.Appendf(nil, `{"apply_version":%d}`, rules.Newest+1)))
	stops(&catalog.CreateNamespace{Name: "a"})
}

func TestOldNodeIsRefusedAfterTheRaise(t *testing.T) {
	g := foundedGroup(t, 3, 1)
	n := testNode("n04", 1)
	n.LogVersion = 3
	if r := g.run(raise(3), &catalog.RegisterNode{Node: n})[1]; !errors.Is(r.Err, catalog.ErrUpgradeRequired) {
		t.Errorf("in the entry of the raise: %+v", r)
	}
	g.refused(&catalog.RegisterNode{Node: testNode("n01", 1)}, catalog.ErrUpgradeRequired)
	n.LogVersion = 4
	g.must(&catalog.RegisterNode{Node: n})

	toNine := raise(3)
	toNine.To = 9
	toNine.Confirmed = append(toNine.Confirmed, n.Replica)
	g.must(toNine)
	n.Boot++
	g.refused(&catalog.RegisterNode{Node: n}, catalog.ErrUpgradeRequired)
	n.LogVersion = 5
	g.must(&catalog.RegisterNode{Node: n})
}

func TestMaintenanceOperations(t *testing.T) {
	type params = catalog.OperationParams
	g := foundedGroup(t, 3, 2)
	upgrade, repair := register("u", controlops.UpgradeCluster, params{}), register("r", controlops.RepairReplicas, params{AllShards: true})
	g.refused(upgrade, catalog.ErrUpgradeRequired)
	g.refused(repair, catalog.ErrUpgradeRequired)
	g.must(raise(3))
	g.must(upgrade)
	if got := groupsOf(g.must(repair).Operation); !slices.Equal(got, []uint32{0, 1, 2}) {
		t.Errorf("a repair of everything has the targets %v", got)
	}
	g.must(register("control", controlops.RepairReplicas, params{From: "n02"}))
	g.refused(register("x", controlops.RepairReplicas, params{Group: 3}), catalog.ErrNoSuchGroup)
	g.refused(register("x", controlops.RepairReplicas, params{Group: 1, From: "n09"}), catalog.ErrNodeNotFound)
	g.refused(register("x", controlops.RepairReplicas, params{AllShards: true, From: "n02"}), catalog.ErrInvalid)
}

// With the cluster's history full, a cancellation in a namespace evicts from it at version 7 only.
func TestCancellationsStayInNamespace(t *testing.T) {
	g := workGroup(t)
	snapshots := 0
	fill := func(n int) {
		for range n {
			id := fmt.Sprint("snapshot-", snapshots)
			snapshots++
			g.must(register(id, controlops.Snapshot, catalog.OperationParams{Group: 1}))
			g.must(&catalog.FinishOperation{ID: id, State: catalog.OperationCancelled})
		}
	}
	cancel := func(id string) {
		o := g.must(order(id, controlops.Work{Kind: controlops.Replay, Filter: controlops.Filter{Destination: "d"}})).Operation
		g.must(register("cancel-"+id, controlops.CancelOperation, catalog.OperationParams{Operation: id}))
		for i := range o.Targets {
			o.Targets[i].State = catalog.TargetCancelled
		}
		g.must(&catalog.RecordTargets{ID: id, ExpectVersion: o.Version + 1, Targets: o.Targets})
	}
	wantKept := func(id string, want bool) {
		t.Helper()
		if _, ok, err := catalog.GetOperation(g.st, id); err != nil || ok != want {
			t.Errorf("%s is kept: %t, want %t (%v)", id, ok, want, err)
		}
	}
	fill(catalog.MaxOperations)
	cancel("old")
	wantKept("snapshot-0", false)
	g.must(raise(3))
	cancel("new")
	wantKept("snapshot-1", true)
	fill(catalog.MaxOperations + 1) // fails on an index entry that outlives the cancellation from version 7
	wantKept("cancel-old", false)
	wantKept("cancel-new", true)
}
