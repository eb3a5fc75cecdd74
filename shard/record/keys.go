package record

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// The functions in this file build keys, and the prefixes that scans begin at; schema.go lists the layouts. A parameter
// named space is a buffer to reuse, or nil to allocate one. The result is valid until that buffer is used again.

// The shard, its destinations and its lanes.

func MetaKey(space KeyBuilder) []byte { return space.kind(keyMeta) }

func IncarnationKey() []byte { return NewKey(keyIncarnation) }

func DestinationKey(namespace, name string, version uint64) []byte {
	return NewKey(KeyDestination).Text(namespace).Text(name).U64(version)
}

// NewestKey is the key that holds the number of a destination's newest version.
func NewestKey(space KeyBuilder, namespace, name string) []byte {
	return space.kind(KeyNewest).Text(namespace).Text(name)
}

func LaneKey(space KeyBuilder, id LaneID) []byte { return space.kind(KeyLane).Lane(id) }

func LaneNameKey(namespace, destination string, slot uint32) []byte {
	return NewKey(KeyLaneByName).Text(namespace).Text(destination).U32(slot)
}

func LaneNamePrefix(namespace, destination string) []byte {
	return NewKey(KeyLaneByName).Text(namespace).Text(destination)
}

func HealthDueKey(at policy.Time, l LaneID) []byte { return NewKey(KeyHealthDue).Time(at).Lane(l) }

// Messages, generations and attempts.

func MessageKey(space KeyBuilder, id LocalID) []byte { return space.kind(KeyMessage).Local(id) }

func PayloadKey(space KeyBuilder, id LocalID) []byte { return space.kind(KeyPayload).Local(id) }

func GenerationKey(space KeyBuilder, id LocalID, number uint32) []byte {
	return space.kind(KeyGeneration).Local(id).U32(number)
}

func GenerationPrefix(id LocalID) []byte { return NewKey(KeyGeneration).Local(id) }

func AttemptKey(space KeyBuilder, id LocalID, generation, attempt uint32) []byte {
	return space.kind(KeyAttempt).Local(id).U32(generation).U32(attempt)
}

func AttemptPrefix(id LocalID, generation uint32) []byte {
	return NewKey(KeyAttempt).Local(id).U32(generation)
}

func TombstoneKey(id LocalID) []byte { return NewKey(KeyTombstone).Local(id) }

func DedupKey(space KeyBuilder, namespace, destination, orderingKey, idempotencyKey string) []byte {
	return space.kind(KeyDedup).Text(namespace).Text(destination).Text(orderingKey).Text(idempotencyKey)
}

func LaneMessageKey(space KeyBuilder, l LaneID, id LocalID) []byte {
	return space.kind(KeyLaneMessage).Lane(l).Local(id)
}

func LaneMessagePrefix(l LaneID) []byte { return NewKey(KeyLaneMessage).Lane(l) }

// MessageByKey is a message's key in the index by idempotency key.
func MessageByKey(space KeyBuilder, m *Message) []byte {
	return MessageByKeyPrefix(space, m.Lane, m.IdempotencyKey).Local(m.ID.Local())
}

func MessageByKeyPrefix(space KeyBuilder, l LaneID, key string) KeyBuilder {
	return space.kind(KeyMessageByKey).Lane(l).Text(key)
}

// DueKey is a generation's key in the due index. The target part also names the generation's DueQueue.
func DueKey(space KeyBuilder, g *Generation, id LocalID) []byte {
	return dueIndexKey(space, g.Lane, QueueOf(g).Of(g.Target), g.NextAt, g.CreatedIndex, g.CreatedOrdinal, id, g.Number)
}

func dueIndexKey(
	space KeyBuilder, l LaneID, t TargetID, at policy.Time, index uint64, ordinal uint32, id LocalID, generation uint32,
) []byte {
	return space.kind(KeyDue).Lane(l).target(t).Time(at).U64(index).U32(ordinal).Local(id).U32(generation)
}

func DuePrefix(l LaneID, t TargetID) []byte { return NewKey(KeyDue).Lane(l).target(t) }

func DeadlineKey(space KeyBuilder, at policy.Time, id LocalID, generation uint32) []byte {
	return space.kind(KeyDeadline).Time(at).Local(id).U32(generation)
}

func OpenAttemptKey(space KeyBuilder, id LocalID, generation, attempt uint32) []byte {
	return space.kind(KeyOpenAttempt).Local(id).U32(generation).U32(attempt)
}

func UncertainKey(since policy.Time, id LocalID, generation, attempt uint32) []byte {
	return NewKey(KeyUncertain).Time(since).Local(id).U32(generation).U32(attempt)
}

