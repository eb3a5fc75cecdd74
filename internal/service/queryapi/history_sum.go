package queryapi

import (
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// periodCounts has the outcomes of a destination or the usage of a namespace.
type periodCounts struct {
	start    policy.Time
	outcomes record.Outcomes
	usage    record.Usage
}

func (c *periodCounts) add(other *periodCounts) {
	c.outcomes.Add(&other.outcomes)
	c.usage.Add(&other.usage)
}

func (c *periodCounts) isZero() bool { return *c == periodCounts{start: c.start} }

// historyGap is a time whose counts are missing. Its end is exclusive.
type historyGap struct{ start, end policy.Time }

// restoreGaps returns the interval from each restored backup to its restore, as far as the namespace existed.
func restoreGaps(restores []catalog.Restored, n *catalog.Namespace, now policy.Time) (gaps []historyGap) {
	for _, r := range restores {
		switch {
		case r.RestoredAt > now:
			// A wrong clock has stamped the restore, so only the start of the gap is known.
			gaps = append(gaps, historyGap{r.Began, r.Began + 1})
		case n.DeletedAt != 0 && n.DeletedAt < r.Began: // the backup had all its usage
		case createdAfter(n, r.RestoredAt, now):
		case createdAfter(n, r.Began, now): // a repeated creation keeps its time
			gaps = append(gaps, historyGap{n.CreatedAt, r.RestoredAt})
		default:
			gaps = append(gaps, historyGap{r.Began, r.RestoredAt})
		}
	}
	return gaps
}

// createdAfter reports whether a namespace is sure to have had no traffic until a time. A creation in the future was
// stamped by a wrong clock, and proves nothing.
func createdAfter(n *catalog.Namespace, at, now policy.Time) bool {
	return at < n.CreatedAt && n.CreatedAt <= now
}

// historySum adds up the parts of one history, which its shards deliver concurrently.
type historySum struct {
	destination string // empty for usage
	periods     request.Periods
	gaps        []historyGap

	mu           sync.Mutex
	counts       []periodCounts // one for each period
	countedSince policy.Time    // from when every shard's counts are complete
	now          policy.Time    // the earliest of the shards' clocks; a period is open until all have passed it
}

func newHistorySum(destination string, periods request.Periods, gaps []historyGap, now policy.Time) *historySum {
	counts := make([]periodCounts, periods.Len())
	for i := range counts {
		counts[i].start = periods.Start(i)
	}
	return &historySum{destination: destination, periods: periods, gaps: gaps, counts: counts, now: now}
}

func (s *historySum) add(part *historyPart) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.countedSince = max(s.countedSince, part.countedSince)
	s.now = min(s.now, part.now)
	for i := range part.counts {
		c := &part.counts[i]
		s.counts[s.periods.Index(c.start)].add(c)
	}
}

// history returns the sum once all parts are added.
func (s *historySum) history(n *catalog.Namespace, totalOnly bool) *sealanev1.History {
	if s.countedSince > 0 && !createdAfter(n, s.countedSince, s.now) {
		s.gaps = append(s.gaps, historyGap{0, s.countedSince})
	}
	h := &sealanev1.History{Namespace: n.Name, Destination: s.destination}
	if until, _ := s.missing(s.periods.Since, s.periods.Until); until != 0 && until != policy.MaxTime {
		h.CountedSince = convert.Timestamp(until)
	}
	total := &periodCounts{start: s.periods.Since}
	for i := range s.counts {
		total.add(&s.counts[i])
		if !totalOnly {
			h.Periods = append(h.Periods, s.period(&s.counts[i], s.periods.Start(i+1)))
		}
	}
	h.Total = s.period(total, s.periods.Until)
	return h
}

// missing returns the end of the last gap that overlaps a period, or 0, and whether a gap covers the whole period.
func (s *historySum) missing(start, end policy.Time) (until policy.Time, whole bool) {
	for _, gap := range s.gaps {
		if gap.start < end && start < gap.end {
			until = max(until, gap.end)
		}
		if gap.start <= start && end <= gap.end {
			whole = true
		}
	}
	return until, whole
}

func (s *historySum) period(c *periodCounts, end policy.Time) *sealanev1.HistoryPeriod {
	p := &sealanev1.HistoryPeriod{Start: convert.Timestamp(c.start), End: convert.Timestamp(end), Open: s.now < end}
	switch until, whole := s.missing(c.start, end); {
	case until == 0:
		p.Coverage = sealanev1.Coverage_COMPLETE
	case !whole || !c.isZero(): // shards begin to count, and are backed up, at different times
		p.Coverage = sealanev1.Coverage_PARTIAL
	default:
		p.Coverage = sealanev1.Coverage_UNKNOWN
		return p
	}
	if s.destination != "" {
		p.Outcomes = outcomeCountsOf(&c.outcomes)
	} else {
		p.Usage = usageCountsOf(&c.usage)
	}
	return p
}

func usageCountsOf(u *record.Usage) *sealanev1.UsageCounts {
	return &sealanev1.UsageCounts{
		Accepted:       u.Accepted,
		AcceptedBytes:  u.AcceptedBytes,
		Published:      u.Published,
		PublishedBytes: u.PublishedBytes,
		Delivered:      u.Delivered,
		DeliveredBytes: u.DeliveredBytes,
	}
}

func outcomeCountsOf(o *record.Outcomes) *sealanev1.OutcomeCounts {
	out := &sealanev1.OutcomeCounts{
		Succeeded:         o.Succeeded,
		Failed:            o.Failed,
		Throttled:         o.Throttled,
		Unknown:           o.Unknown,
		FailedConnections: o.FailedConnections,
		Delivered:         o.Delivered,
		DeadLettered:      o.DeadLettered,
		Expired:           o.Expired,
		Cancelled:         o.Cancelled,
	}
	var measured uint64
	for _, count := range o.Responses {
		measured += count
	}
	if measured == 0 {
		return out
	}
	out.MeanResponseTime = durationpb.New(time.Duration(o.ResponseMicros/measured) * time.Microsecond)
	for _, count := range o.Responses {
		out.ResponseTimes = append(out.ResponseTimes, &sealanev1.ResponseTimeBucket{Count: count})
	}
	for i, bound := range record.ResponseBounds {
		out.ResponseTimes[i].UpTo = durationpb.New(bound)
	}
	return out
}
