package record

import (
	"encoding/binary"

	"github.com/sealane/sealane/policy"
)

// The key layout. A shard's state is one flat, ordered map, so every table and every index is a range of keys. A key is
// one byte for its kind, followed by parts in which numbers and times sort as their values do. The parts stand in the
// order in which the state machine needs the items: the due index, for example, sorts by lane, target and time, so the
// next message to send is the first key of a short range. The varints that records use would not do here, because they
// do not sort. To keep keys short, a lane or partition usually appears as a small number and a message as its LocalID.
// An index value holds the rest of the message ID (IDTail), so a scan can name its messages without reading their
// records.

// Key kinds: the first byte of every key. This block is their only registry, which TestRegistries enforces. Each
// comment lists the rest of the key and, after the arrow, the value. "nothing" means that the key carries the
// information; the value may still hold an IDTail. The numbers are part of the state format, and a retired number is
// never reused.
const (
	keyMeta             byte = 0x01 // -> ShardMeta
	KeyLaneByName       byte = 0x02 // namespace, destination, slot -> lane number
	KeyLane             byte = 0x03 // lane -> LaneRecord
	KeyDestination      byte = 0x04 // namespace, name, version -> Destination
	KeyNewest           byte = 0x05 // namespace, name -> newest version
	KeyMessage          byte = 0x06 // local id -> Message
	KeyPayload          byte = 0x07 // local id -> payload bytes
	KeyGeneration       byte = 0x08 // local id, generation -> Generation
	KeyAttempt          byte = 0x09 // local id, generation, attempt -> Attempt, unless it is the newest
	KeyDedup            byte = 0x0a // namespace, destination, ordering key, idempotency key -> message id, expiry
	KeyDue              byte = 0x0b // lane, target, due, index, ordinal, local id, generation -> work
	KeyDeadline         byte = 0x0c // deadline, local id, generation -> for a lease, its lane and token hash
	KeyOpenAttempt      byte = 0x0d // local id, generation, attempt, one more byte for an export -> OpenAttempt
	KeyUncertain        byte = 0x0e // since, local id, generation, attempt -> lane, cause
	KeyTerminal         byte = 0x0f // lane, state, ended at, local id, generation -> nothing
	KeyDeadLetter       byte = 0x10 // local id, generation -> DeadLetter
	KeyDeadLetterByTime byte = 0x11 // namespace, reason, DeadLetterPlace -> dead letter entry
	KeyOrder            byte = 0x12 // lane, ordering key hash, OrderPlace -> nothing
	KeyOrderHead        byte = 0x13 // lane, ordering key hash -> OrderHead
	KeyOperation        byte = 0x14 // namespace, operation id -> OperationRecord
	KeyTombstone        byte = 0x15 // local id -> Tombstone
	KeyLaneMessage      byte = 0x16 // lane, local id -> nothing
	keyIncarnation      byte = 0x17 // -> Identity
	KeyLaneDeadLetter   byte = 0x18 // lane, reason, DeadLetterPlace -> dead letter entry
	KeyLeftover         byte = 0x19 // kept since, key of an operation, a tombstone or an erasure mark -> nothing
	KeyExport           byte = 0x1a // local id, generation -> Export
	KeyExportBody       byte = 0x1b // local id, generation -> the frozen part of what is exported
	KeyReplayQueue      byte = 0x1c // namespace, operation id, place, local id, generation -> queue item
	KeyPartition        byte = 0x1d // namespace, stream, partition -> Partition
	KeyCursor           byte = 0x1e // namespace, stream, partition, subscription -> Cursor
	KeyConsumers        byte = 0x1f // as KeyCursor -> consumers that were seen recently
	KeyEntry            byte = 0x20 // partition id, offset -> StreamEntry
	KeyEntryPayload     byte = 0x21 // partition id, offset -> payload bytes
	KeyEntryDedup       byte = 0x22 // partition id, ordering key, idempotency key -> Published
	KeyKeptEntryKey     byte = 0x23 // partition id, expiry, offset -> the dedup record's key of a trimmed entry
	KeyEntryMessage     byte = 0x24 // namespace, stream, partition, offset, local id -> nothing; see GivenMessageKey
	KeyGroupLane        byte = 0x25 // namespace, stream, lane -> nothing
	KeyRelayMark        byte = 0x26 // lane, subscription, partition -> RelayMark
	KeyEntryPin         byte = 0x27 // -> Pins
	KeyMessageByKey     byte = 0x28 // lane, idempotency key, local id -> nothing
	KeyLeaseRecord      byte = 0x29 // lane, record id -> LeaseRecord
	KeyOpenLease        byte = 0x2a // lane, consumer, local id, generation -> nothing
	KeyRetainedRun      byte = 0x2b // partition id, last offset -> when those entries were trimmed, and how many
	KeyErasedEntry      byte = 0x2c // namespace, stream, partition, offset -> erasureMark
	KeyOffsetFloor      byte = 0x2d // -> the offset above which the partitions of a restored shard go on
	KeyMovedPayload     byte = 0x2e // partition id, offset -> MovedPayload
	KeyGiven            byte = 0x2f // partition id, given event ID -> the offset of its stored entry
	KeyCursorSpans      byte = 0x30 // as KeyCursor -> Spans
	KeyLaneSpans        byte = 0x31 // as KeyRelayMark -> Spans
	KeyFate             byte = 0x32 // lane, subscription, partition, offset -> Fate
	KeyDatedDedup       byte = 0x33 // day, then as KeyEntryDedup -> Published
	KeyByAge            byte = 0x38 // lane, list, since, local id, generation -> nothing
	KeyHealthDue        byte = 0x4a // time, lane -> nothing
	KeyRecover          byte = 0x4e // namespace, destination -> RecoverMark
	KeyHour             byte = 0x50 // lane, hour -> Outcomes
	KeyUsage            byte = 0x51 // block of days, namespace, day -> Usage
	KeyCalendar         byte = 0x52 // -> Calendar
	KeyPause            byte = 0x53 // namespace, empty for the cluster -> Pause
	KeyHold             byte = 0x58 // namespace -> HoldTime
	KeyWithdrawals      byte = 0x59 // namespace, empty for all -> Withdrawals
)

