// Package hold computes for how long a lane has been held, and what that does to a deadline. It changes no state.
//
// A hold keeps a lane from sending until somebody ends it: a pause, a suspension, a destination that is disabled or
// switched off, or the wait of a restored cluster. The default lifetime does not run during a hold.
//
// A hold may concern millions of messages, so neither its start nor its end touches one. Instead the cluster, each
// namespace and each lane count how long they were held, and a generation remembers the count that it has seen.
// CreditedDeadline adds the difference to the stored deadline.
//
// Holds overlap, and must not count twice. So each level measures its holds on a clock that stands still while an outer
// level is held. The levels are the cluster, the namespace, an operator's pause of the lane, and the lane's other
// holds.
package hold

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// maxCustomerHold is the age up to which a customer's own hold keeps a message. Without this limit, a dead endpoint
// would keep personal data and disk space for ever.
const maxCustomerHold = 30 * 24 * time.Hour

var defaultLifetime = policy.DefaultRetry().Lifetime

// Sum says how long a lane has been held in all, and whether it is held now.
type Sum struct {
	Total, Platform time.Duration // Platform leaves out LaneHolds.Own
	Now, ByPlatform bool

	from, clock policy.Time // clock stands still during the holds of the levels that were added so far
}

// Add brings the count of the next inner level up to date, and includes it. held is that level's state since the last
// time.
func (h *Sum) Add(count *record.HoldTime, held bool) {
	if held {
		count.Total += max(h.clock.Sub(cmp.Or(count.At, h.from)), 0)
	}
	count.At = h.clock
	h.clock = h.clock.Add(-count.Total)
	h.Total += count.Total
	h.Now = h.Now || held
}

// AddLane adds both levels of a lane. counts is the lane's own LaneHolds, or a copy if the lane must not change.
func (h *Sum) AddLane(counts *record.LaneHolds, l *record.LaneRecord, switchedOff bool) {
	h.Add(&counts.Operator, l.PausedByPlatform())
	h.Platform = h.Total
	h.ByPlatform = h.Now
	h.Add(&counts.Own, l.Gate == lane.GatePaused || switchedOff)
}

// OfCluster returns the outermost level, and its count as of now.
func OfCluster(r record.Reader, meta *record.ShardMeta, now policy.Time) (h Sum, count record.HoldTime, err error) {
	holds := &meta.Holds
	stops, err := meta.Pauses.StopsLevel(r, "")
	h = Sum{from: holds.From, clock: now.Add(holds.Skew)}
	count = holds.Cluster
	h.Add(&count, stops || holds.Restored)
	return h, count, err
}

// OfNamespace returns the levels of the cluster and of a namespace, and the namespace's count as of now.
func OfNamespace(
	r record.Reader, meta *record.ShardMeta, namespace string, now policy.Time,
) (h Sum, count record.HoldTime, err error) {
	if h, _, err = OfCluster(r, meta, now); err != nil {
		return h, count, err
	}
	if meta.Holds.Namespaces {
		stored, err := record.GetRecord(r, record.HoldKey(namespace), record.DecodeHoldTime)
		if err != nil {
			return h, count, err
		}
		if stored != nil {
			count = *stored
		}
	}
	stops, err := meta.Pauses.StopsLevel(r, namespace)
	h.Add(&count, stops)
	return h, count, err
}

// OfLane returns all levels of a lane. It is zero before apply version 14, and for a consumer group, which has no
// default lifetime.
func OfLane(
	r record.Reader, meta *record.ShardMeta, l *record.LaneRecord, switchedOff bool, now policy.Time,
) (Sum, error) {
	if meta.Holds.From == 0 || l.Leased() {
		return Sum{}, nil
	}
	h, _, err := OfNamespace(r, meta, l.Namespace, now)
	counts := l.Holds
	h.AddLane(&counts, l, switchedOff)
	return h, err
}

// CreditedDeadline returns the time from which a pending generation gets no attempt, unless its lane is held for
// longer. That is its stored deadline, plus the held time that the deadline does not include yet.
func CreditedDeadline(g *record.Generation, pinned *record.Destination, held Sum, now policy.Time) policy.Time {
	seen := &g.Holds
	if held.Total <= seen.Credited || !g.ByDefaultLifetime(pinned) {
		return g.Deadline
	}
	whole := max(now, g.DeliverAt).Add(defaultLifetime)
	end := min(g.Deadline.Add(held.Total-seen.Credited), whole)
	limit := customerLimit(g, pinned, held)
	switch {
	case min(end, limit) <= now:
		return g.Deadline
	case held.Now && g.Deadline <= now:
		// The stored deadline must move on. Moving it by what is left of the lifetime could rewrite the generation
		// every few seconds for as long as the hold lasts, so the generation gets a whole lifetime again.
		end = whole
	}
	if !held.ByPlatform {
		end = min(end, limit)
	}
	return max(min(end, cmp.Or(g.ExpireAt, policy.MaxTime)), g.Deadline)
}

// LastsUntilExpireAt reports whether holds keep a generation's default lifetime from ending before its expire_at.
func LastsUntilExpireAt(g *record.Generation, pinned *record.Destination, held Sum) bool {
	end := min(g.Deadline.Add(held.Total-g.Holds.Credited), customerLimit(g, pinned, held))
	return g.ExpireAt != 0 && g.ExpireAt <= end && g.ByDefaultLifetime(pinned)
}

// customerLimit returns the time until which a customer's own hold keeps a generation.
func customerLimit(g *record.Generation, pinned *record.Destination, held Sum) policy.Time {
	if pinned.Namespace == record.DefaultNamespace {
		return policy.MaxTime
	}
	return g.DeliverAt.Add(maxCustomerHold).Add(held.Platform - g.Holds.Platform)
}

// LimitLifetime shortens the default lifetime of a generation that gets its turn during its customer's own hold.
// Otherwise each message of an ordering key would make a dead endpoint keep its data for one more lifetime.
func LimitLifetime(g *record.Generation, pinned *record.Destination, held Sum, now policy.Time) {
	if !held.Now || held.ByPlatform || !pinned.HasDefaultLifetime() {
		return
	}
	if limit := max(customerLimit(g, pinned, held), now); limit < g.Deadline {
		g.Deadline = limit
		g.DeadlineByLifetime = true
	}
}

// ExpectedDeadline is like CreditedDeadline, but assumes that a present hold goes on.
func ExpectedDeadline(g *record.Generation, pinned *record.Destination, held Sum, now policy.Time) policy.Time {
	deadline := CreditedDeadline(g, pinned, held, now)
	if !held.Now || deadline <= now || !g.ByDefaultLifetime(pinned) {
		return deadline
	}
	end := cmp.Or(g.ExpireAt, policy.MaxTime)
	if !held.ByPlatform {
		end = min(end, customerLimit(g, pinned, held))
	}
	return max(end, deadline)
}

// SendingAge returns how long a generation has been tried at a time, leaving out the holds that it has been credited.
func SendingAge(g *record.Generation, at policy.Time) time.Duration {
	held := g.Holds.Credited - g.Holds.FirstAttempt
	if held <= 0 {
		return at.Sub(g.FirstAdmittedAt)
	}
	return max(at.Sub(g.FirstAdmittedAt)-held, 0)
}
