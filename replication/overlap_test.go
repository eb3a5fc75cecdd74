package replication

import (
	"testing"
	"time"
)

func TestWhenEntriesOverlap(t *testing.T) {
	const ms = time.Millisecond
	// A phase is a time in which all entries have the same time of flight.
	type phase struct{ flight, lasts time.Duration }
	for name, c := range map[string]struct {
		phases []phase
		want   bool
	}{
		"nothing is known":         {nil, false},
		"one host":                 {[]phase{{ms / 2, time.Second}}, false},
		"one host under load":      {[]phase{{ms / 2, time.Second}, {20 * ms, time.Second}}, false},
		"zones":                    {[]phase{{4 * ms, time.Second}}, true},
		"zones under load":         {[]phase{{4 * ms, time.Second}, {20 * ms, time.Second}}, false},
		"zones after a load":       {[]phase{{20 * ms, time.Second}, {4 * ms, time.Second}}, true},
		"a near follower has gone": {[]phase{{ms / 2, time.Second}, {25 * ms, 2 * flightWindow}}, true},
	} {
		var flights flightTimes
		now := time.Unix(1, 0)
		for _, p := range c.phases {
			for end := now.Add(p.lasts); now.Before(end); now = now.Add(p.flight) {
				flights.note(now, p.flight)
			}
		}
		if got := flights.favorOverlap(); got != c.want {
			t.Errorf("%s: overlap is %v, want %v", name, got, c.want)
		}
	}
}
