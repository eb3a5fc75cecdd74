package query

import (
	"cmp"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// A solitary lease (see package streams) goes to a consumer that holds nothing else of the group, and that gets nothing
// else until the lease is settled. Consumers that read ahead always hold something, so one of them is drained: it gets
// nothing until it is idle, while the others go on.
//
// A drain is given up after the length of a lease, since a handler may hang. The next drain may take twice as long, and
// passes over the consumers that still hold a lease from before.

const (
	// maxSolitary bounds the solitary leases that a partition has out.
	maxSolitary = 64
	// MaxDrainDoublings keeps the length of a drain within a time.Duration.
	MaxDrainDoublings = 16
)

// Turn is what solitary leases mean for one consumer's next read. Of the turns that a group's partitions give a
// consumer, the highest counts.
type Turn uint8

// Turns.
const (
	TurnShared Turn = iota // the consumer reads as usual, and passes over solitary messages
	TurnDrain              // a Lease chooses the consumer to be drained, and grants nothing
	TurnAlone              // the consumer may get a solitary lease, so it must not read other partitions meanwhile
	TurnBarred             // the consumer holds a solitary lease or is being drained, and gets nothing anywhere
)

// HasSolitary reports whether the partition may have a message that is leased alone. If not, every turn is TurnShared.
func (v *GroupView) HasSolitary() bool {
	return DueAt(v.Cursor, record.QueueSolitary) != policy.MaxTime || v.Cursor.Queues.Holders != ""
}

// SolitaryDue reports whether such a message may be waiting for a consumer. If not, TurnOf ignores leasedSince.
func (v *GroupView) SolitaryDue(now policy.Time) bool { return v.solitaryAt() <= now }

// solitaryAt is the earliest time at which the partition may grant another solitary lease.
func (v *GroupView) solitaryAt() policy.Time {
	if len(v.Cursor.Queues.Holders) >= maxSolitary*record.HolderBytes {
		return policy.MaxTime
	}
	return DueAt(v.Cursor, record.QueueSolitary)
}

// TurnOf returns a consumer's turn, and when the end of a drain may change it. leasedSince is the earliest LeasedSince
// of all partitions, or 0 if it holds nothing.
func (v *GroupView) TurnOf(consumer string, heldSince, now policy.Time) (Turn, policy.Time) {
	s, name := &v.Cursor.Queues.SolitaryState, ConsumerName(consumer)
	if s.Holder(name) >= 0 {
		return TurnBarred, policy.MaxTime
	}
	if !v.SolitaryDue(now) {
		return TurnShared, policy.MaxTime
	}
	room, _ := GroupRoom(v, now)
	inTrials := GroupCircuit(v).InTrials()
	until := s.DrainSince.Add(v.Limits.Timeout << min(s.Drains, MaxDrainDoublings))
	draining := s.Draining != "" && now < until
	switch {
	case heldSince == 0 && room > 0 && v.failedAt(now) <= now:
		return TurnAlone, policy.MaxTime
	case heldSince == 0 || inTrials:
	case draining && s.Draining == name:
		return TurnBarred, until
	case draining:
		return TurnShared, until
	case room > 0 && heldSince > s.DrainSince: // a consumer that held a lease throughout the last drain is passed over
		return TurnDrain, policy.MaxTime
	}
	return TurnShared, policy.MaxTime
}

// ConsumerName returns the name under which a consumer is stored: cut to length, and never empty.
func ConsumerName(given string) string { return record.CutDetail(cmp.Or(given, "anonymous")) }
