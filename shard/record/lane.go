package record

import (
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
)

// LaneRecord is the durable part of a lane: its gate, its targets' circuits and its counters.
type LaneRecord struct {
	ID             LaneID
	Namespace      string
	Destination    string
	Slot           uint32
	Gate           lane.Gate
	GateReason     string
	GateActor      string
	ControlVersion uint64
	CreatedAt      policy.Time
	Targets        []TargetRecord // in the order of their IDs, which may have gaps; see Target
	Counts         LaneCounts

	// From apply version 9.
	Health lane.Health

	// From apply version 14.
	FailedAt FailureTimes

	LastDropped TargetID // the highest ID of a target that was dropped
	Listing     Listing

	PayloadsThrough string      // the last DELIVERED place in the terminal index that DropPayloads has examined
	PausedToo       bool        // the lane is disabled, and an operator has paused it as well
	Notices         *Notices    // nil if the lane has no notification to send or to remember
	HealthDue       policy.Time // the lane's time in the index of health timers; 0 if it is not there

	Tally Tally    // from apply version 10
	Hour  OpenHour // from apply version 12

	// From apply version 14.
	Holds LaneHolds
	Kept  KeptFailures
	// CoveredThrough is the last key of the lane's index of dead letters up to which DeadLetter.CoveredBy has been
	// filled in for the failures from before apply version 14, or AllCovered.
	CoveredThrough string

	GateParty Party // of GateActor; from apply version 15
}

// AllCovered is the LaneRecord.CoveredThrough of a lane in which every dead letter has the right CoveredBy.
const AllCovered = "\xff"

// NeedsCovering reports whether the lane may have dead letters that lack their CoveredBy.
func (l *LaneRecord) NeedsCovering() bool {
	return l.CoveredThrough != AllCovered && l.Counts.Failed != l.Counts.Replayed && !stream.IsKey(l.Destination)
}

// FailureTimes says when a lane last gave up on a message in each way, or has 0. Alerts rely on these times, because a
// count does not show whether it has risen before its first scrape.
type FailureTimes struct{ DeadLettered, Discarded, Expired policy.Time }

// LaneID is the number that a shard gave to a lane (destination, slot) when the lane's first message arrived. It is
// local to the shard.
type LaneID uint32

// Listing says which of a lane's messages the indexes for listing cover. The zero value covers none.
type Listing struct {
	From uint64 // ids from this millisecond on are covered; older ones predate the indexes
	Skew uint64 // the times of a covered id and of its acceptance differ by fewer milliseconds than this
}

// Leased reports whether the lane is a consumer group's. Its attempts are leases, and the leader sends nothing.
func (l *LaneRecord) Leased() bool { return stream.IsSubscription(l.Destination) }

// Delays reports whether the lane holds the delayed publishes of a partition. Its slot is the partition's number.
func (l *LaneRecord) Delays() bool { return stream.IsStream(l.Destination) && l.Slot < ExportSlots }

// PartOfLane returns the Part of the cursor that a group's lane belongs to. The lane's slot is the partition.
func PartOfLane(l *LaneRecord) Part { return Part{l.Namespace, l.Destination, l.Slot} }

// LaneCounts are updated by every command and verified by Check. An export lane counts exports instead of generations,
// and keeps no terminal counts.
type LaneCounts struct {
	Scheduled    uint64    // SCHEDULED and RETRY_WAIT
	InFlight     uint64    // IN_FLIGHT
	Uncertain    uint64    // UNCERTAIN
	Terminal     [5]uint64 // DELIVERED, DEAD_LETTERED, CANCELLED, EXPIRED, SUPERSEDED, as kept
	OpenAttempts uint64    // admitted attempts without an outcome, whatever the generation's state
	PendingBytes uint64    // payload bytes of messages whose current generation is not terminal
	Held         uint64    // dead letters of this lane that are protected until their export is settled

	// Failed counts the dead letters and expired generations that are kept, by reason from FirstFailure on. Replayed
	// counts those among them that were replayed or are covered.
	Failed   [failures]uint64
	Replayed [failures]uint64
}

// Pending is the number of generations not yet terminal; of an export lane, of exports not yet settled.
func (c LaneCounts) Pending() uint64 { return c.Scheduled + c.InFlight + c.Uncertain }

// Unreplayed counts the dead letters and the other expired generations that are kept, and neither replayed nor covered.
func (l *LaneRecord) Unreplayed() (deadLetters, expired uint64) {
	for i, kept := range l.Counts.Failed {
		if l.IsDeadLetter(FirstFailure + TerminalReason(i)) {
			deadLetters += kept - l.Counts.Replayed[i]
		} else {
			expired += kept - l.Counts.Replayed[i]
		}
	}
	return deadLetters, expired
}

// IsDeadLetter reports whether a generation of the lane that has failed for a reason is a dead letter. What a
// destination's lifetime has ended is one, although its state is EXPIRED. A sender's expire_at and a group's lifetime
// mean that a late message is not wanted.
func (l *LaneRecord) IsDeadLetter(why TerminalReason) bool {
	return why < FirstExpiry || why == ReasonLifetime && !stream.IsKey(l.Destination)
}

// DeadLetterCount counts the failed generations of a destination for one reason, as kept.
type DeadLetterCount struct {
	State    GenerationState // DEAD_LETTERED or EXPIRED
	Reason   TerminalReason
	Kept     uint64
	Replayed uint64 // of those, the ones that have a later generation
}

