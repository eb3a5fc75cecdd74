package queryapi

import (
	"slices"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

const day = policy.Time(24 * time.Hour)

// sumOfDays returns the history of the days 1 to 3, read at noon on the last.
func sumOfDays(createdAt policy.Time, restores []catalog.Restored, parts ...historyPart) *sealanev1.History {
	const now = 3*day + day/2
	n := &catalog.Namespace{CreatedAt: createdAt}
	periods := new(request.Checker).Periods(request.Days, convert.Timestamp(day), nil, now)
	sum := newHistorySum("", periods, restoreGaps(restores, n, now), now)
	for _, part := range parts {
		sum.add(&part)
	}
	return sum.history(n, false)
}

const (
	complete = sealanev1.Coverage_COMPLETE
	partial  = sealanev1.Coverage_PARTIAL
	unknown  = sealanev1.Coverage_UNKNOWN
)

type coverages = []sealanev1.Coverage_Value

// wantCoverages checks each period and then the total.
func wantCoverages(t *testing.T, name string, h *sealanev1.History, want coverages) {
	t.Helper()
	var got coverages
	for _, p := range append(h.Periods, h.Total) {
		got = append(got, p.Coverage)
		if (p.Usage == nil) != (p.Coverage == unknown) {
			t.Errorf("%s: %v", name, p)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: %v, want %v", name, got, want)
	}
}

func TestCoverage(t *testing.T) {
	counted := []periodCounts{{start: day, usage: record.Usage{Accepted: 1}}}
	for name, row := range map[string]struct {
		countedSince, createdAt policy.Time
		elsewhere               []periodCounts // in a shard that has always counted
		want                    coverages      // of the three days and the total
	}{
		"a new cluster":         {0, 0, nil, coverages{complete, complete, complete, complete}},
		"not upgraded":          {policy.MaxTime, day, nil, coverages{unknown, unknown, unknown, unknown}},
		"upgraded within a day": {2*day + 1, day, nil, coverages{unknown, partial, complete, partial}},
		"upgraded at midnight":  {2 * day, day, nil, coverages{unknown, complete, complete, partial}},
		"another shard counted": {3 * day, day, counted, coverages{partial, unknown, complete, partial}},
		"a later customer":      {2 * day, 2*day + 1, nil, coverages{complete, complete, complete, complete}},
		"created in the future": {2 * day, 9 * day, nil, coverages{unknown, complete, complete, partial}},
	} {
		upgraded := historyPart{countedSince: row.countedSince, now: 3 * day}
		h := sumOfDays(row.createdAt, nil, upgraded, historyPart{now: 3 * day, counts: row.elsewhere})
		wantCoverages(t, name, h, row.want)
	}
}

func TestCoverageAfterARestore(t *testing.T) {
	for name, row := range map[string]struct {
		began, restoredAt, createdAt policy.Time
		want                         coverages
	}{
		"within a day":          {2*day + 1, 2*day + 2, 0, coverages{complete, partial, complete, partial}},
		"two days later":        {day + 1, 3*day + 1, 0, coverages{partial, unknown, partial, partial}},
		"before the range":      {1, day, 0, coverages{complete, complete, complete, complete}},
		"a later customer":      {day + 1, 2*day + 1, 2*day + 2, coverages{complete, complete, complete, complete}},
		"created in the gap":    {day + 1, 3*day + 1, 2*day + 1, coverages{complete, partial, partial, partial}},
		"stamped in the future": {day + 1, 800 * day, 0, coverages{partial, complete, complete, partial}},
	} {
		restores := []catalog.Restored{{Began: row.began, RestoredAt: row.restoredAt}}
		h := sumOfDays(row.createdAt, restores, historyPart{now: 3 * day})
		wantCoverages(t, name, h, row.want)
		if (h.CountedSince == nil) != (h.Total.Coverage == complete) {
			t.Errorf("%s: counted since %v", name, h.CountedSince)
		}
	}
}

func TestDayIsOpenWhileOneShardIsInIt(t *testing.T) {
	var open []bool
	for _, p := range sumOfDays(0, nil, historyPart{now: 3*day - 1}, historyPart{now: 3 * day}).Periods {
		open = append(open, p.Open)
	}
	if want := []bool{false, true, true}; !slices.Equal(open, want) {
		t.Errorf("open: %v, want %v", open, want)
	}
}

// A caller can forge a page token, and the time in it decides how many periods are allocated.
func FuzzHistoryCursor(f *testing.F) {
	for _, began := range []policy.Time{-1, 1, 100 * day, policy.MaxTime - 1, policy.MaxTime} {
		f.Add(historyCursor(began, "acme"))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		began, after, err := parseHistoryCursor(b)
		if err != nil {
			return
		}
		if again := historyCursor(began, after); !slices.Equal(again, b) {
			t.Errorf("encoded again as %x", again)
		}
		var c request.Checker
		if n := c.Periods(request.Days, nil, nil, began).Len(); c.Err() == nil && (n < 1 || n > 30) {
			t.Errorf("%d periods", n)
		}
	})
}
