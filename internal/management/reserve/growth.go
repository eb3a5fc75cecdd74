package reserve

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/replica/group"
)

// One namespace must not use up the disk for all. Once space is short, a node notes what each namespace stores, and
// refuses a namespace that has taken more since then than is still free above the reserve. So the fastest one stops
// after half of that space, the next after half of the rest, and a slow one only when nearly nothing is left. While
// space is not short, nothing is measured.

const (
	// Space is short when less than 1/shortShare of the volume, or than shortBytes, is free above the reserve.
	shortShare = 5
	shortBytes = 256 << 20
	// amplification bounds the disk space that is blamed on one stored byte, which is also in the log and in files
	// that wait for compaction. Space that goes beyond it was taken by something else, such as another program.
	amplification = 4
	// forgetAfter is how long the baseline outlasts a shortage. A node that has just started may seem to have space,
	// because it does not know the backlog of its replicas yet.
	forgetAfter  = time.Minute
	baselineNote = "growth-baseline"
)

// baseline is what a node has noted when its space became short. It is stored, because a namespace could otherwise take
// half of the remaining space again after each restart.
type baseline struct {
	Headroom uint64                       // the most that has been free above the reserve
	Bytes    map[uint16]map[string]uint64 // of each namespace, at the first measurement of each shard
}

// growth compares what the namespaces store now with the baseline.
type growth struct {
	first   baseline
	last    map[uint16]measurement
	shortAt time.Time // when space was last seen short, or the node started
}

// measurement holds the bytes of each namespace in one replica at an applied index.
type measurement struct {
	bytes   map[string]uint64
	applied uint64
}

func headroomOf(free, reserve uint64) uint64 { return free - min(free, reserve) }

// loadGrowth continues from the stored baseline. If that is missing or unreadable, the next measurement makes a new one.
func (k *keeper) loadGrowth() {
	k.growth = growth{shortAt: time.Now()}
	if stored, ok, _ := k.store.NoteBytes(baselineNote); ok {
		_ = json.Unmarshal(stored, &k.growth.first)
	}
}

func (k *keeper) saveBaseline() {
	stored, _ := json.Marshal(k.growth.first)      // it has only numbers and strings
	_ = k.store.SetNoteBytes(baselineNote, stored) // the store reports a write that fails
}

// measureGrowth returns the disk space that each namespace has taken since space became short. It returns nil while
// space is not short, and for a cluster without customers, in which nobody else needs the room.
func (k *keeper) measureGrowth(s disk.Status) map[string]uint64 {
	g := &k.growth
	headroom := headroomOf(s.Free, s.Reserve)
	if headroom >= max(s.Total/shortShare, shortBytes) {
		if g.first.Headroom > 0 && time.Since(g.shortAt) > forgetAfter {
			*g = growth{}
			k.saveBaseline()
		}
		return nil
	}
	g.shortAt = time.Now()
	g.first.Headroom = max(g.first.Headroom, headroom)
	if g.remeasure(k.groups.Replicas()) {
		k.saveBaseline()
	}
	if all, err := catalog.Namespaces(k.groups.ControlState(), nil, "", 2); err == nil && len(all) == 1 {
		return nil
	}
	return g.blame(g.first.Headroom - headroom)
}

// remeasure brings the figures of the replicas up to date, and reports whether the baseline has gained a shard. After
// an error a replica's figures stay as they are, because it is being replaced or has failed.
func (g *growth) remeasure(replicas iter.Seq[*group.Replica]) (gained bool) {
	if g.first.Bytes == nil {
		g.first.Bytes = map[uint16]map[string]uint64{}
	}
	known := g.last
	g.last = map[uint16]measurement{}
	for r := range replicas {
		m := known[r.Shard]
		if applied := r.Applied(); m.bytes == nil || m.applied != applied {
			if bytes, err := usage.ByNamespace(r.Reader()); err == nil {
				m = measurement{bytes, applied}
			}
		}
		g.last[r.Shard] = m
		if g.first.Bytes[r.Shard] == nil && m.bytes != nil {
			g.first.Bytes[r.Shard] = m.bytes
			gained = true
		}
	}
	return gained
}

// blame divides used disk space among the namespaces in proportion to their growth, which is measured before
// compression.
func (g *growth) blame(used uint64) map[string]uint64 {
	grown := map[string]float64{}
	for shard, m := range g.last {
		for name, bytes := range m.bytes {
			grown[name] += float64(bytes)
		}
		for name, bytes := range g.first.Bytes[shard] {
			grown[name] -= float64(bytes)
		}
	}
	maps.DeleteFunc(grown, func(_ string, bytes float64) bool { return bytes <= 0 })
	var total float64
	for _, bytes := range grown {
		total += bytes
	}
	taken := map[string]uint64{}
	for name, bytes := range grown {
		taken[name] = uint64(bytes * min(float64(used)/total, amplification))
	}
	return taken
}

// refuseGrowth tells each replica which namespaces to refuse while it leads. As with the disk levels, a shard refuses
// nobody for whom a majority of its voters has room.
func (k *keeper) refuseGrowth(ctx context.Context, s disk.Status, taken map[string]uint64) {
	maps.DeleteFunc(taken, func(_ string, bytes uint64) bool { return bytes <= headroomOf(s.Free, s.Reserve) })
	var all reports
	if len(taken) > 0 {
		all = k.groups.Reports(ctx)
	}
	anywhere := map[string]bool{}
	for r := range k.groups.Replicas() {
		var refused map[string]uint64
		if len(taken) > 0 {
			headroom := majorityHeadroom(r, all)
			refused = maps.Clone(taken)
			maps.DeleteFunc(refused, func(_ string, bytes uint64) bool { return bytes <= headroom })
		}
		names := slices.Sorted(maps.Keys(refused))
		r.Ref.RefuseNamespaces(names)
		for _, name := range names {
			anywhere[name] = true
		}
	}
	k.space.SetRefused(slices.Sorted(maps.Keys(anywhere)))
}

// majorityHeadroom returns the most space above the reserve that a majority of a shard's voters has.
func majorityHeadroom(r *group.Replica, all reports) uint64 {
	members, _ := r.Group.Members()
	var headrooms []uint64
	for _, m := range members {
		report, answered := all[catalog.NodeOf(m.ID)]
		switch {
		case !m.Voter:
		case answered && report.GetDisk() == nil: // the node does not watch its disk
			headrooms = append(headrooms, math.MaxUint64)
		default:
			headrooms = append(headrooms, headroomOf(report.GetFreeBytes(), report.GetDisk().GetReserveBytes()))
		}
	}
	if len(headrooms) == 0 {
		return 0
	}
	slices.Sort(headrooms)
	return headrooms[(len(headrooms)-1)/2]
}
