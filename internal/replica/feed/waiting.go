package feed

import (
	"cmp"
	"math"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A count reads at most countScan entries of a partition, and all counts of a Set together countBudget.
const (
	countScan   = 10_000
	countBudget = 20 * countScan
)

// Scan calls fn for each entry after the passed ones, and says whether it waits, until fn returns false.
func (f *Feed) Scan(fn func(e *record.StreamEntry, waits bool) bool) error {
	passed, err := f.Passed()
	if err != nil {
		return err
	}
	return f.Partition.ScanEntries(f.View.State, passed, func(e *record.StreamEntry) (bool, error) {
		l, err := f.lane(f.slotOf(e))
		if err != nil {
			return false, err
		}
		waits, err := f.waitsIn(l, e)
		return fn(e, waits), cmp.Or(err, f.set.ctx.Err())
	})
}

// Count adds the entries that wait in a partition for a subscription to a backlog. If they cannot all be counted, the
// backlog says so.
func (s *Set) Count(b *sealanev1.Backlog, sh *group.Shard, name record.Part) {
	v, err := s.View(sh)
	if err == nil {
		c, p, err := query.OpenSubscription(v.State, name)
		if UnlessGone(err) == nil && (err != nil || c.Position(p) >= p.Head) {
			return // most subscriptions keep up, and need nothing else read
		}
	}
	f, err := s.Open(sh, name)
	if err == nil {
		err = f.count(b, min(countScan, s.budget))
	}
	b.AtLeast = b.AtLeast || err != nil
}

// CountInto is Count for all push subscriptions to a destination.
func (s *Set) CountInto(b *sealanev1.Backlog, namespace, destination string) error {
	return s.eachCursor(namespace, destination, func(sh *group.Shard, name record.Part) error {
		s.Count(b, sh, name)
		return nil
	})
}

// CountPending adds the pending messages of a destination to a backlog.
func (s *Set) CountPending(b *sealanev1.Backlog, namespace, destination string) {
	groups := s.reader.Groups()
	d, _, err := catalog.Newest(groups.ControlState(), namespace, destination)
	for slot := uint32(0); slot < d.Spec.Lane.Spread && err == nil; slot++ {
		var v *read.View
		if v, err = s.View(groups.ShardOfSlot(&d, slot)); err == nil {
			var l record.LaneRecord
			l, _, err = query.LaneByName(v.State, namespace, destination, slot)
			b.Count += l.Counts.Pending()
		}
	}
	b.AtLeast = b.AtLeast || err != nil
}

// CountAll counts the entries that wait, however many it has to read for that.
func (f *Feed) CountAll() (uint64, error) {
	var b sealanev1.Backlog
	err := f.count(&b, math.MaxInt)
	return b.Count, err
}

// count reads up to most entries. Once nothing tells the later ones apart, it adds those without reading them.
func (f *Feed) count(b *sealanev1.Backlog, most int) error {
	var n, last uint64
	var scanned int
	var takesRest bool
	err := f.Scan(func(e *record.StreamEntry, waits bool) bool {
		if waits && !f.TooLate(e) && !f.Outlived(e) {
			n++
		}
		last = e.Offset
		scanned++
		old := f.lifetime > 0 && f.View.Now.Sub(max(e.At, f.Cursor.ReadableSince)) >= f.lifetime
		takesRest = !old && f.takesAll(last)
		return scanned < most && !takesRest
	})
	f.set.budget -= scanned
	if rest := f.Partition.Count(last, f.Partition.Head); scanned > 0 && rest > 0 {
		if takesRest {
			n += rest
		} else {
			b.AtLeast = true
		}
	}
	b.Count += n
	b.InStream += n
	return err
}

// takesAll reports whether every entry after an offset is going to be taken.
func (f *Feed) takesAll(after uint64) bool {
	if f.Partition.MayExpireAfter(after) || !f.TakesAll(f.Partition, after) {
		return false
	}
	for slot := range f.slots() {
		l, err := f.lane(slot)
		if err != nil || max(l.mark.Listed, f.passedIn(l)) > after || len(l.mark.Skips) > 0 {
			return false
		}
	}
	return f.Partition.Erasures == 0 && len(f.withdrawn) == 0 && f.Cursor.Skips == ""
}
