package query

import (
	"bytes"
	"slices"

	"github.com/sealane/sealane/shard/record"
)

// There are two ways to list pending messages. The first walks the lane's list of messages. That list has no states, so
// the walk also reads every finished message that is newer. The second uses the indexes from which the leader works.
// They hold only pending generations, but not in ID order, so each page must read and sort all of the lane's entries.
// The indexes are cheaper for a few pending messages, and the walk for a long backlog. A page therefore walks for about
// as long as the indexes would take, and then turns to the indexes. Both ways give the same order and cursors.

// entriesPerRead is how many index entries can be collected and sorted for the cost of reading one message.
const entriesPerRead = 8

// pendingWanted returns how many of the lane's pending generations may have the filter's state. It returns 0 if the
// filter also selects terminal generations.
func (f *finder) pendingWanted() uint64 {
	c := &f.lane.Counts
	switch {
	case f.lane.Slot >= record.ExportSlots: // the counters and indexes of such a lane are about exports
		return 0
	case f.State == record.StateScheduled || f.State == record.StateRetryWait:
		return c.Scheduled
	case f.State == record.StateInFlight:
		return c.InFlight
	case f.State == record.StateUncertain:
		return c.Uncertain
	case f.Pending:
		return c.Pending()
	}
	return 0
}

// pending fills the page for a filter that selects at most wanted messages, all of them pending.
func (f *finder) pending(wanted int) error {
	all := record.LaneMessagePrefix(f.lane.ID)
	if wanted > f.limit {
		budget := f.budget
		f.budget = min(budget, 2*f.limit+wanted/entriesPerRead)
		if err := f.walk(all); err != nil {
			return err
		}
		if f.More == nil || len(f.Items) >= f.limit || f.budget == budget {
			return nil
		}
		f.budget = budget
		f.cursor = f.More
		f.More = nil
	}
	// Two of the indexes also hold the entries of other lanes, so limit the search to what the walk would cost.
	allowed := entriesPerRead * int(min(uint64(f.budget), keptGenerations(&f.lane.Counts)))
	s := newPendingSearch(f.r, f.lane, allowed)
	complete, err := s.find(f.State)
	if err != nil {
		return err
	}
	if complete {
		err = f.considerAll(all, s.newestFirst())
	} else {
		err = f.walk(all)
	}
	f.Looked = min(f.Looked+(allowed-s.left)/entriesPerRead, f.budget)
	return err
}

func keptGenerations(c *record.LaneCounts) uint64 {
	n := c.Pending()
	for _, ended := range c.Terminal {
		n += ended
	}
	return n
}

// considerAll is like walk, but visits only the given messages. all is the key prefix of the lane's list of messages.
func (f *finder) considerAll(all []byte, refs []record.Ref) error {
	covered, old := f.ranges()
	for _, ref := range refs {
		local := ref.ID.Local()
		place := slices.Concat(all, local[:])
		if !isBelow(place, f.cursor) || !covered.owns(ref.ID) && !old.owns(ref.ID) {
			continue
		}
		m, err := f.listed(ref.ID)
		if err != nil {
			return err
		}
		if err := f.consider(m, place); err != nil || f.More != nil {
			return err
		}
	}
	return nil
}

// pendingSearch collects a lane's pending generations from indexes. It scans downwards and stops once the lane's
// counters say that it has found all, because an index usually begins with deleted keys, which cost a step each.
type pendingSearch struct {
	r     record.Reader
	lane  *record.LaneRecord
	left  int          // index entries that may still be read
	found []record.Ref // one generation of each message
	has   map[record.MessageID]bool
}

func newPendingSearch(r record.Reader, l *record.LaneRecord, allowed int) *pendingSearch {
	return &pendingSearch{r: r, lane: l, left: allowed, has: map[record.MessageID]bool{}}
}

// find collects the generations in a state, or all pending ones for StateUnspecified. It may collect others too.
// complete is false if some may be missing.
func (s *pendingSearch) find(state record.GenerationState) (complete bool, err error) {
	switch state {
	case record.StateScheduled, record.StateRetryWait:
		return s.findWaiting()
	case record.StateUncertain:
		return s.findUncertain()
	case record.StateInFlight:
		return s.findInFlight()
	}
	// findInFlight is last, because an open attempt may belong to a terminal generation, which would mislead hasAll.
	for _, find := range []func() (bool, error){s.findWaiting, s.findUncertain, s.findInFlight} {
		if s.hasAll() {
			break
		}
		if complete, err := find(); err != nil || !complete {
			return false, err
		}
	}
	return true, nil
}

func (s *pendingSearch) add(ref record.Ref) {
	if !s.has[ref.ID] {
		s.has[ref.ID] = true
		s.found = append(s.found, ref)
	}
}

func (s *pendingSearch) hasAll() bool { return uint64(len(s.found)) == s.lane.Counts.Pending() }

// scan is a downward scan of a prefix. complete is false if the search has read all that it may.
func (s *pendingSearch) scan(prefix []byte, fn func(k, v []byte) (bool, error)) (complete bool, err error) {
	err = ScanDown(s.r, prefix, nil, func(k, v []byte) (bool, error) {
		s.left--
		if s.left < 0 {
			return false, nil
		}
		return fn(k, v)
	})
	return s.left >= 0, err
}

// findWaiting collects the generations that have a due time or an ordering key.
func (s *pendingSearch) findWaiting() (complete bool, err error) {
	for _, kind := range []byte{record.KeyDue, record.KeyOrder} {
		if s.lane.Counts.Scheduled == 0 || s.hasAll() {
			break
		}
		complete, err := s.scan(record.NewKey(kind).Lane(s.lane.ID), func(k, v []byte) (bool, error) {
			ref, err := record.RefFromKey(k, v)
			s.add(ref)
			return !s.hasAll(), err
		})
		if err != nil || !complete {
			return false, err
		}
	}
	return true, nil
}

// findUncertain collects exactly the generations that are UNCERTAIN.
func (s *pendingSearch) findUncertain() (complete bool, err error) {
	if s.lane.Counts.Uncertain == 0 {
		return true, nil
	}
	seen := map[record.MessageID]bool{} // a generation may have several entries
	return s.scan(record.NewKey(record.KeyUncertain), func(k, v []byte) (bool, error) {
		it, err := decodeUncertain(k, v)
		if it.Lane == s.lane.ID {
			s.add(it.Ref)
			seen[it.Ref.ID] = true
		}
		return uint64(len(seen)) < s.lane.Counts.Uncertain, err
	})
}

// findInFlight collects the generations that have an open attempt or lease.
func (s *pendingSearch) findInFlight() (complete bool, err error) {
	if s.lane.Counts.InFlight == 0 {
		return true, nil
	}
	missing := s.lane.Counts.OpenAttempts
	if s.lane.Leased() {
		err := ScanLeases(s.r, s.lane.ID, func(o OpenLease) (bool, error) {
			s.add(o.Ref)
			s.left--
			missing--
			return missing > 0 && s.left > 0, nil
		})
		return missing == 0, err // the index lacks the leases from before apply version 9
	}
	return s.scan(record.NewKey(record.KeyOpenAttempt), func(k, v []byte) (bool, error) {
		o, err := record.DecodeOpenAttempt(k, v)
		if o.Lane == s.lane.ID {
			s.add(o.Ref)
			missing--
		}
		return missing > 0, err
	})
}

func (s *pendingSearch) newestFirst() []record.Ref {
	slices.SortFunc(s.found, func(a, b record.Ref) int {
		x, y := a.ID.Local(), b.ID.Local()
		return bytes.Compare(y[:], x[:])
	})
	return s.found
}
