package archiver

import (
	"slices"
	"time"

	"github.com/sealane/sealane/server/internal/replica/group"
)

// lagMeter measures how long the oldest entry of this node's replicas has waited for a restore point. It remembers when
// the replicas had applied what, by the monotonic clock, so the entries' own times do not matter.
type lagMeter struct {
	samples []sample // those that the newest restore point does not cover, oldest first
}

// sample has the applied index of each group at some time, or 0 for a group without a replica on this node.
type sample struct {
	at      time.Time
	applied []uint64
}

// maxSamples bounds the samples during an outage of the location.
const maxSamples = 64

func (m *lagMeter) measure(groups *group.Set, restorable []uint64) {
	now := sample{at: time.Now()}
	for _, ref := range groups.Refs() {
		var applied uint64
		if g := ref.Local.Load(); g != nil {
			applied = g.Applied()
		}
		now.applied = append(now.applied, applied)
	}
	switch n := len(m.samples); {
	case n == maxSamples:
		m.samples[n-1].applied = now.applied // merge into the last sample, which overstates the lag
	case n == 0 || !slices.Equal(m.samples[n-1].applied, now.applied):
		m.samples = append(m.samples, now)
	}
	m.samples = slices.DeleteFunc(m.samples, func(s sample) bool { return s.within(restorable) })
}

func (s sample) within(restorable []uint64) bool {
	for number, applied := range s.applied {
		if applied > 0 && (number >= len(restorable) || applied > restorable[number]) {
			return false
		}
	}
	return true
}

func (m *lagMeter) value() time.Duration {
	if len(m.samples) == 0 {
		return 0
	}
	return time.Since(m.samples[0].at)
}
