package main

import (
	"strings"
	"testing"
	"time"
)

func TestPercentiles(t *testing.T) {
	var d []time.Duration
	for i := 1000; i > 0; i-- { // unsorted on purpose
		d = append(d, time.Duration(i)*time.Millisecond)
	}
	if p := percentilesOf(d); *p != (percentiles{Count: 1000, P50: 500, P90: 900, P95: 950, P99: 990, P999: 999, Max: 1000}) {
		t.Errorf("%+v", *p)
	}
	if p := percentilesOf([]time.Duration{time.Millisecond}); p.P50 != 1 || p.P999 != 1 {
		t.Errorf("of one value: %+v", *p)
	}
	if percentilesOf(nil) != nil {
		t.Error("of nothing there are percentiles")
	}
}

// TestEstimate checks the interval against the published ranks for a median's 95 % interval.
func TestEstimate(t *testing.T) {
	for _, c := range []struct {
		n                 int
		median, low, high float64
	}{{1, 1, 1, 1}, {5, 3, 1, 5}, {6, 3.5, 1, 6}, {9, 5, 2, 8}, {10, 5.5, 2, 9}, {20, 10.5, 6, 15}} {
		var v []float64
		for i := c.n; i > 0; i-- {
			v = append(v, float64(i))
		}
		if e := estimateOf(v); e != (estimate{c.median, c.low, c.high, c.n}) {
			t.Errorf("of 1 to %d: %+v, want %+v", c.n, e, c)
		}
	}
}

// A ratio is taken within a round, and a round in which either system failed is ignored.
func TestRatio(t *testing.T) {
	r := results{Runs: []run{
		{System: "a", Part: partDeliver, Round: 1, Rate: 100}, {System: "b", Part: partDeliver, Round: 1, Rate: 50},
		{System: "a", Part: partDeliver, Round: 2, Rate: 10}, {System: "b", Part: partDeliver, Round: 2, Rate: 5},
		{System: "a", Part: partDeliver, Round: 3, Rate: 1000},
		{System: "b", Part: partAccept, Round: 3, Rate: 1},
	}}
	if e := r.ratio(partDeliver, "a", "b", rate); e != (estimate{2, 2, 2, 2}) {
		t.Errorf("%+v", e)
	}
}

// Settings that several systems share are printed once, and each group of systems has one heading.
func TestSettings(t *testing.T) {
	r := results{Systems: []system{
		{Title: "A", Settings: []string{"shared", "also shared"}}, {Title: "B", Settings: []string{"shared", "its own", "also shared"}},
	}}
	var b strings.Builder
	r.settings(&b)
	if want := "\nSETTINGS\n  A | B:\n    shared\n    also shared\n  B:\n    its own\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}
