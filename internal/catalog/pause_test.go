package catalog_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
)

func newestGroup(t *testing.T) *group {
	g := workGroup(t)
	c := raise(3)
	c.To = uint32(rules.Newest)
	g.must(c)
	g.must(&catalog.OpenFeatures{Version: c.To})
	for unindexed := true; unindexed; {
		unindexed = g.one(&catalog.IndexDefinitions{}).Changed
	}
	return g
}

func (g *group) pauses() catalog.Pauses {
	c, _, err := catalog.GetCluster(g.st)
	g.check(err)
	return c.Pauses
}

func pauseOf(namespace, id string) *catalog.RegisterOperation {
	return &catalog.RegisterOperation{ID: id, Kind: controlops.PauseNamespace, Params: catalog.OperationParams{Namespace: namespace}}
}

func TestShardThatIsBehindHoldsUpOnlyItsNamespaces(t *testing.T) {
	g := newestGroup(t)
	g.must(in("stuck", hook("d", 1)))
	used, _, err := catalog.NamespaceShards(g.st, "stuck")
	g.check(err)
	reach := func(behind ...uint32) *catalog.ReachPauses {
		c := &catalog.ReachPauses{Version: g.pauses().Version, Shards: 4, Behind: behind}
		if len(behind) > 0 {
			c.Waiting = "a shard is behind"
		}
		return c
	}
	wantDone := func(id string, want bool) {
		t.Helper()
		o, _, err := catalog.GetOperation(g.st, id)
		if g.check(err); o.State.Done() != want {
			t.Errorf("operation %s is %s", id, o.State)
		}
	}
	wantLacking := func(want bool) {
		t.Helper()
		lacks, err := catalog.MayLackPause(g.st, used[0], "free")
		if g.check(err); lacks != want {
			t.Errorf("the shard may lack the pause: %t", lacks)
		}
	}
	for i := range 1000 {
		g.must(pauseOf("stuck", fmt.Sprint("stuck-", i)))
	}
	late := reach()
	g.must(reach(uint32(used[0])))
	if r := g.one(pauseOf("stuck", "more")); !errors.Is(r.Err, catalog.ErrTooManyOperations) {
		t.Errorf("one more that waits: %v", r.Err)
	}
	g.must(pauseOf("free", "free"))
	g.must(&catalog.RegisterOperation{ID: "all", Kind: controlops.PauseCluster})
	changed, err := catalog.ChangedPauses(g.st, late.Version)
	if g.check(err); !slices.EqualFunc(changed, []string{"", "free"}, func(p catalog.Pause, name string) bool { return p.Namespace == name }) {
		t.Errorf("the changes are %v", changed)
	}
	g.must(reach(uint32(used[0])))
	wantDone("free", true)
	wantDone("stuck-0", false)
	wantDone("all", false)
	if r := g.one(late); !errors.Is(r.Err, catalog.ErrStale) {
		t.Errorf("a former leader's report: %v", r.Err)
	}
	wantLacking(true)

	g.must(reach())
	wantDone("stuck-999", true)
	wantDone("all", true)
	wantLacking(false)
	changed, err = catalog.ChangedPauses(g.st, 0)
	if g.check(err); len(changed) > 0 {
		t.Errorf("the changes that every shard has are still listed: %v", changed)
	}
}
