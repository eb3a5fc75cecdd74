package catalog_test

import (
	"testing"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
)

func TestSetClockBack(t *testing.T) {
	g := foundedGroup(t, 1, 2)
	operation := &catalog.RegisterOperation{ID: "reset", Kind: controlops.ResetClock}
	raised := raise(1)
	raised.To = 9
	g.one(raised)
	g.refused(operation, catalog.ErrUpgradeRequired)
	raised.To = uint32(rules.ClockReset)
	g.one(raised)

	truth := g.now
	g.now = truth.Add(2 * time.Hour)
	if r := g.one(operation); r.Err != nil || len(r.Operation.Targets) != 3 {
		t.Fatalf("%+v", r)
	}
	step := func(what string, c catalog.Command, want policy.Time) {
		t.Helper()
		g.one(c)
		if got, err := catalog.Clock(g.st); err != nil || got != want {
			t.Fatalf("%s: the clock is %d, want %d; %v", what, got, want, err)
		}
	}
	step("a minute ahead", &catalog.SetClockBack{Order: 1, To: g.now.Add(-time.Minute)}, g.now)
	order := &catalog.SetClockBack{Order: 2, To: truth}
	step("the reset", order, truth)
	step("an entry that was stamped before", named("a", 1), truth)
	if o, _, err := catalog.GetOperation(g.st, "reset"); err != nil || o.RegisteredAt != truth {
		t.Errorf("an open operation is timed from %d, want %d; %v", o.RegisteredAt, truth, err)
	}
	g.now = truth.Add(time.Hour)
	step("the second command", &catalog.SetClockBack{}, truth)
	step("a late repetition", order, g.now)
	if _, err := catalog.Apply(g.st, &catalog.Entry{Stamp: g.now.Add(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	step("after the first entry of a leader that had not applied the reset", named("b", 1), g.now)
}