// NewKinds are the first bytes of keys that are nearly always looked up before they are first written: unused
// idempotency keys and message IDs. A store may keep a filter that proves their absence.
func NewKinds() []byte { return []byte{KeyDedup, KeyMessage, KeyEntryDedup, KeyDatedDedup} }

// HotKinds are the first bytes of the keys that are read again soon after they were written, on the way from submit to
// outcome: a store may keep their newest values in memory.
func HotKinds() []byte { return append(LastingKinds(), KeyGeneration, KeyLeaseRecord) }

// LastingKinds are those of HotKinds whose records outlive the messages that change them.
func LastingKinds() []byte {
	return []byte{keyMeta, KeyLane, KeyNewest, KeyPartition, KeyCursor, KeyRelayMark}
}

// KeyBuilder appends the parts of a key to a buffer. Numbers and times are encoded so that byte order is numeric order.
type KeyBuilder []byte

// NewKey begins a key of a kind in a new buffer. NewKey(0), with its first byte cut off afterwards, builds a part of a
// key.
func NewKey(kind byte) KeyBuilder { return KeyBuilder(nil).kind(kind) }

// kind begins a key in this buffer; a nil buffer allocates. The key functions on the path from submit to outcome take a
// reusable buffer, which is safe because State copies what it is given.
func (k KeyBuilder) kind(kind byte) KeyBuilder {
	if k == nil {
		k = make(KeyBuilder, 0, 64)
	}
	return append(k[:0], kind)
}

func (k KeyBuilder) U32(v uint32) KeyBuilder            { return binary.BigEndian.AppendUint32(k, v) }
func (k KeyBuilder) U64(v uint64) KeyBuilder            { return binary.BigEndian.AppendUint64(k, v) }
func (k KeyBuilder) Time(t policy.Time) KeyBuilder      { return k.U64(orderedTime(t)) }
func (k KeyBuilder) Local(id LocalID) KeyBuilder        { return append(k, id[:]...) }
func (k KeyBuilder) Lane(l LaneID) KeyBuilder           { return k.U32(uint32(l)) }
func (k KeyBuilder) target(t TargetID) KeyBuilder       { return k.U32(uint32(t)) }
func (k KeyBuilder) state(s GenerationState) KeyBuilder { return append(k, byte(s)) }

// Text appends a length and the bytes. The length keeps the keys of "a" apart from those of "ab" in a prefix scan, but
// it also means that texts sort by length first.
func (k KeyBuilder) Text(s string) KeyBuilder {
	k = binary.BigEndian.AppendUint16(k, uint16(len(s)))
	return append(k, s...)
}

// cutKeyText reads what KeyBuilder.Text has appended. If the key is too short, rest is nil.
func cutKeyText(key []byte) (text string, rest []byte, ok bool) {
	if len(key) < 2 {
		return "", nil, false
	}
	end := 2 + int(binary.BigEndian.Uint16(key))
	if len(key) < end {
		return "", nil, false
	}
	return string(key[2:end]), key[end:], true
}

// orderedTime maps a signed time to an unsigned number of the same order.
func orderedTime(t policy.Time) uint64 { return uint64(t) ^ (1 << 63) }

// TimeFromOrdered is the inverse of the encoding that KeyBuilder.Time uses.
func TimeFromOrdered(v uint64) policy.Time { return policy.Time(v ^ (1 << 63)) }

// Uint32At reads what KeyBuilder.U32 wrote at the start of b.
func Uint32At(b []byte) uint32 { return binary.BigEndian.Uint32(b) }

// Uint64At reads what KeyBuilder.U64 wrote at the start of b.
func Uint64At(b []byte) uint64 { return binary.BigEndian.Uint64(b) }

// PrefixEnd returns the first key that is greater than every key with this prefix, or nil if there is no such key.
func PrefixEnd(prefix []byte) []byte {
	up := append([]byte(nil), prefix...)
	for i := len(up) - 1; i >= 0; i-- {
		if up[i] != 0xff {
			up[i]++
			return up[:i+1]
		}
	}
	return nil
}
