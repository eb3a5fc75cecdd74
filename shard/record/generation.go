package record

import (
	"time"

	"github.com/sealane/sealane/policy"
)

// Generation is one delivery of a message. A submit creates the first generation, and each reschedule or replay creates
// another, so a terminal state is never left and the history of an earlier delivery stays readable.
//
// A number in parentheses is the first apply version that sets a field.
type Generation struct {
	Number       uint32
	State        GenerationState
	Work         Work
	PayloadBytes uint64

	// Where it comes from.
	Origin         string // SUBMIT, RESCHEDULE, REPLAY
	OriginID       string // the request or operation that created the generation
	CreatedAt      policy.Time
	CreatedIndex   uint64
	CreatedOrdinal uint32
	Repeats        uint32 // the ended generation that a replay created this one for, or 0; a reschedule keeps it
	Test           bool   // the message has AttributeTest, so its delivery wakes the target's retries (13)

	// Where it goes.
	Lane               LaneID
	Target             TargetID
	DestinationVersion uint64
	RepinnedFrom       uint64      // the version that it was created under, if it has followed a newer one (8)
	RepinnedAt         policy.Time // when it last followed one (8)

	// Its lifetime.
	DeliverAt policy.Time
	// RequestedAt is the deliver_at of a reschedule (10) or a replay (12), if that had passed on the shard clock.
	RequestedAt policy.Time
	ExpireAt    policy.Time
	Deadline    policy.Time // min(expire_at, end of lifetime), without recent holds; see hold.CreditedDeadline
	// Lifetime is the length of an ordered generation's running lifetime, if the pinned version may have another (10).
	Lifetime           time.Duration
	Holds              GenerationHolds // (14)
	DeadlineByLifetime bool
	// DeadlineArmed says that the generation is in the deadline index. It is there while no attempt is in flight, until
	// the deadline passes or the generation ends.
	DeadlineArmed bool
	// LifetimeFromHead says that the lifetime runs only while the generation is the head of its ordering key; until
	// then Deadline is ExpireAt, or MaxTime. Retry presets set it: otherwise two failing heads, each retried for two
	// days, would let everything behind them expire unsent (8).
	LifetimeFromHead bool

	// Its ordering key.
	Ordered           bool   // its message has an ordering key
	OrderHead         bool   // the generation owns its ordering key
	OrderAfterUnknown bool   // an earlier message of its ordering key may still arrive; see OrderHead
	Place             string // replaces the usual OrderPlacePrefix if a recover or a reset has set it (9)

	// Its next attempt. Only a retry preset sets the last three.
	NextAt      policy.Time
	NextReason  string      // the reason for NextAt: DELIVER_AT, BACKOFF, RETRY_AFTER, …
	ScheduledAt policy.Time // when the retry was due before it was last brought forward for an extra attempt (13)
	KeyExtras   uint32      // how many of the messages behind this head have granted it an extra attempt (13)
	PacedByAge  bool        // some refusals used no retry, so the waits depend on the generation's age (13)

	// Its attempts so far. Newest is nil before the first. It is stored here because it changes together with the
	// generation; earlier attempts have records of their own.
	Newest           *Attempt
	AttemptBytes     uint64 // the size of the attempts before the newest, each measured when it got its own record (13)
	FirstAdmittedAt  policy.Time
	FirstErrorClass  string
	LastErrorClass   string
	Attempts         uint32 // admitted
	Counted          uint32 // settlements that count towards the budget
	UncertainRetries uint32 // permitted retries made, except those that met a lane-level failure
	Throttled        uint32 // the throttled attempts that are no longer stored (12)
	OpenUnknown      uint32 // attempts whose side effect is UNKNOWN
	OpenInFlight     uint32 // attempts admitted and without an outcome
	Permanent        bool   // the receiver has refused the message permanently, whatever else is open
	Refused          bool   // an attempt has met a policy.Refusal (8)

	// What the receiver may have got.
	PossibleDuplicate bool
	// Reached says that an attempt is known to be published, or that the cluster which this one was restored from may
	// have published one.
	Reached bool
	// UnknownElsewhere says that the generation changed its target while it had an UNKNOWN attempt, which the new
	// target knows nothing about (8).
	UnknownElsewhere bool
	MayArriveAgain   bool // delivered, but an UNKNOWN attempt may still arrive and the receiver would not drop it (8)
	HadReceiverError bool // an attempt has ReceiverError, even if it is no longer stored (14)

	// In a consumer group.
	AckedLate bool          // counts as delivered once its newer lease ends, which owns the ordering key until then (8)
	Listed    ageListing    // (9)
	Failures  GroupFailures // (9)

	// Its end.
	TerminalAt     policy.Time
	TerminalIndex  uint64
	GivenUpBy      string
	CancelledIn    string    // the operation that has cancelled it (14)
	LaneError      LaneError // what kept the generation from being sent when it expired (12)
	TerminalReason TerminalReason
	Withdrawn      bool // this replay was cancelled with include_held, which no portal link can undo (12)
	Erased         bool // gets no further attempt, and its evidence keeps no texts (8)
}

