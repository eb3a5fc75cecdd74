package usage

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host/trim"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// horizon is how far a forecast looks ahead, for what has a longer retention or none.
const horizon = 365 * record.Day

// Forecast says by how many bytes the stored data will change until every retention is filled. It has one figure for
// the rate in each of two consecutive periods, so that a single import is not taken for the usual rate.
type Forecast struct {
	edges  [3]policy.Time // of the two periods
	change [2]float64
	// Stored is what the shards keep now, before compression.
	Stored uint64
}

// NewForecast returns an empty forecast for a cluster, or nil if the cluster is too young. The periods are the last two
// days, or as many whole hours as the cluster has had.
func NewForecast(founded, now policy.Time) *Forecast {
	end := record.PeriodOf(now, time.Hour)
	period := min(end.Sub(founded)/2, record.Day).Truncate(time.Hour)
	if period <= 0 {
		return nil
	}
	return &Forecast{edges: [3]policy.Time{end.Add(-2 * period), end.Add(-period), end}}
}

// Growth returns the bytes that will be added at the lower of the two rates, before compression.
func (f *Forecast) Growth() uint64 { return uint64(max(min(f.change[0], f.change[1]), 0)) }

// Add includes one shard, unless that has applied nothing in the periods. It reports whether it did.
func (f *Forecast) Add(r record.Reader) (added bool, err error) {
	meta, err := record.ReadMeta(r)
	if err != nil || meta.Clock < f.edges[0] {
		return false, err
	}
	sizes, err := measure(r)
	if err != nil {
		return false, err
	}
	for _, size := range sizes {
		f.Stored += size.Bytes
	}
	var failed error
	err = group.EachLane(r, func(l *record.LaneRecord) {
		if failed == nil {
			failed = f.addLane(r, l)
		}
	})
	if err != nil || failed != nil {
		return false, cmp.Or(err, failed)
	}
	return true, query.ScanPartitions(r, func(p *record.Partition) (bool, error) { return true, f.addPartition(r, p) })
}

// within returns how many items are kept if each stays for some time, and count of them arrive in a period. now is the
// present number.
func (f *Forecast) within(keep time.Duration, count uint64, now float64) float64 {
	perSecond := float64(count) / f.edges[1].Sub(f.edges[0]).Seconds()
	most := now + perSecond*horizon.Seconds()
	if keep == 0 {
		return most
	}
	return min(perSecond*keep.Seconds(), most)
}

// addLane includes the delivered messages of a destination's lane.
func (f *Forecast) addLane(r record.Reader, l *record.LaneRecord) error {
	delivered := float64(l.Counts.Terminal[0])
	if l.Hour.Start < f.edges[0] || delivered == 0 {
		return nil
	}
	var counts [2]uint64
	err := query.ReadLaneHours(r, l, f.edges[0], f.edges[2], func(hour policy.Time, o *record.Outcomes) {
		if hour < f.edges[1] {
			counts[0] += o.Delivered
		} else {
			counts[1] += o.Delivered
		}
	})
	if err != nil {
		return err
	}
	d, _, err := record.NewestDestination(r, l.Namespace, l.Destination)
	keep := trim.RetentionOf(&d, record.StateDelivered)
	payloadLife, limited := d.PayloadLife()
	content := float64(l.Tally.Bytes) / float64(max(l.Tally.Messages, 1))
	for i, n := range counts {
		messages := f.within(keep, n, delivered) - delivered
		payloads := messages
		if limited && payloadLife < keep { // once retention has removed the first payloads, the rest keep their size
			payloads = max(f.within(max(payloadLife, 1), n, delivered)-delivered, 0)
		}
		f.change[i] += messages*messageBytes + payloads*content
	}
	return err
}

// addPartition includes the entries of a stream's partition.
func (f *Forecast) addPartition(r record.Reader, p *record.Partition) error {
	if p.Deleted || p.Len() == 0 || p.Day.Start.Add(record.Day) < f.edges[0] {
		return nil
	}
	var offsets [3]uint64
	for i, at := range f.edges {
		var err error
		if offsets[i], err = record.OffsetBefore(p, r, at); err != nil {
			return err
		}
	}
	if p.Trimmed > 0 && offsets[0] == p.Trimmed {
		return nil // its retention is shorter than the periods, and already filled
	}
	s, err := record.Definition[stream.Stream](r, p.Part)
	if err != nil {
		return err
	}
	needs, err := query.NeedsOf(p, r)
	rule, maxlen := needs.Readers.Retention(s)
	entries := float64(p.Len())
	for i := range f.change {
		kept := f.within(s.MaxAge, p.Count(offsets[i], offsets[i+1]), entries)
		if rule != stream.KeepAll {
			kept = min(kept, float64(maxlen))
		}
		if s.MaxBytes > 0 {
			kept = min(kept, entries*float64(s.MaxBytes)/float64(p.Bytes+1))
		}
		f.change[i] += (kept - entries) * (float64(p.Bytes+p.LabelBytes)/entries + entryBytes)
	}
	return err
}
