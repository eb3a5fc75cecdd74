package record

import (
	"github.com/sealane/sealane/policy"
)

// OperationRecord is a control operation's receipt and progress in this shard. There is one record for all pages,
// written atomically with their effects. Matched is the sum of Applied, Skipped and Failed.
type OperationRecord struct {
	ID        string
	Namespace string
	Hash      [32]byte
	Action    ControlAction
	DryRun    bool // Applied then counts what would have been changed
	Actor     string
	Reason    string

	Steps      uint32 // pages executed; the next one is Steps+1
	FirstIndex uint64 // position of the first page: a filter is frozen there
	FirstAt    policy.Time
	LastIndex  uint64 // position of the last page that was executed, or of the end
	LastAt     policy.Time

	Total       uint64 // items to examine, as of the first page; 0: not counted
	Estimated   bool   // Total is an estimate, because no counter matches the selection exactly
	Matched     uint64
	Applied     uint64
	Skipped     uint64 // nothing to do
	Failed      uint64 // refused, one by one
	Outstanding uint64 // CloseLane: generations that were in flight or UNCERTAIN when it was done; Erase: late copies

	// LeftInStreams counts the messages of a Purge whose entries may still be stored. From apply version 9.
	LeftInStreams uint64
	// Recovered is set by a Recover. From apply version 9.
	Recovered RecoverCounts

	Reasons  []ReasonCount   // what was matched, by the reason of its end; sorted by reason
	Refusals []Refusal       // why items were skipped or failed; sorted by reason
	Sample   []OperationItem // the first items matched, at most MaxOperationSample

	Waiting   Reason // why the last page ended early, if it did; the next page continues
	Done      bool   // no page changes anything any more
	Cancelled bool   // the operation was ended before it had examined everything
	Cursor    []byte // where the next page begins

	// The remaining fields are only for apply, so they are left out of the result that a leader forwards.
	Queued   uint64 `json:"-"` // Replay, Recover: messages in its queue
	Selected bool   `json:"-"` // Replay, Recover: the whole selection was seen, and Cursor is a place in the queue

	// CutOff and Limit are the FirstIndex and Applied of the dry run that the operation confirms. Unread encodes the
	// ranges of a group's entries that the dry run of a Cancel has examined. From apply version 12.
	CutOff, Limit uint64 `json:"-"`
	Unread        string `json:"-"`

	// From apply version 13. Taken is how much of a dry run's count its confirmations have used.
	Taken uint64       `json:"-"`
	Moves []CursorMove `json:"-"` // Seek

	Walk Walk `json:"-"` // Recover; from apply version 15
}

// CursorMove is the position of a partition's cursor before and after a seek: the last offset that counts as read.
type CursorMove struct{ Partition, From, To uint64 }

func encodeMoves(moves []CursorMove) []byte {
	var e Encoder
	for _, m := range moves {
		e.Uints(m.Partition, m.From, m.To)
	}
	return e.B
}

func (d *Decoder) moves() (moves []CursorMove) {
	f := Decoder{B: d.Optional(tagMoves)}
	for len(f.B) > 0 && f.err == nil {
		moves = append(moves, CursorMove{Partition: f.Uint(), From: f.Uint(), To: f.Uint()})
	}
	if f.err != nil {
		d.fail("malformed moves")
	}
	return moves
}

// ReasonCount counts terminal reasons.
type ReasonCount struct {
	Reason TerminalReason
	Count  uint64
}

// Refusal counts the items refused for one reason, with the field and detail of the first.
type Refusal struct {
	Reason Reason
	Field  string
	Detail string
	Count  uint64
}

// Rejection is the refusal as an error.
func (r *Refusal) Rejection() *Rejection {
	return &Rejection{Reason: r.Reason, Field: r.Field, Detail: r.Detail}
}

// OperationItem is one item that an operation examined: a lane, a generation or one of its attempts.
type OperationItem struct {
	Ref     Ref    // for a Replay that took effect, the new generation
	Attempt uint32 // Resolve
	Lane    LaneID
	State   GenerationState // afterwards
	Refused Reason          // empty if the operation took effect
}

// Sorting is the number of messages with an ordering key that a replay has found and holds back until it has seen its
// whole selection. They are not yet counted as Matched. It is 0 once the replay of these messages has begun.
func (o *OperationRecord) Sorting() uint64 {
	if o.Selected || o.Done || o.Action != ActionReplay {
		return 0
	}
	return o.Queued
}

// LoadOperation reads an operation's record, or returns nil if the shard has none.
func LoadOperation(r Reader, namespace, id string) (*OperationRecord, error) {
	b, ok, err := r.Get(OperationKey(namespace, id))
	if err != nil || !ok {
		return nil, err
	}
	return DecodeOperation(b)
}