// The values of Generation.Origin, and the Generation.NextReason of a first attempt.
const (
	OriginSubmit     = "SUBMIT"
	OriginReschedule = "RESCHEDULE"
	OriginReplay     = "REPLAY"
	NextSubmitted    = "DELIVER_AT"
)

// HasDeadline is false for a generation without expire_at whose lifetime has not started.
func (g *Generation) HasDeadline() bool { return !g.LifetimeFromHead || g.Deadline != policy.MaxTime }

// Consumer returns who held the generation's last lease, or "".
func (g *Generation) Consumer() string {
	if g.Newest == nil || g.Newest.Lease == nil {
		return ""
	}
	return g.Newest.Lease.Consumer
}

// BudgetUsed is how many of the attempts that the generation's policy permits are used up.
func (g *Generation) BudgetUsed() uint32 { return BudgetUsed(g) }

// BudgetUsed is how much of max_attempts is used: failures that count, and UNKNOWN attempts. Attempts with a lane-level
// failure keep their numbers for the audit but use no budget, and neither do leases that are excused.
func BudgetUsed(g *Generation) uint32 { return g.Counted + g.OpenUnknown - g.Failures.Excused }

func EncodeGeneration(space []byte, g *Generation) []byte {
	e := NewRecordIn(space, 384)
	e.U32(g.Number)
	e.byte(byte(g.State))
	e.byte(byte(g.Work))
	e.U32(uint32(g.Lane))
	e.U32(uint32(g.Target))
	e.Uint(g.DestinationVersion)
	e.Text(g.Origin)
	e.Text(g.OriginID)
	e.Time(g.CreatedAt)
	e.Uint(g.CreatedIndex)
	e.U32(g.CreatedOrdinal)
	e.Time(g.DeliverAt)
	e.Time(g.ExpireAt)
	e.Time(g.Deadline)
	e.Bool(g.DeadlineByLifetime)
	e.Bool(g.DeadlineArmed)
	e.Time(g.NextAt)
	e.Text(g.NextReason)
	e.U32(g.Attempts)
	e.U32(g.Counted)
	e.U32(g.UncertainRetries)
	e.Bool(g.Permanent)
	e.U32(g.OpenUnknown)
	e.U32(g.OpenInFlight)
	e.Time(g.FirstAdmittedAt)
	e.Bool(g.PossibleDuplicate)
	e.Bool(g.Reached)
	e.Bool(g.OrderAfterUnknown)
	e.Bool(g.Ordered)
	e.Bool(g.OrderHead)
	e.Uint(g.PayloadBytes)
	e.Time(g.TerminalAt)
	e.Uint(g.TerminalIndex)
	e.byte(byte(g.TerminalReason))
	e.Text(g.FirstErrorClass)
	e.Text(g.LastErrorClass)
	e.Text(g.GivenUpBy)
	e.U32(g.Repeats)
	e.optionalBool(tagRefused, g.Refused)
	e.optionalBool(tagLifetimeFromHead, g.LifetimeFromHead)
	e.optionalBool(tagMayArriveAgain, g.MayArriveAgain)
	e.optionalBool(tagAckedLate, g.AckedLate)
	e.ageListing(g.Listed)
	e.groupFailures(&g.Failures)
	e.optionalBool(tagErased, g.Erased)
	e.repin(g)
	e.Optional(tagOrderPlace, []byte(g.Place))
	e.optionalUint(tagRequestedAt, uint64(g.RequestedAt))
	e.optionalUint(tagLifetime, uint64(g.Lifetime))
	e.optionalUint(tagThrottled, uint64(g.Throttled))
	e.Optional(tagLaneErrorClass, []byte(g.LaneError.Class))
	e.Optional(tagLaneErrorDetail, []byte(g.LaneError.Detail))
	e.optionalBool(tagWithdrawn, g.Withdrawn)
	e.optionalUint(tagAttemptBytes, g.AttemptBytes)
	e.optionalBool(tagTest, g.Test)
	e.optionalBool(tagPacedByAge, g.PacedByAge)
	e.optionalUint(tagScheduledAt, uint64(g.ScheduledAt))
	e.optionalUint(tagKeyExtras, uint64(g.KeyExtras))
	e.optionalBool(tagHadReceiverError, g.HadReceiverError)
	e.generationHolds(&g.Holds)
	e.Optional(tagCancelledIn, []byte(g.CancelledIn))
	e.Bool(g.Newest != nil)
	if g.Newest != nil {
		e.attempt(g.Newest)
	}
	return e.B
}

func DecodeGeneration(b []byte) (*Generation, error) {
	g := &Generation{}
	return g, DecodeGenerationInto(g, b, func() *Attempt { return &Attempt{} })
}

