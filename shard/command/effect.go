package command

import (
	"crypto/sha256"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Effect is one thing for the leader to do, as data. Which fields are set depends on Kind. Export marks work,
// admissions and outcomes that belong to the export of a generation's dead letter, and not to the generation itself.
type Effect struct {
	Kind        EffectKind
	Export      bool
	Leased      bool   // of a consumer group's lane
	Redefined   bool   // of EffectStream and EffectInstalled; it and Partition fill the padding before Owner
	Partition   uint32 // of EffectStream
	Owner       record.Epoch
	Ref         record.Ref
	Lane        record.LaneID
	Target      record.TargetID
	Attempt     uint32
	Due         policy.Time
	Deadline    policy.Time // of EffectAdmitted: when the generation expires
	State       record.GenerationState
	Reason      record.TerminalReason
	SideEffect  policy.SideEffect
	Disposition policy.Disposition
	First       bool
	Relayed     bool // of EffectStream: the push subscriptions already have the partition's new entries
	StableID    bool // of EffectAdmitted: see record.HasStableID
	// ReceiverError, of EffectSettled, says that readers see SideEffect as record.SideEffectReceiverError.
	ReceiverError bool
	Submit        *Submit
	Namespace     string
	Destination   string
}

// Topic returns the ID under which readers watch the stream or subscription of an EffectStream.
func (e *Effect) Topic() record.MessageID { return Topic(e.Namespace, e.Destination) }

// Topic is the ID under which an EffectStream reports a stream or subscription, so that readers can watch it like a
// message. No message has it, since no cluster has incarnation 0.
func Topic(namespace, key string) record.MessageID {
	sum := sha256.Sum256(record.NewKey(0).Text(namespace).Text(key))
	return record.NewMessageID(0, 0, 0, [10]byte(sum[:]))
}

// EffectKind says what the leader must do after an entry is applied and durable in the state.
type EffectKind uint8

// Effects. EffectAdmitted is acted on only by the process named in Owner; the others inform whoever leads.
const (
	// EffectWork: the generation has work due at Due in (Lane, Target). Submit is set when this entry brought the
	// message, so that the leader need not read it back.
	EffectWork EffectKind = 1
	// EffectAdmitted: attempt Attempt may be sent by Owner, within its send window.
	EffectAdmitted EffectKind = 2
	// EffectSettled: an attempt got an outcome or evidence (SideEffect, Disposition say which). Its permits are free if
	// First is set.
	EffectSettled EffectKind = 3
	// EffectTerminal: the generation reached State for Reason.
	EffectTerminal EffectKind = 4
	// EffectLane: gate, circuit or limits of (Lane, Target) changed; read the lane again.
	EffectLane EffectKind = 5
	// EffectInstalled: a destination version became known. Namespace and Destination name it. With Redefined, a
	// version that was known has other ciphertexts now.
	EffectInstalled EffectKind = 6
	// EffectDeadline: the generation must be expired at Due.
	EffectDeadline EffectKind = 7
	// EffectWorkGone: work of the generation was taken back (cancelled, superseded, resolved, expired).
	EffectWorkGone EffectKind = 8
	// EffectContradiction: evidence PUBLISHED came after a decision on NOT_PUBLISHED, or the other way round.
	EffectContradiction EffectKind = 9
	// EffectStream: readers of a stream or subscription should look again. Namespace, Destination and Partition name
	// it, and Redefined is set if it was defined, moved or deleted. For programs that predate those fields, Attempt
	// repeats Partition, First repeats Redefined, and Ref.ID is its Topic.
	EffectStream EffectKind = 10
	// EffectHealth: the lane needs an AdvanceHealth at Due; see DueHealth.
	EffectHealth EffectKind = 11
	// EffectRaised: the apply version has risen, which may give the leader work on old records.
	EffectRaised EffectKind = 12
	// EffectPause: the pause of Namespace has changed. An empty Namespace stands for the cluster.
	EffectPause EffectKind = 13
)
