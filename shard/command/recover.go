package command

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// EventPage is a part of a recover's walk through the streams of its destination. The walk has one leg for each range
// in ControlStep.Missed and each of the shard's slots. From apply version 15.
type EventPage struct {
	Leg     uint32
	Found   []FoundEvent // in the order of their offsets
	Through uint64       // the last offset that was examined
	Last    bool         // the walk ends with this page
	Cut     bool         // it ends early, because a dry run has used up its time
	// Batch names the subscription and the lane. It has a copy of each event to send, unless the message can share
	// the entry's payload.
	Batch *Relay
}

// FoundEvent is an event that a recover sends, or counts as left out.
type FoundEvent struct {
	Offset      uint64
	At          policy.Time // of its append
	OrderingKey string
	As          Finding
}

// Finding says why a recover lists an event. The numbers are part of the log's format.
type Finding uint32

// The events of the first three kinds and of the last are sent.
const (
	FoundDelivered Finding = iota + 1
	FoundSkipped
	FoundNotKnown // nobody knows whether the destination has had it
	FoundLate
	FoundWithdrawn
	FoundLeftUnknown // like FoundNotKnown, without include_delivered
	// FoundHeld waits in the stream, and may be followed by a skipped event of its ordering key. The walk makes its
	// message in the relay's place, so that the two keep their order.
	FoundHeld
)

// Sent reports whether an event gets a message.
func (f Finding) Sent() bool { return f >= FoundDelivered && f <= FoundNotKnown || f == FoundHeld }

// WalksStreams reports whether the step is of a recover that goes through the streams of its destination.
func (c *ControlStep) WalksStreams() bool {
	return c.Action == record.ActionRecover && len(c.Missed) > 0
}

// ForgetFates removes up to record.MaxTrim of the fates that a lane keeps of a subscription's entries through an
// offset. Its proposer has seen that the stream no longer has them.
type ForgetFates struct {
	record.Part
	Lane    record.LaneID
	Through uint64
}

// End returns the key after the last fate that the command may remove.
func (c *ForgetFates) End() []byte {
	return append(record.FatePrefix(c.Lane, c.Part).U64(c.Through), 0)
}

func (*ForgetFates) Kind() record.Kind { return record.KindForgetFates }
