package record

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
)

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

const (
	// DefaultNamespace is the one namespace that is not a customer's.
	DefaultNamespace = "default"
	// maxCustomerHold is the age up to which a customer's own hold keeps a message. Without this limit, a dead endpoint
	// would keep personal data and disk space for ever.
	maxCustomerHold = 30 * 24 * time.Hour
)

var defaultLifetime = policy.DefaultRetry().Lifetime

// HoldTime counts the holds of one level. It must be brought up to date before each start and end of a hold.
type HoldTime struct {
	Total time.Duration
	At    policy.Time // when Total was brought up to date, on the clock of the outer level; 0 means ShardHolds.From
}

// ShardHolds is the part of ShardMeta that counts holds.
type ShardHolds struct {
	// From is the time from which a hold counts if it began before apply version 14. It is 0 before that version.
	From policy.Time
	// Skew is how far the shard clock was set back in all. Adding it gives a clock on which no count falls.
	Skew       time.Duration
	Cluster    HoldTime
	Restored   bool // the shard was restored from a backup, and no leader has tried to send or expire anything since
	Namespaces bool // a namespace has had a HoldTime, so a reader must look for one
}

// LaneHolds is the part of LaneRecord that counts holds.
type LaneHolds struct {
	Operator HoldTime
	Own      HoldTime // disabled, switched off, or paused by the customer
}

// GenerationHolds has the values of Held that a generation measures from.
type GenerationHolds struct {
	Credited     time.Duration // Total when the lifetime began, or when holds were last added to the deadline
	Platform     time.Duration // Platform when the generation was created
	FirstAttempt time.Duration // Total when the first attempt was admitted
	// ByDefault says that the deadline comes from the default lifetime, although the generation has since moved to a
	// version with a written one.
	ByDefault bool
}

// Held says how long a lane has been held in all, and whether it is held now.
type Held struct {
	Total, Platform time.Duration // Platform leaves out LaneHolds.Own
	Now, ByPlatform bool

	from, clock policy.Time // clock stands still during the holds of the levels that were added so far
}

// Add brings the count of the next inner level up to date, and includes it. held is that level's state since the last
// time.
func (h *Held) Add(count *HoldTime, held bool) {
	if held {
		count.Total += max(h.clock.Sub(cmp.Or(count.At, h.from)), 0)
	}
	count.At = h.clock
	h.clock = h.clock.Add(-count.Total)
	h.Total += count.Total
	h.Now = h.Now || held
}

// AddLane adds both levels of a lane. counts is the lane's own LaneHolds, or a copy if the lane must not change.
func (h *Held) AddLane(counts *LaneHolds, l *LaneRecord, switchedOff bool) {
	h.Add(&counts.Operator, l.PausedByPlatform())
	h.Platform = h.Total
	h.ByPlatform = h.Now
	h.Add(&counts.Own, l.Gate == lane.GatePaused || switchedOff)
}

// PausedByPlatform reports whether the platform has paused the lane, as opposed to its customer.
func (l *LaneRecord) PausedByPlatform() bool {
	return l.PausedByOperator() && !l.GateParty.IsCustomer(l.GateActor)
}

// ClusterHeld returns the outermost level, and its count as of now.
func ClusterHeld(r Reader, meta *ShardMeta, now policy.Time) (h Held, count HoldTime, err error) {
	holds := &meta.Holds
	stops, err := meta.Pauses.stops(r, "")
	h = Held{from: holds.From, clock: now.Add(holds.Skew)}
	count = holds.Cluster
	h.Add(&count, stops || holds.Restored)
	return h, count, err
}

// NamespaceHeld returns the levels of the cluster and of a namespace, and the namespace's count as of now.
func NamespaceHeld(r Reader, meta *ShardMeta, namespace string, now policy.Time) (h Held, count HoldTime, err error) {
	if h, _, err = ClusterHeld(r, meta, now); err != nil {
		return h, count, err
	}
	if meta.Holds.Namespaces {
		stored, err := GetRecord(r, HoldKey(namespace), DecodeHoldTime)
		if err != nil {
			return h, count, err
		}
		if stored != nil {
			count = *stored
		}
	}
	stops, err := meta.Pauses.stops(r, namespace)
	h.Add(&count, stops)
	return h, count, err
}

// LaneHeld returns all levels of a lane. It is zero before apply version 14, and for a consumer group, which has no
// default lifetime.
func LaneHeld(r Reader, meta *ShardMeta, l *LaneRecord, switchedOff bool, now policy.Time) (Held, error) {
	if meta.Holds.From == 0 || l.Leased() {
		return Held{}, nil
	}
	h, _, err := NamespaceHeld(r, meta, l.Namespace, now)
	counts := l.Holds
	h.AddLane(&counts, l, switchedOff)
	return h, err
}