func TerminalKey(space KeyBuilder, g *Generation, id LocalID) []byte {
	return space.kind(KeyTerminal).Lane(g.Lane).state(g.State).Time(g.TerminalAt).Local(id).U32(g.Number)
}

func TerminalPrefix(l LaneID, s GenerationState) []byte { return NewKey(KeyTerminal).Lane(l).state(s) }

// TerminalPlaceLen is the length of a key of the terminal index after its lane and state: time, local ID, generation.
const TerminalPlaceLen = 8 + 16 + 4

// Ordering keys.

func OrderKey(m *Message, g *Generation) []byte {
	return append(OrderPrefix(m), OrderPlace(m.ID, g)...)
}

// OrderPrefix begins the keys of all generations that are queued under the message's ordering key.
func OrderPrefix(m *Message) []byte {
	h := OrderHashOf(m)
	return append(NewKey(KeyOrder).Lane(m.Lane), h[:]...)
}

// OrderPlace sorts the generations of one ordering key.
func OrderPlace(id MessageID, g *Generation) []byte {
	return OrderPlacePrefix(g).Local(id.Local()).U32(g.Number)
}

// OrderPlaceLen is the length of what OrderPlace returns.
const OrderPlaceLen = 8 + 8 + 4 + 16 + 4

// OrderPlacePrefix returns the part of OrderPlace before the local ID: deliver_at and the position in the log, unless
// the generation stores another place.
func OrderPlacePrefix(g *Generation) KeyBuilder {
	k := make(KeyBuilder, 0, OrderPlaceLen)
	if g.Place != "" {
		return append(k, g.Place...)
	}
	return k.Time(g.DeliverAt).U64(g.CreatedIndex).U32(g.CreatedOrdinal)
}

func OrderHeadKey(m *Message) []byte { return OrderHeadKeyOf(nil, m.Lane, OrderHashOf(m)) }

func OrderHeadKeyOf(space KeyBuilder, l LaneID, hash [16]byte) []byte {
	return append(space.kind(KeyOrderHead).Lane(l), hash[:]...)
}

// Dead letters and their exports.

func DeadLetterKey(id LocalID, generation uint32) []byte {
	return NewKey(KeyDeadLetter).Local(id).U32(generation)
}

func DeadLetterPrefix(namespace string, r TerminalReason) []byte {
	return append(NewKey(KeyDeadLetterByTime).Text(namespace), byte(r))
}

func LaneDeadLetterPrefix(l LaneID, r TerminalReason) []byte {
	return append(NewKey(KeyLaneDeadLetter).Lane(l), byte(r))
}

// DeadLetterPlace is the end of a key in the dead letter indexes. It sorts by the time of failure, and then by the
// order in which the generations were created, which is the order of a replay.
func DeadLetterPlace(g *Generation, id LocalID) []byte {
	return NewKey(0).Time(g.TerminalAt).U64(g.CreatedIndex).U32(g.CreatedOrdinal).Local(id).U32(g.Number)[1:]
}

// DeadLetterPlaceLen is the length of what DeadLetterPlace returns.
const DeadLetterPlaceLen = 8 + 8 + 4 + 16 + 4

func ExportKey(id LocalID, generation uint32) []byte {
	return NewKey(KeyExport).Local(id).U32(generation)
}

func ExportBodyKey(id LocalID, generation uint32) []byte {
	return NewKey(KeyExportBody).Local(id).U32(generation)
}

// ExportDueKey is an export's key in the due index of its export lane.
func ExportDueKey(x *Export) []byte {
	return dueIndexKey(nil, x.Lane, ExportTarget, x.NextAt, x.BeganIndex, 0, x.ID.Local(), x.Generation)
}

// OpenExportKey is the key of an export's open attempt. The extra byte keeps it apart from the key of the message's own
// attempt with the same number.
func OpenExportKey(id LocalID, generation, attempt uint32) []byte {
	return append(OpenAttemptKey(nil, id, generation, attempt), 1)
}

// Control operations.

func OperationKey(namespace, id string) []byte { return NewKey(KeyOperation).Text(namespace).Text(id) }

func ReplayQueueKey(operation []byte, place string, id LocalID, generation uint32) []byte {
	return append(ReplayQueuePrefix(operation), place...).Local(id).U32(generation)
}

// ReplayQueuePrefix begins the queue of the operation whose record has this key. Replays and recovers both keep their
// queues there.
func ReplayQueuePrefix(operation []byte) KeyBuilder {
	return append(NewKey(KeyReplayQueue), operation[1:]...)
}

func RecoverKey(namespace, destination string) []byte {
	return NewKey(KeyRecover).Text(namespace).Text(destination)
}

