package group

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/record"
)

// LaneSums holds the summed counters of a set of lanes.
type LaneSums struct {
	Lanes, ExportLanes               uint64 // Lanes includes ExportLanes
	Scheduled, InFlight, Uncertain   uint64
	OpenAttempts, PendingBytes, Held uint64
	ExportsPending, ExportsUncertain uint64
	Terminal                         [5]uint64 // finished generations by state, ordered as in record.LaneCounts
	Gates                            [3]uint64 // lanes by lane.Gate
	Circuits                         [3]uint64 // targets by lane.CircuitPhase
}

func sumsOf(l *record.LaneRecord) LaneSums {
	c := &l.Counts
	s := LaneSums{
		Scheduled: c.Scheduled, InFlight: c.InFlight, Uncertain: c.Uncertain, OpenAttempts: c.OpenAttempts,
		PendingBytes: c.PendingBytes, Held: c.Held, Terminal: c.Terminal,
	}
	if _, exports := record.ExportShard(l.Slot); exports {
		s = LaneSums{ExportLanes: 1, ExportsPending: c.Scheduled + c.InFlight, ExportsUncertain: c.Uncertain}
	}
	s.Lanes = 1
	s.Gates[min(int(l.Gate), 2)] = 1
	for i := range l.Targets {
		s.Circuits[min(int(l.Targets[i].Circuit.Phase), 2)]++
	}
	return s
}

func (s *LaneSums) counters() [21]*uint64 {
	return [...]*uint64{
		&s.Lanes, &s.ExportLanes, &s.Scheduled, &s.InFlight, &s.Uncertain, &s.OpenAttempts, &s.PendingBytes, &s.Held,
		&s.ExportsPending, &s.ExportsUncertain, &s.Terminal[0], &s.Terminal[1], &s.Terminal[2], &s.Terminal[3],
		&s.Terminal[4],
		&s.Gates[0], &s.Gates[1], &s.Gates[2], &s.Circuits[0], &s.Circuits[1], &s.Circuits[2],
	}
}

// Add adds the counters of o to s.
func (s *LaneSums) Add(o *LaneSums) {
	to := s.counters()
	for i, n := range o.counters() {
		*to[i] += *n
	}
}

func (s *LaneSums) subtract(o *LaneSums) {
	from := s.counters()
	for i, n := range o.counters() {
		*from[i] -= *n
	}
}

// Census sums up the lanes of a shard, for metrics and for the overview of all namespaces.
type Census struct {
	// ByName has the sums of each destination name, whatever its namespace.
	ByName map[string]*LaneSums
	// Active has the lanes that hold messages or may be troubled. Its records are never changed.
	Active map[record.LaneID]*record.LaneRecord
	// Failed has the lanes of destinations that have ever given up on a message.
	Failed map[record.LaneID]FailedLane

	counted map[record.LaneID]*countedLane
}

// FailedLane says when a lane of a destination last gave up on a message.
type FailedLane struct {
	Namespace, Destination string
	At                     record.FailureTimes
}

type countedLane struct {
	name string
	sums LaneSums
}

// set updates the shard's summed lane counters with the current record of one lane. l is nil if the lane no longer
// exists.
func (c *Census) set(id record.LaneID, l *record.LaneRecord) {
	if old := c.counted[id]; old != nil {
		sums := c.ByName[old.name]
		sums.subtract(&old.sums)
		if sums.Lanes == 0 {
			delete(c.ByName, old.name)
		}
	}
	delete(c.Active, id)
	delete(c.Failed, id)
	if l == nil {
		delete(c.counted, id)
		return
	}
	now := &countedLane{name: l.Destination, sums: sumsOf(l)}
	c.counted[id] = now
	if c.ByName[now.name] == nil {
		c.ByName[now.name] = &LaneSums{}
	}
	c.ByName[now.name].Add(&now.sums)
	if l.FailedAt != (record.FailureTimes{}) && !l.Leased() {
		c.Failed[id] = FailedLane{l.Namespace, l.Destination, l.FailedAt}
	}
	holds := l.Counts.Pending() > 0 || l.Counts.Held > 0
	open := func(t record.TargetRecord) bool {
		return t.Circuit.Phase == lane.CircuitOpen || t.Circuit.TrialInFlight
	}
	if holds || l.Gate != lane.GateOpen || l.Health.Since != 0 || slices.ContainsFunc(l.Targets, open) {
		c.Active[id] = new(*l) // a copy, since l may point into a whole page of records
	}
}

