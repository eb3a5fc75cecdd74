package command

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Publish appends an entry to a partition of a stream. The entry gets its offset and time at apply.
type Publish struct {
	record.Part
	Entry    record.StreamEntry // if it is Repeated, a restore may have lost it, and Given may be its former ID
	SubmitBy policy.Time        // 0: no bound
	// KeepKey is set for an entry that a destination passes on. The idempotency key is remembered at least so long.
	KeepKey time.Duration
	// EpochLimit is as in Submit.
	EpochLimit uint64
	// DeliverAt, if it is in the future, makes the entry a scheduled message until then. From apply version 14.
	DeliverAt policy.Time
}

// Lease admits up to Count attempts for one consumer of a group: what is due first, then messages that it makes of the
// entries after the cursor.
type Lease struct {
	record.Part
	Consumer string
	Count    uint32
	MaxBytes uint32 // the first message may be larger
	Token    record.Token
	// Recall only returns the open leases with this Token, for a caller that did not learn the first result.
	Recall bool
	// HeldSince is when the consumer got the oldest of its leases in the group's other partitions: 0 if it has none,
	// and MaxTime if that is not known.
	HeldSince policy.Time
}

// Verdict is what a consumer says about a lease. Numbers are part of the log format.
type Verdict uint8

// Verdicts of Settle.
const (
	VerdictAck       Verdict = 1 // the message was handled
	VerdictNack      Verdict = 2 // the handler failed, and the message may be retried
	VerdictPermanent Verdict = 3 // the handler failed, and a retry would not help
	VerdictRelease   Verdict = 4 // no handler saw the message
	VerdictExtend    Verdict = 5 // the handler needs more time
)

// Settle ends or extends one lease.
type Settle struct {
	Namespace    string
	Subscription string // the subscription's key
	Receipt      Receipt
	Verdict      Verdict
	Error        string        // what a failed handler reported
	Extension    time.Duration // 0: the subscription's lease
	Delay        time.Duration // with HasDelay, the wait after a nack or release
	HasDelay     bool
	FullError    string // the whole error with its lines, if Error is not all of it
}

// Own claims, renews or releases the ownership of an event_store subscription in one partition. Partition 0 decides who
// the owner is and issues the fencing number, which the owner then brings to the other partitions. Every Own without
// Release renews the owner's lease.
type Own struct {
	record.Part
	Token    record.Token
	Claim    bool
	Consumer string // with Claim
	Fence    uint64 // with Claim, in partitions other than 0
	Offset   uint64 // the position to store, if it is ahead
	Release  bool   // give up the ownership
}

// Relay makes messages in a destination's lane of the entries that a push subscription selected. The lane skips
// entries up to its mark, so a batch can be repeated at any time.
type Relay struct {
	record.Part // the subscription's cursor, which may be in another shard
	Destination string
	Slot        uint32
	Seeks       uint32       // Cursor.Seeks
	SeekID      string       // Cursor.SeekID
	SeekParty   record.Party // Cursor.SeekParty
	After       uint64       // the mark that this batch continues; 0 if the sender has not learned it
	Repeats     uint64       // Cursor.Repeats
	Restored    []uint64     // Partition.Restored
	Listed      uint64       // Cursor.Listed; from apply version 15, like the next two
	SoughtAt    policy.Time  // Cursor.ReadableSince
	Withdrawn   []uint64     // the offsets of the withdrawn entries, which the lane's shard may not know
	Entries     []record.StreamEntry
	// Offsets names the entries instead, if this shard has the partition. Their messages share the payloads. The
	// command may stop early without a rejection; the result's mark says where.
	Offsets []uint64
}

// SaveRelay stores how far the push subscriptions of a partition have relayed its entries.
type SaveRelay struct {
	record.Part
	Term    uint64 // of the leader that relayed; under another term the command is stale
	Through uint64 // the position of every cursor that is Following after the updates
	Cursors []RelayProgress
	// Local has the keys of the subscriptions whose endpoints live in this shard. If the partition has no other push
	// subscription, publishes may relay for themselves.
	Local []string
}

// RelayProgress updates the cursor of one push subscription.
type RelayProgress struct {
	Key       string // of the subscription
	Seeks     uint32 // Cursor.Seeks; the update is ignored after a later seek
	Offset    uint64
	Following bool // see Cursor.Following
	Blocked   string
	Stopped   bool // see Cursor.Stopped
}

