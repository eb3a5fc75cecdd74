package request

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/policy"
)

func TestPeriods(t *testing.T) {
	stamp := func(text string) *timestamppb.Timestamp {
		if text == "" {
			return nil
		}
		at, err := time.Parse("2006-01-02 15:04", text)
		if err != nil {
			t.Fatal(err)
		}
		return timestamppb.New(at)
	}
	instant := func(text string) policy.Time { return policy.Time(stamp(text).AsTime().UnixNano()) }
	now := instant("2026-03-31 10:00")
	for _, row := range []struct {
		unit                PeriodUnit
		since, until, first string
		periods             int
		refusal             string
	}{
		{unit: Hours, first: "2026-03-30 11:00", periods: 24},
		{unit: Days, first: "2026-03-02 00:00", periods: 30},
		{unit: Days, since: "2026-02-01 00:00", until: "2026-03-01 00:00", first: "2026-02-01 00:00", periods: 28},
		{unit: Days, since: "2026-02-01 23:59", until: "2026-02-02 00:01", first: "2026-02-01 00:00", periods: 1},
		// Two months that meet at a local midnight.
		{unit: Days, since: "2025-12-31 23:00", until: "2026-01-31 23:00", first: "2025-12-31 00:00", periods: 31},
		{unit: Days, since: "2026-01-31 23:00", until: "2026-02-28 23:00", first: "2026-01-31 00:00", periods: 28},
		{unit: Hours, since: "2026-03-29 18:30", until: "2026-03-30 18:30", first: "2026-03-29 18:00", periods: 24},
		{unit: Days, since: "2026-02-01 01:00", until: "2026-02-01 23:00", refusal: "rounded down to whole days"},
		{unit: Hours, since: "2026-03-31 10:01", first: "2026-03-31 10:00", periods: 1},
		{unit: Days, until: "1970-01-03 00:00", first: "1970-01-01 00:00", periods: 2},
		{unit: Days, until: "2262-04-10 12:00", first: "2262-03-11 00:00", periods: 30},
		{unit: Hours, since: "2026-03-21 11:00", first: "2026-03-21 11:00", periods: 240},
		{unit: Hours, since: "2026-03-21 10:59", refusal: "241 hours, the limit is 240"},
		{unit: Days, since: "1970-01-01 00:00", refusal: "the limit is 500"},
		{unit: Hours, since: "2026-03-31 11:00", refusal: "in the future"},
		{unit: Days, since: "2026-02-01 12:00", until: "2026-02-01 12:00", refusal: "before until"},
		{unit: Days, until: "2263-01-01 00:00", refusal: "until"},
	} {
		var c Checker
		got := c.Periods(row.unit, stamp(row.since), stamp(row.until), now)
		switch err := c.Err(); {
		case row.refusal != "":
			if err == nil || !strings.Contains(err.Error(), row.refusal) {
				t.Errorf("%+v: got the error %v", row, err)
			}
		case err != nil || got.Since != instant(row.first) || got.Len() != row.periods:
			t.Errorf("%+v: got %+v, %v", row, got, err)
		}
	}
}