// HasDefaultLifetime reports whether nobody has chosen a version's lifetime. A version from before apply version 14
// does not say what was written, so its value decides.
func (d *Destination) HasDefaultLifetime() bool {
	return d.Retry.Lifetime == defaultLifetime && d.Written&WrittenLifetime == 0 && !stream.IsSubscription(d.Name)
}

// ByDefaultLifetime reports whether a generation's deadline comes from the default lifetime.
func (g *Generation) ByDefaultLifetime(pinned *Destination) bool {
	return g.DeadlineByLifetime && g.HasDeadline() && (g.Holds.ByDefault || pinned.HasDefaultLifetime())
}

// CreditedDeadline returns the time from which a pending generation gets no attempt, unless its lane is held for
// longer. That is its stored deadline, plus the held time that the deadline does not include yet.
func CreditedDeadline(g *Generation, pinned *Destination, held Held, now policy.Time) policy.Time {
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

// customerLimit returns the time until which a customer's own hold keeps a generation.
func customerLimit(g *Generation, pinned *Destination, held Held) policy.Time {
	if pinned.Namespace == DefaultNamespace {
		return policy.MaxTime
	}
	return g.DeliverAt.Add(maxCustomerHold).Add(held.Platform - g.Holds.Platform)
}

// LimitToCustomerHold shortens the default lifetime of a generation that gets its turn during its customer's own hold.
// Otherwise each message of an ordering key would make a dead endpoint keep its data for one more lifetime.
func (g *Generation) LimitToCustomerHold(pinned *Destination, held Held, now policy.Time) {
	if !held.Now || held.ByPlatform || !pinned.HasDefaultLifetime() {
		return
	}
	if limit := max(customerLimit(g, pinned, held), now); limit < g.Deadline {
		g.Deadline = limit
		g.DeadlineByLifetime = true
	}
}

// ExpectedDeadline is like CreditedDeadline, but assumes that a present hold goes on.
func ExpectedDeadline(g *Generation, pinned *Destination, held Held, now policy.Time) policy.Time {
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
func (g *Generation) SendingAge(at policy.Time) time.Duration {
	held := g.Holds.Credited - g.Holds.FirstAttempt
	if held <= 0 {
		return at.Sub(g.FirstAdmittedAt)
	}
	return max(at.Sub(g.FirstAdmittedAt)-held, 0)
}

// HoldKey is the key of a namespace's HoldTime.
func HoldKey(namespace string) []byte { return NewKey(KeyHold).Text(namespace) }

func EncodeHoldTime(h *HoldTime) []byte {
	e := NewRecord(24)
	e.dur(h.Total)
	e.Time(h.At)
	return e.B
}

func DecodeHoldTime(b []byte) (*HoldTime, error) {
	d := OpenRecord("held time", b)
	h := &HoldTime{Total: d.dur(), At: d.Time()}
	return h, d.Finish()
}

func (e *Encoder) holdTime(tag fieldTag, h *HoldTime) {
	e.optionalUints(tag, uint64(h.Total), uint64(h.At))
}

func (d *Decoder) holdTime(tag fieldTag) HoldTime {
	var total, at uint64
	d.optionalUints(tag, &total, &at)
	return HoldTime{Total: time.Duration(total), At: policy.Time(at)}
}

func (e *Encoder) shardHolds(h *ShardHolds) {
	e.optionalUints(tagHoldsFrom, uint64(h.From), uint64(h.Skew))
	e.holdTime(tagOuterHold, &h.Cluster)
	e.optionalBool(tagRestoredHold, h.Restored)
	e.optionalBool(tagNamespaceHolds, h.Namespaces)
}

func (d *Decoder) shardHolds() ShardHolds {
	var from, skew uint64
	d.optionalUints(tagHoldsFrom, &from, &skew)
	return ShardHolds{
		From:       policy.Time(from),
		Skew:       time.Duration(skew),
		Cluster:    d.holdTime(tagOuterHold),
		Restored:   d.optionalBool(tagRestoredHold),
		Namespaces: d.optionalBool(tagNamespaceHolds),
	}
}

func (e *Encoder) generationHolds(h *GenerationHolds) {
	e.optionalUints(tagHoldsSeen, uint64(h.Credited), uint64(h.Platform), uint64(h.FirstAttempt))
	e.optionalBool(tagByDefault, h.ByDefault)
}

func (d *Decoder) generationHolds() GenerationHolds {
	var credited, platform, first uint64
	d.optionalUints(tagHoldsSeen, &credited, &platform, &first)
	return GenerationHolds{
		Credited:     time.Duration(credited),
		Platform:     time.Duration(platform),
		FirstAttempt: time.Duration(first),
		ByDefault:    d.optionalBool(tagByDefault),
	}
}
