package catalog_test

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testscale"
)

func platformGroup(t *testing.T) *group {
	c := raise(3)
	c.To = uint32(rules.PlatformDefinition)
	return guardedGroup(t, c, &catalog.SetPlatform{Spec: []byte("first")})
}

func TestPlatformVersions(t *testing.T) {
	g := platformGroup(t)
	kept := func(version uint64) bool {
		_, ok, err := catalog.GetPlatform(g.st, version)
		g.check(err)
		return ok
	}
	g.refused(&catalog.SetPlatform{}, catalog.ErrStale)
	for v := range uint64(catalog.KeptPlatforms) {
		g.must(&catalog.SetPlatform{Replaces: v + 1})
	}
	if kept(1) || !kept(2) {
		t.Errorf("version 1 is kept: %t; version 2: %t", kept(1), kept(2))
	}
	g.must(&catalog.SetPlatform{Replaces: catalog.KeptPlatforms + 1, Delete: true})
	if kept(0) || kept(2) {
		t.Error("a version has outlived the deletion")
	}
	if got := g.must(&catalog.SetPlatform{}).Platform.Version; got != catalog.KeptPlatforms+2 {
		t.Errorf("the version after a deletion is %d", got)
	}
}

func TestChangesThatWaitAreBounded(t *testing.T) {
	testscale.Check(t)
	g := platformGroup(t)
	g.must(definition("told:", stream.KindStream, stream.Stream{Name: "told", Notifications: stream.OfCluster}))
	waiting := func() string {
		all, err := catalog.Changes(g.st, 2*catalog.MaxChanges)
		g.check(err)
		return fmt.Sprint(len(all), " from ", all[0].Number, " ", all[0].What)
	}
	for i := range uint64(catalog.MaxChanges + 1) {
		c := endpointAt("a:ep", i+1)
		c.Actor, c.Spec.Description = record.LinkPrefix+"maker", fmt.Sprint(i)
		if g.must(c); i == 0 && waiting() != "1 from 1 created" {
			t.Fatal(waiting())
		}
	}
	if got := waiting(); got != "10000 from 2 updated" {
		t.Errorf("at the bound: %s", got)
	}
	g.must(&catalog.ForgetChanges{Through: catalog.MaxChanges})
	if got := waiting(); got != "1 from 10001 updated" {
		t.Errorf("after all but one are forgotten: %s", got)
	}
}