// TrimEntries removes the oldest entries of a partition, and idempotency keys that have expired. See PlanTrim.
type TrimEntries struct {
	record.Part
	Revision uint64 // of the partition that the plan was made for
	Through  uint64
	Overtake string // the key of the only group, whose unread entries may go
	// OvertakeAll says that the entries go for their age, and any subscription may be behind.
	OvertakeAll bool
	record.Release
}

// HoldEntries pins what a running backup needs. Shards are backed up one after another, so a restored lane may need
// entries again that its partition has relayed since the backup began. The leader therefore keeps those, and the
// messages and dead letters that went to a stream meanwhile. The pin also suspends EraseDefinitions.
type HoldEntries struct {
	For    time.Duration // from apply version 15, 0 ends the pin
	Backup uint64        // see record.Pin. From apply version 15.
}

// NoteConsumers records who is reading from a group.
type NoteConsumers struct {
	record.Part
	Consumers []uint64 // only in logs from before apply version 9, in place of Calls; see ConsumerHash
	Calls     []ConsumerCall
}

// ConsumerCall is the last call of a consumer.
type ConsumerCall struct {
	Name string
	Ago  time.Duration // a duration, so that the clock of the node need not agree with that of the shard
}

func (*Publish) Kind() record.Kind       { return record.KindPublish }
func (*Lease) Kind() record.Kind         { return record.KindLease }
func (*Settle) Kind() record.Kind        { return record.KindSettle }
func (*Own) Kind() record.Kind           { return record.KindOwn }
func (*Relay) Kind() record.Kind         { return record.KindRelay }
func (*SaveRelay) Kind() record.Kind     { return record.KindSaveRelay }
func (*TrimEntries) Kind() record.Kind   { return record.KindTrimEntries }
func (*HoldEntries) Kind() record.Kind   { return record.KindHoldEntries }
func (*NoteConsumers) Kind() record.Kind { return record.KindNoteConsumers }

// StreamResult is the part of a Result that only the commands of streams and subscriptions have. Each command sets at
// most one of the numbers.
type StreamResult struct {
	Offset    uint64 // Publish: the entry's offset
	Fence     uint64 // Own: the owner's fencing number
	Mark      uint64 // Relay: the last offset that the lane has taken
	Dropped   uint64 // TrimEntries: how many unread entries it removed
	Available uint64 // Lease: about how many more messages it could have had
	Leases    []byte // Lease: see DecodeLeases; Settle: see ExtendedBy; Publish: see Given

	// FirstPublishedAt is the time of the entry of a deduplicated Publish. It is 0 where that is not known: before
	// apply version 9, and for a key from that time whose entry is gone.
	FirstPublishedAt policy.Time
}

// NewStreamResult returns the result of a command of this kind, from its one number. With Value it carries a result
// through the peer protocol, which has a single field for all kinds.
func NewStreamResult(kind record.Kind, value uint64, leases []byte) *StreamResult {
	r := &StreamResult{Leases: leases}
	switch kind {
	case record.KindPublish:
		r.Offset = value
	case record.KindOwn:
		r.Fence = value
	case record.KindRelay:
		r.Mark = value
	case record.KindTrimEntries:
		r.Dropped = value
	case record.KindLease:
		r.Available = value
	}
	return r
}

// Value returns the number that NewStreamResult was given.
func (r *StreamResult) Value() uint64 {
	return cmp.Or(r.Offset, r.Fence, r.Mark, r.Dropped, r.Available)
}

// ExtendedBy returns the consumer whose lease a Settle has extended, or "".
func (r *StreamResult) ExtendedBy() string {
	if r == nil {
		return ""
	}
	return string(r.Leases)
}

// SetGiven adds the event ID of a delayed publish to its result, unless it has none.
func (r *Result) SetGiven(id stream.EventID) {
	if !id.IsZero() {
		r.Stream = cmp.Or(r.Stream, &StreamResult{})
		r.Stream.Leases = id[:]
	}
}

// Given returns the ID that SetGiven has added, or zero.
func (r *Result) Given() (id stream.EventID) {
	if r.Stream != nil {
		copy(id[:], r.Stream.Leases)
	}
	return id
}

// MaxRelay bounds the entries of one Relay and the cursors of one SaveRelay.
const MaxRelay = 256

// MaxLocal is the number of subscriptions up to which a publish relays for itself. It reads each one's cursor.
const MaxLocal = 32