func EncodeOperation(o *OperationRecord) []byte {
	e := NewRecord(256)
	e.Text(o.ID)
	e.Text(o.Namespace)
	e.Raw(o.Hash[:])
	e.byte(byte(o.Action))
	e.Bool(o.DryRun)
	e.Text(o.Actor)
	e.Text(o.Reason)
	e.U32(o.Steps)
	e.Uint(o.FirstIndex)
	e.Time(o.FirstAt)
	e.Uint(o.LastIndex)
	e.Time(o.LastAt)
	e.Uint(o.Total)
	e.Bool(o.Estimated)
	for _, n := range []uint64{o.Matched, o.Applied, o.Skipped, o.Failed, o.Outstanding} {
		e.Uint(n)
	}
	e.Uint(uint64(len(o.Reasons)))
	for _, r := range o.Reasons {
		e.byte(byte(r.Reason))
		e.Uint(r.Count)
	}
	e.Uint(uint64(len(o.Refusals)))
	for i := range o.Refusals {
		r := &o.Refusals[i]
		e.Text(string(r.Reason))
		e.Text(r.Field)
		e.Text(r.Detail)
		e.Uint(r.Count)
	}
	e.Uint(uint64(len(o.Sample)))
	for i := range o.Sample {
		it := &o.Sample[i]
		e.Raw(it.Ref.ID[:])
		e.U32(it.Ref.Generation)
		e.U32(it.Attempt)
		e.U32(uint32(it.Lane))
		e.byte(byte(it.State))
		e.Text(string(it.Refused))
	}
	e.Text(string(o.Waiting))
	e.Bool(o.Done)
	e.Bool(o.Cancelled)
	e.Bytes(o.Cursor)
	e.optionalUint(tagQueued, o.Queued)
	e.optionalBool(tagSelected, o.Selected)
	e.optionalUint(tagLeftInStreams, o.LeftInStreams)
	c := &o.Recovered
	e.optionalUints(tagRecovered,
		c.DeadLettered, c.Expired, c.Waiting, c.Uncertain, c.Delivered, c.Erased, c.Enabled, c.Paused)
	e.optionalUints(tagPreview, o.CutOff, o.Limit)
	e.Optional(tagUnread, []byte(o.Unread))
	e.optionalUint(tagTaken, o.Taken)
	e.Optional(tagMoves, encodeMoves(o.Moves))
	e.optionalUints(tagRecoveredEvents, c.Skipped, c.NotKnown, c.LeftUnknown)
	e.optionalBool(tagAtLeast, c.AtLeast)
	e.optionalUints(tagWalk, o.Walk.Leg, o.Walk.Offset)
	e.optionalBool(tagWalkDone, o.Walk.Done)
	return e.B
}

func DecodeOperation(b []byte) (*OperationRecord, error) {
	d := OpenRecord("operation", b)
	o := &OperationRecord{ID: d.Text(), Namespace: d.Text()}
	d.Fixed(o.Hash[:])
	o.Action = ControlAction(d.byte())
	o.DryRun = d.Bool()
	o.Actor = d.Text()
	o.Reason = d.Text()
	o.Steps = d.U32()
	o.FirstIndex = d.Uint()
	o.FirstAt = d.Time()
	o.LastIndex = d.Uint()
	o.LastAt = d.Time()
	o.Total = d.Uint()
	o.Estimated = d.Bool()
	for _, n := range []*uint64{&o.Matched, &o.Applied, &o.Skipped, &o.Failed, &o.Outstanding} {
		*n = d.Uint()
	}
	for range d.Count() {
		o.Reasons = append(o.Reasons, ReasonCount{Reason: TerminalReason(d.byte()), Count: d.Uint()})
	}
	for range d.Count() {
		o.Refusals = append(o.Refusals, Refusal{
			Reason: Reason(d.Text()),
			Field:  d.Text(),
			Detail: d.Text(),
			Count:  d.Uint(),
		})
	}
	for range d.Count() {
		it := OperationItem{}
		d.Fixed(it.Ref.ID[:])
		it.Ref.Generation = d.U32()
		it.Attempt = d.U32()
		it.Lane = LaneID(d.U32())
		it.State = GenerationState(d.byte())
		it.Refused = Reason(d.Text())
		o.Sample = append(o.Sample, it)
	}
	o.Waiting = Reason(d.Text())
	o.Done = d.Bool()
	o.Cancelled = d.Bool()
	o.Cursor = d.bytes()
	o.Queued = d.optionalUint(tagQueued, maxUint64)
	o.Selected = d.optionalBool(tagSelected)
	o.LeftInStreams = d.optionalUint(tagLeftInStreams, maxUint64)
	c := &o.Recovered
	d.optionalUints(tagRecovered,
		&c.DeadLettered, &c.Expired, &c.Waiting, &c.Uncertain, &c.Delivered, &c.Erased, &c.Enabled, &c.Paused)
	d.optionalUints(tagPreview, &o.CutOff, &o.Limit)
	o.Unread = string(d.Optional(tagUnread))
	o.Taken = d.optionalUint(tagTaken, maxUint64)
	o.Moves = d.moves()
	d.optionalUints(tagRecoveredEvents, &c.Skipped, &c.NotKnown, &c.LeftUnknown)
	c.AtLeast = d.optionalBool(tagAtLeast)
	d.optionalUints(tagWalk, &o.Walk.Leg, &o.Walk.Offset)
	o.Walk.Done = d.optionalBool(tagWalkDone)
	return o, d.Finish()
}
