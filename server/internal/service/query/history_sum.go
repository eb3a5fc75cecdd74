package query

import (
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/server/internal/mapping/convert"
	"github.com/sealane/sealane/server/internal/mapping/request"
	"github.com/sealane/sealane/shard"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// periodCounts has the outcomes of a destination or the usage of a namespace.
type periodCounts struct {
	start    policy.Time
	outcomes shard.Outcomes
	usage    shard.Usage
}

func (c *periodCounts) add(other *periodCounts) {
	c.outcomes.Add(&other.outcomes)
	c.usage.Add(&other.usage)
}

func (c *periodCounts) isZero() bool { return *c == periodCounts{start: c.start} }

// historySum adds up the parts of one history, which its shards deliver concurrently.
type historySum struct {
	destination string // empty for usage
	periods     request.Periods

	mu           sync.Mutex
	counts       []periodCounts // one for each period
	countedSince policy.Time    // from when every shard's counts are complete
	now          policy.Time    // the earliest clock, because a period is open while any shard may count in it
}

func newHistorySum(destination string, periods request.Periods, now policy.Time) *historySum {
	counts := make([]periodCounts, periods.Len())
	for i := range counts {
		counts[i].start = periods.Start(i)
	}
	return &historySum{destination: destination, periods: periods, counts: counts, now: now}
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
	// Whatever the shards missed before the namespace existed was not its traffic. A creation in the future was stamped
	// by a wrong clock, and proves nothing.
	if s.countedSince < n.CreatedAt && n.CreatedAt <= s.now {
		s.countedSince = 0
	}
	h := &sealanev1.History{Namespace: n.Name, Destination: s.destination}
	if s.periods.Since < s.countedSince && s.countedSince != policy.MaxTime {
		h.CountedSince = convert.Timestamp(s.countedSince)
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

func (s *historySum) period(c *periodCounts, end policy.Time) *sealanev1.HistoryPeriod {
	p := &sealanev1.HistoryPeriod{Start: convert.Timestamp(c.start), End: convert.Timestamp(end), Open: s.now < end}
	switch {
	case s.countedSince <= c.start:
		p.Coverage = sealanev1.Coverage_COMPLETE
	case s.countedSince < end || !c.isZero(): // one shard may have begun to count before another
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

func usageCountsOf(u *shard.Usage) *sealanev1.UsageCounts {
	return &sealanev1.UsageCounts{
		Accepted:       u.Accepted,
		AcceptedBytes:  u.AcceptedBytes,
		Published:      u.Published,
		PublishedBytes: u.PublishedBytes,
		Delivered:      u.Delivered,
		DeliveredBytes: u.DeliveredBytes,
	}
}

func outcomeCountsOf(o *shard.Outcomes) *sealanev1.OutcomeCounts {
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
	for i, bound := range shard.ResponseBounds() {
		out.ResponseTimes[i].UpTo = durationpb.New(bound)
	}
	return out
}