// DeadLetters are the exact counts of a lane's failed generations, by reason; reasons without any are left out.
func (l *LaneRecord) DeadLetters() []DeadLetterCount {
	var counts []DeadLetterCount
	for i, kept := range l.Counts.Failed {
		if kept == 0 {
			continue
		}
		c := DeadLetterCount{
			State:    StateDeadLettered,
			Reason:   FirstFailure + TerminalReason(i),
			Kept:     kept,
			Replayed: l.Counts.Replayed[i],
		}
		if c.Reason >= FirstExpiry {
			c.State = StateExpired
		}
		counts = append(counts, c)
	}
	return counts
}

// GetLane reads one lane.
func GetLane(r Reader, id LaneID) (LaneRecord, bool, error) {
	b, ok, err := r.Get(LaneKey(nil, id))
	if err != nil || !ok {
		return LaneRecord{}, false, err
	}
	l, err := DecodeLane(b)
	if err != nil {
		return LaneRecord{}, false, err
	}
	return *l, true, nil
}

func EncodeLane(space []byte, l *LaneRecord) []byte {
	e := NewRecordIn(space, 192)
	e.U32(uint32(l.ID))
	e.Text(l.Namespace)
	e.Text(l.Destination)
	e.U32(l.Slot)
	e.byte(byte(l.Gate))
	e.Text(l.GateReason)
	e.Text(l.GateActor)
	e.Uint(l.ControlVersion)
	e.Time(l.CreatedAt)
	e.Uint(uint64(len(l.Targets)))
	for i := range l.Targets {
		e.target(&l.Targets[i])
	}
	e.optionalUint(tagLastDropped, uint64(l.LastDropped))
	e.optionalUint(tagListedFrom, l.Listing.From)
	e.optionalUint(tagIDSkew, l.Listing.Skew)
	e.Optional(tagPayloadsThrough, []byte(l.PayloadsThrough))
	e.health(l)
	e.tally(&l.Tally)
	e.openHour(&l.Hour)
	at := &l.FailedAt
	e.optionalUints(tagFailedAt, uint64(at.DeadLettered), uint64(at.Discarded), uint64(at.Expired))
	e.holdTime(tagOuterHold, &l.Holds.Operator)
	e.holdTime(tagOwnHold, &l.Holds.Own)
	e.keptFailures(&l.Kept)
	e.Optional(tagCoveredThrough, []byte(l.CoveredThrough))
	e.optionalUint(tagParty, uint64(l.GateParty))
	c := &l.Counts
	e.Uint(c.Scheduled)
	e.Uint(c.InFlight)
	e.Uint(c.Uncertain)
	for _, n := range c.Terminal {
		e.Uint(n)
	}
	e.Uint(c.OpenAttempts)
	e.Uint(c.PendingBytes)
	e.Uint(c.Held)
	for i := range c.Failed {
		e.Uint(c.Failed[i])
		e.Uint(c.Replayed[i])
	}
	return e.B
}

func DecodeLane(b []byte) (*LaneRecord, error) {
	l := &LaneRecord{}
	return l, DecodeLaneInto(l, b)
}

// DecodeLaneInto is DecodeLane into a zero record of the caller's. Its Targets may have zeroed spare capacity.
func DecodeLaneInto(l *LaneRecord, b []byte) error {
	d := OpenRecord("lane", b)
	l.ID = LaneID(d.U32())
	l.Namespace = d.Text()
	l.Destination = d.Text()
	l.Slot = d.U32()
	l.Gate = lane.Gate(d.byte())
	l.GateReason = d.Text()
	l.GateActor = d.Text()
	l.ControlVersion = d.Uint()
	l.CreatedAt = d.Time()
	if n := d.Count(); n > 0 {
		l.Targets = slices.Grow(l.Targets, n)[:n]
		for i := range l.Targets {
			d.target(&l.Targets[i])
		}
	}
	l.LastDropped = TargetID(d.optionalUint(tagLastDropped, maxUint32))
	l.Listing = Listing{
		From: d.optionalUint(tagListedFrom, IDMillisLimit),
		Skew: d.optionalUint(tagIDSkew, 2*IDMillisLimit),
	}
	l.PayloadsThrough = string(d.Optional(tagPayloadsThrough))
	d.health(l)
	d.tally(&l.Tally)
	d.openHour(&l.Hour)
	var dead, discarded, expired uint64
	d.optionalUints(tagFailedAt, &dead, &discarded, &expired)
	l.FailedAt = FailureTimes{policy.Time(dead), policy.Time(discarded), policy.Time(expired)}
	l.Holds = LaneHolds{Operator: d.holdTime(tagOuterHold), Own: d.holdTime(tagOwnHold)}
	l.Kept = d.keptFailures()
	l.CoveredThrough = string(d.Optional(tagCoveredThrough))
	l.GateParty = d.party(tagParty)
	c := &l.Counts
	c.Scheduled = d.Uint()
	c.InFlight = d.Uint()
	c.Uncertain = d.Uint()
	for i := range c.Terminal {
		c.Terminal[i] = d.Uint()
	}
	c.OpenAttempts = d.Uint()
	c.PendingBytes = d.Uint()
	c.Held = d.Uint()
	for i := range c.Failed {
		c.Failed[i] = d.Uint()
		c.Replayed[i] = d.Uint()
	}
	return d.Finish()
}
