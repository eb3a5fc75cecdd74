package record

import (
	"encoding/binary"
	"time"

	"github.com/sealane/sealane/policy"
)

// History is the counts that outlive messages: Outcomes for each lane and hour, and Usage for each namespace and day.
//
// Counting needs no extra write. The counts of the newest period, the open one, are kept in the record of the lane or
// partition, which the command writes anyway. When a later period gets its first count, the open period is saved under
// KeyHour and KeyUsage. So a reader must add the open periods to the saved ones.

const (
	// Day is the period of Usage.
	Day = 24 * time.Hour
	// HoursKept is the least time for which Outcomes are kept.
	HoursKept = 8 * Day
	// UsageKept is the least time for which Usage is kept.
	UsageKept = 400 * Day
)

// PeriodOf returns the start of the period that contains a time. Periods are counted from 1970, in UTC.
func PeriodOf(at policy.Time, length time.Duration) policy.Time { return at - at%policy.Time(length) }

// ResponseBounds are the inclusive upper bounds of Outcomes.Responses. They are part of the state format.
var ResponseBounds = [...]time.Duration{
	50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second,
}

// Outcomes counts how a destination's attempts and messages have ended. A consumer group has none.
type Outcomes struct {
	// Attempts by their initial outcome, including those that export dead letters to the destination. Later evidence
	// changes none of these. An attempt that is Unsent is not counted.
	Succeeded, Failed, Throttled, Unknown uint64

	// FailedConnections counts the tries that led to no attempt, because the target was unreachable or blocked.
	FailedConnections uint64

	// Generations by their terminal state, so a replayed message counts again.
	Delivered, DeadLettered, Expired, Cancelled uint64

	// Responses counts the attempts that have a measured duration, timeouts too, by ResponseBounds.
	Responses      [len(ResponseBounds) + 1]uint64
	ResponseMicros uint64 // the sum of those durations
}

// numbers lists the fields in their stored order.
func (o *Outcomes) numbers() [18]*uint64 {
	r := &o.Responses
	return [...]*uint64{
		&o.Succeeded, &o.Failed, &o.Throttled, &o.Unknown, &o.FailedConnections,
		&o.Delivered, &o.DeadLettered, &o.Expired, &o.Cancelled,
		&r[0], &r[1], &r[2], &r[3], &r[4], &r[5], &r[6], &r[7], &o.ResponseMicros,
	}
}

// Add adds other to o.
func (o *Outcomes) Add(other *Outcomes) {
	sums := o.numbers()
	for i, n := range other.numbers() {
		*sums[i] += *n
	}
}

// ClassWithdrawn is the error class of an attempt that the leader had committed early, and then did not send.
const ClassWithdrawn = "WITHDRAWN"

// Unsent reports whether the sender gave an attempt up before it sent anything, which says nothing about the receiver.
func Unsent(o *Outcome) bool {
	return o.SideEffect == policy.NotPublished && o.Disposition == policy.Fenced
}

// Usage counts a namespace's traffic and its payload bytes. A deduplicated or rejected call counts nothing.
type Usage struct {
	// Messages that were submitted. The messages that subscriptions make of entries are not among them.
	Accepted, AcceptedBytes uint64
	// Entries that were appended to streams, including those that Sealane appends, such as notifications.
	Published, PublishedBytes uint64
	// Generations that ended as DELIVERED: once for each endpoint or consumer group, and again after a replay.
	Delivered, DeliveredBytes uint64
}

// numbers lists the fields in their stored order.
func (u *Usage) numbers() [6]*uint64 {
	return [...]*uint64{&u.Accepted, &u.AcceptedBytes, &u.Published, &u.PublishedBytes, &u.Delivered, &u.DeliveredBytes}
}

// Add adds other to u.
func (u *Usage) Add(other *Usage) {
	sums := u.numbers()
	for i, n := range other.numbers() {
		*sums[i] += *n
	}
}

// OpenHour is a lane's open period. A lane with the zero value has no saved hours either.
type OpenHour struct {
	Start    policy.Time // no saved hour of the lane is later
	Oldest   policy.Time // no hour of the lane is earlier
	Outcomes Outcomes
	Usage    Usage
}

// IsZero reports whether the lane has no history.
func (h *OpenHour) IsZero() bool { return h.Start == 0 && *h == OpenHour{} }

// OpenDay is a partition's open period.
type OpenDay struct {
	Start          policy.Time
	Entries, Bytes uint64
}

// Usage returns what the day adds to its namespace's usage.
func (d *OpenDay) Usage() *Usage { return &Usage{Published: d.Entries, PublishedBytes: d.Bytes} }

func EncodeOutcomes(space []byte, o *Outcomes) []byte {
	e := NewRecordIn(space, 32)
	for _, n := range o.numbers() {
		e.Uint(*n)
	}
	return e.B
}

func DecodeOutcomes(b []byte) (*Outcomes, error) {
	d := OpenRecord("hour", b)
	o := &Outcomes{}
	for _, n := range o.numbers() {
		*n = d.Uint()
	}
	return o, d.Finish()
}

func EncodeUsage(space []byte, u *Usage) []byte {
	e := NewRecordIn(space, 24)
	for _, n := range u.numbers() {
		e.Uint(*n)
	}
	return e.B
}

func DecodeUsage(b []byte) (*Usage, error) {
	d := OpenRecord("usage", b)
	u := &Usage{}
	for _, n := range u.numbers() {
		*n = d.Uint()
	}
	return u, d.Finish()
}

// openHour encodes a lane's open hour. It runs for every lane of every log entry, so it builds the field on the stack.
func (e *Encoder) openHour(h *OpenHour) {
	if h.IsZero() {
		return
	}
	var space [128]byte
	field := binary.AppendVarint(space[:0], int64(h.Start))
	field = binary.AppendVarint(field, int64(h.Oldest))
	for _, n := range h.Outcomes.numbers() {
		field = binary.AppendUvarint(field, *n)
	}
	for _, n := range h.Usage.numbers() {
		field = binary.AppendUvarint(field, *n)
	}
	e.Optional(tagOpenHour, field)
}

func (d *Decoder) openHour(h *OpenHour) {
	field := Decoder{B: d.Optional(tagOpenHour)}
	if field.B == nil {
		return
	}
	h.Start = field.Time()
	h.Oldest = field.Time()
	for _, n := range h.Outcomes.numbers() {
		*n = field.Uint()
	}
	for _, n := range h.Usage.numbers() {
		*n = field.Uint()
	}
	if field.Finish() != nil || h.IsZero() {
		d.fail("malformed open hour")
	}
}

func (e *Encoder) openDay(day *OpenDay) {
	e.optionalUints(tagOpenDay, uint64(day.Start), day.Entries, day.Bytes)
}

func (d *Decoder) openDay(day *OpenDay) {
	var start uint64
	d.optionalUints(tagOpenDay, &start, &day.Entries, &day.Bytes)
	day.Start = policy.Time(start)
}