// LeftoverKey lists the key of an operation, a tombstone or an erasure mark by the time from which its retention
// counts.
func LeftoverKey(since policy.Time, key []byte) []byte {
	return append(NewKey(KeyLeftover).Time(since), key...)
}

// Streams and subscriptions.

func PartitionKey(space KeyBuilder, p Part) []byte {
	return space.kind(KeyPartition).Text(p.Namespace).Text(p.Key).U32(p.Partition)
}

// KeyInPartition begins a key of one of the kinds that start with a partition's ID, such as KeyEntry.
func KeyInPartition(p *Partition, space KeyBuilder, kind byte) KeyBuilder {
	return space.kind(kind).U32(p.ID)
}

// CursorKey returns the key of kind KeyCursor or KeyConsumers for a subscription's Part. For a stream's own Part, the
// result is the prefix of that key for all its subscriptions.
func CursorKey(space KeyBuilder, kind byte, p Part) []byte {
	streamKey := stream.Of(p.Key)
	return append(space.kind(kind).Text(p.Namespace).Text(streamKey).U32(p.Partition), p.Key[len(streamKey):]...)
}

func EntryMessageKey(space KeyBuilder, m *Message) []byte {
	entry := m.Source.Entry
	part := Part{Namespace: m.Namespace, Key: m.Source.Subscription, Partition: entry.Partition}
	return EntryMessagePrefix(space, part, entry.Offset).Local(m.ID.Local())
}

// EntryMessagePrefix begins the keys of the messages that subscriptions have made of one entry.
func EntryMessagePrefix(space KeyBuilder, p Part, offset uint64) KeyBuilder {
	return space.kind(KeyEntryMessage).Text(p.Namespace).Text(stream.Of(p.Key)).U32(p.Partition).U64(offset)
}

// GivenMessageKey is the second key of a message with a given event ID in the index by entry. It has the place that the
// ID names, so the ID finds the message before the entry is appended, and after it is trimmed.
func GivenMessageKey(space KeyBuilder, m *Message) []byte {
	p := Part{Namespace: m.Namespace, Key: m.Destination}
	if m.Source != nil {
		p.Key = m.Source.Subscription
	}
	return GivenMessagePrefix(space, p, m.Given).Local(m.ID.Local())
}

// GivenMessagePrefix begins the keys of the messages with a given event ID. p names the stream.
func GivenMessagePrefix(space KeyBuilder, p Part, id stream.EventID) KeyBuilder {
	p.Partition = id.Entry().Partition
	if !id.Entry().IsGiven() {
		// The ID of a lost event names a place in the partition, and walks over its entries must not find the messages
		// there.
		const lostFlag = 1 << 16
		p.Partition |= lostFlag
	}
	return EntryMessagePrefix(space, p, id.Entry().Offset)
}

// GivenKey is the key under which a partition has the offset of the entry with a given ID.
func GivenKey(space KeyBuilder, p *Partition, id stream.EventID) []byte {
	return append(KeyInPartition(p, space, KeyGiven), id[:]...)
}

func ErasureMarkKey(p Part, offset uint64) KeyBuilder {
	return NewKey(KeyErasedEntry).Text(p.Namespace).Text(stream.Of(p.Key)).U32(p.Partition).U64(offset)
}

func RelayMarkKey(space KeyBuilder, l LaneID, p Part) []byte {
	return space.kind(KeyRelayMark).Lane(l).Text(p.Key).U32(p.Partition)
}

func GroupLanePrefix(namespace, streamKey string) KeyBuilder {
	return NewKey(KeyGroupLane).Text(namespace).Text(streamKey)
}

func LeaseRecordPrefix(l LaneID) KeyBuilder { return NewKey(KeyLeaseRecord).Lane(l) }

// OpenLeaseKey lists an open lease by its consumer, from apply version 9. An ordinary message is listed under its Ref,
// and all open rows of a lease record under LeaseRecord.Ref. A lease from before the upgrade is listed once it is
// extended.
func OpenLeaseKey(space KeyBuilder, l LaneID, consumer string, ref Ref) []byte {
	return space.kind(KeyOpenLease).Lane(l).Text(consumer).Local(ref.ID.Local()).U32(ref.Generation)
}

func OpenLeasePrefix(l LaneID) KeyBuilder { return NewKey(KeyOpenLease).Lane(l) }

func AgePrefix(l LaneID, list AgeList) KeyBuilder {
	return append(NewKey(KeyByAge).Lane(l), byte(list))
}

// AgePlace is the end of a key in the index by age, after AgePrefix.
func AgePlace(since policy.Time, ref Ref) []byte {
	return NewKey(0).Time(since).Local(ref.ID.Local()).U32(ref.Generation)[1:]
}

// AgePlaceLen is the length of what AgePlace returns.
const AgePlaceLen = 8 + 16 + 4