// DecodeGenerationInto decodes into a zero generation. newAttempt supplies the memory for Newest, so that a caller can
// reuse both.
func DecodeGenerationInto(g *Generation, b []byte, newAttempt func() *Attempt) error {
	d := OpenRecord("generation", b)
	g.Number = d.U32()
	g.State = GenerationState(d.byte())
	g.Work = Work(d.byte())
	g.Lane = LaneID(d.U32())
	g.Target = TargetID(d.U32())
	g.DestinationVersion = d.Uint()
	g.Origin = intern(d.take(d.Uint()))
	g.OriginID = d.Text()
	g.CreatedAt = d.Time()
	g.CreatedIndex = d.Uint()
	g.CreatedOrdinal = d.U32()
	g.DeliverAt = d.Time()
	g.ExpireAt = d.Time()
	g.Deadline = d.Time()
	g.DeadlineByLifetime = d.Bool()
	g.DeadlineArmed = d.Bool()
	g.NextAt = d.Time()
	g.NextReason = intern(d.take(d.Uint()))
	g.Attempts = d.U32()
	g.Counted = d.U32()
	g.UncertainRetries = d.U32()
	g.Permanent = d.Bool()
	g.OpenUnknown = d.U32()
	g.OpenInFlight = d.U32()
	g.FirstAdmittedAt = d.Time()
	g.PossibleDuplicate = d.Bool()
	g.Reached = d.Bool()
	g.OrderAfterUnknown = d.Bool()
	g.Ordered = d.Bool()
	g.OrderHead = d.Bool()
	g.PayloadBytes = d.Uint()
	g.TerminalAt = d.Time()
	g.TerminalIndex = d.Uint()
	g.TerminalReason = TerminalReason(d.byte())
	g.FirstErrorClass = d.Text()
	g.LastErrorClass = d.Text()
	g.GivenUpBy = d.Text()
	g.Repeats = d.U32()
	g.Refused = d.optionalBool(tagRefused)
	g.LifetimeFromHead = d.optionalBool(tagLifetimeFromHead)
	g.MayArriveAgain = d.optionalBool(tagMayArriveAgain)
	g.AckedLate = d.optionalBool(tagAckedLate)
	g.Listed = d.ageListing()
	g.Failures = d.groupFailures()
	g.Erased = d.optionalBool(tagErased)
	d.repin(g)
	g.Place = string(d.Optional(tagOrderPlace))
	g.RequestedAt = policy.Time(d.optionalUint(tagRequestedAt, uint64(policy.MaxTime)))
	g.Lifetime = time.Duration(d.optionalUint(tagLifetime, uint64(policy.MaxTime)))
	g.Throttled = uint32(d.optionalUint(tagThrottled, maxUint32))
	g.LaneError.Class = string(d.Optional(tagLaneErrorClass))
	g.LaneError.Detail = string(d.Optional(tagLaneErrorDetail))
	g.Withdrawn = d.optionalBool(tagWithdrawn)
	g.AttemptBytes = d.optionalUint(tagAttemptBytes, maxUint64)
	g.Test = d.optionalBool(tagTest)
	g.PacedByAge = d.optionalBool(tagPacedByAge)
	g.ScheduledAt = policy.Time(d.optionalUint(tagScheduledAt, uint64(policy.MaxTime)))
	g.KeyExtras = uint32(d.optionalUint(tagKeyExtras, maxUint32))
	g.HadReceiverError = d.optionalBool(tagHadReceiverError)
	g.Holds = d.generationHolds()
	g.CancelledIn = string(d.Optional(tagCancelledIn))
	if d.Bool() {
		g.Newest = d.attempt(newAttempt())
	}
	knownState := g.State != StateUnspecified && g.State <= StateSuperseded
	knownReason := int(g.TerminalReason) < len(reasonNames)
	if !knownState || g.Work > WorkOperatorRetry || !knownReason {
		d.fail("state %d, work %d or reason %d is not known", g.State, g.Work, g.TerminalReason)
	}
	return d.Finish()
}

// intern saves an allocation for the words that nearly every record holds.
func intern(b []byte) string {
	switch string(b) {
	case OriginSubmit:
		return OriginSubmit
	case NextSubmitted:
		return NextSubmitted
	}
	return string(b)
}

func (e *Encoder) repin(g *Generation) {
	e.optionalUint(tagRepinnedFrom, g.RepinnedFrom)
	e.optionalUint(tagRepinnedAt, uint64(g.RepinnedAt))
	e.optionalBool(tagUnknownElsewhere, g.UnknownElsewhere)
}

func (d *Decoder) repin(g *Generation) {
	g.RepinnedFrom = d.optionalUint(tagRepinnedFrom, maxUint64)
	g.RepinnedAt = policy.Time(d.optionalUint(tagRepinnedAt, maxUint64))
	g.UnknownElsewhere = d.optionalBool(tagUnknownElsewhere)
}