// dropDeleted removes the empty lanes of deleted destinations from Active. A destination is deleted after its lanes
// were closed, and the deletion does not change the lane records, so set never sees it.
func (c *Census) dropDeleted(state record.Reader) error {
	for id, l := range c.Active {
		if l.Gate != lane.GateClosed || l.Counts.Pending() > 0 || l.Counts.Held > 0 {
			continue
		}
		d, known, err := record.NewestDestination(state, l.Namespace, l.Destination)
		if err != nil {
			return err
		}
		if known && d.Deleted {
			delete(c.Active, id)
		}
	}
	return nil
}

// censusCache keeps a shard's census up to date. It walks all lanes once, when the census is first requested, and
// afterwards reads only the lanes that have changed.
type censusCache struct {
	mu      sync.Mutex
	changed map[record.LaneID]struct{} // lanes changed since the last census; nil if all lanes must be read again

	reading sync.Mutex
	census  Census
}

// note marks lanes as changed. The changes must already be visible in the state.
func (k *censusCache) note(lanes []record.LaneID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := 0; i < len(lanes) && k.changed != nil; i++ {
		k.changed[lanes[i]] = struct{}{}
	}
}

func (k *censusCache) swap(next map[record.LaneID]struct{}) (last map[record.LaneID]struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	last = k.changed
	k.changed = next
	return last
}

func (k *censusCache) reset() { k.swap(nil) }

func (k *censusCache) read(state record.Reader, use func(*Census)) error {
	k.reading.Lock()
	defer k.reading.Unlock()
	if err := k.update(state); err != nil {
		k.reset()
		return err
	}
	use(&k.census)
	return nil
}

func (k *censusCache) update(state record.Reader) error {
	changed := k.swap(map[record.LaneID]struct{}{}) // swap first, so that a change during the reads is not lost
	if changed == nil {
		k.census = Census{
			ByName:  map[string]*LaneSums{},
			Active:  map[record.LaneID]*record.LaneRecord{},
			Failed:  map[record.LaneID]FailedLane{},
			counted: map[record.LaneID]*countedLane{},
		}
		if err := EachLane(state, func(l *record.LaneRecord) { k.census.set(l.ID, l) }); err != nil {
			return err
		}
	}
	for id := range changed {
		switch l, ok, err := record.GetLane(state, id); {
		case err != nil:
			return err
		case ok:
			k.census.set(id, &l)
		default:
			k.census.set(id, nil)
		}
	}
	return k.census.dropDeleted(state)
}

// Census calls use with the current census of the replica's lanes. use must not keep its maps or sums.
func (r *Replica) Census(use func(*Census)) error { return r.census.read(r.state, use) }

// ShowsTrouble reports whether a lane's record suggests that the lane is stopped or failing. The record does not show a
// blocked lane, which only the leader knows about.
func ShowsTrouble(l *record.LaneRecord) bool {
	failing := func(t record.TargetRecord) bool {
		return t.Circuit.Phase != lane.CircuitClosed || t.Circuit.ConsecutiveFailures > 0
	}
	return l.Gate != lane.GateOpen || l.Health.Since != 0 || l.Counts.Uncertain > 0 ||
		slices.ContainsFunc(l.Targets, failing)
}

// Suspects returns the lanes that may be stopped, failing or blocked, largest backlog first. most limits their number.
func (r *Replica) Suspects(ctx context.Context, most int) ([]record.LaneID, error) {
	blocked, _ := r.Host.BlockedTargets(ctx) // a stuck Host must not hide what the records show
	isBlocked := map[host.LaneName]bool{}
	for _, t := range blocked {
		isBlocked[t.Lane] = true
	}
	var found []*record.LaneRecord
	err := r.Census(func(c *Census) {
		for _, l := range c.Active {
			name := host.LaneName{Namespace: l.Namespace, Destination: l.Destination, Slot: l.Slot}
			if ShowsTrouble(l) || isBlocked[name] {
				found = append(found, l)
			}
		}
	})
	slices.SortFunc(found, func(a, b *record.LaneRecord) int {
		return cmp.Or(cmp.Compare(b.Counts.Pending(), a.Counts.Pending()), cmp.Compare(a.ID, b.ID))
	})
	ids := make([]record.LaneID, min(len(found), most))
	for i := range ids {
		ids[i] = found[i].ID
	}
	return ids, err
}
