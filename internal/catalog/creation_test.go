package catalog_test

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/shardtest"
)

func (g *group) applyLater(name string) catalog.Version {
	g.now += 1000
	c := named(name, 1)
	c.Spec.HTTP.URL = fmt.Sprint("https://example.com/", g.now)
	r := g.one(c)
	must(g.t, r.Err)
	return r.Version
}

func wantFirstAt(t *testing.T, what string, r catalog.Reader, v catalog.Version, want policy.Time) {
	t.Helper()
	got, err := catalog.FirstAppliedAt(r, v)
	must(t, err)
	if got != want {
		t.Errorf("%s: created at %d, want %d", what, got, want)
	}
}

func TestFirstAppliedAt(t *testing.T) {
	for name, g := range map[string]*group{"an old apply version": newGroup(t), "the newest": newestGroup(t)} {
		first := g.applyLater("a")
		wantFirstAt(t, name+", new", g.st, first, first.CreatedAt)
		g.applyLater("a")
		wantFirstAt(t, name+", updated", g.st, g.applyLater("a"), first.CreatedAt)
		must(t, g.one(&catalog.DeleteDestination{Namespace: "default", Name: "a"}).Err)
		again := g.applyLater("a")
		wantFirstAt(t, name+", created again and updated", g.st, g.applyLater("a"), again.CreatedAt)
	}
}

func TestFirstAppliedAtWithoutTheEarlierVersions(t *testing.T) {
	g := newestGroup(t)
	first := g.applyLater("a")
	wantFirstAt(t, "the newest apply version", shardtest.NewMem(), g.applyLater("a"), first.CreatedAt)
	g = newGroup(t)
	g.applyLater("a")
	wantFirstAt(t, "an old apply version", shardtest.NewMem(), g.applyLater("a"), 0)
}
