package stream

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"strings"

	"github.com/sealane/sealane/policy"
)

// EventIDPrefix begins the text of every EventID.
const EventIDPrefix = "evt_"

// EventID is the permanent name of an entry. It is computed from data that the entry and each of its messages already
// have, so only one from NewGivenID is stored. Offsets repeat when a stream's name is reused, and after a restore
// before apply version 10, so the ID also includes the nanosecond at which the entry was published.
//
// Its parts are that time, the partition, the offset, and a hash of these with the namespace and the stream's internal
// name (see Key). The layout must never change: receivers store the IDs, and a retry after an upgrade must send the
// same ID.
type EventID [eventIDBytes]byte

const (
	partitionAt  = 8
	offsetAt     = 9
	hashAt       = 15
	eventIDBytes = 25
)

// eventIDText is the base32 encoding of event IDs, with the same alphabet as message IDs.
var eventIDText = base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz").WithPadding(base32.NoPadding)

// NewEventID returns the ID of an entry. key is the internal name (see Key) of its stream, or of one of the stream's
// subscriptions.
func NewEventID(namespace, key string, entry EntryID, publishedAt policy.Time) EventID {
	var id EventID
	// The offset has only 48 bits in the ID. It is written first as 64 bits, and the time and the partition then
	// overwrite the top 16.
	binary.BigEndian.PutUint64(id[hashAt-8:], entry.Offset)
	binary.BigEndian.PutUint64(id[:], uint64(publishedAt))
	id[partitionAt] = byte(entry.Partition)
	return id.in(namespace, key)
}

// givenFlag is added to the partition's number in a given ID. No partition has such a number.
const givenFlag = 2 * MaxPartitions

// NewGivenID returns the ID of an event that has no offset yet, because it is delayed. It has the time at which the
// event was accepted, and in place of the offset a number that its shard uses only once.
func NewGivenID(namespace, key string, partition uint32, serial uint64, acceptedAt policy.Time) EventID {
	return NewEventID(namespace, key, EntryID{Partition: partition | givenFlag, Offset: serial}, acceptedAt)
}

// IsGiven reports whether this is the Entry of a given ID, and so no place in a stream.
func (id EntryID) IsGiven() bool { return id.Partition&givenFlag != 0 }

// Home returns the number of the partition that has the entry, also for a given ID.
func (id EntryID) Home() uint32 { return id.Partition &^ givenFlag }

// IsZero reports whether there is no ID.
func (id EventID) IsZero() bool { return id == EventID{} }

// in returns the ID with its hash computed for the given namespace and the stream's internal name, key.
func (id EventID) in(namespace, key string) EventID {
	b := make([]byte, 0, 192)
	b = append(b, id[:hashAt]...)
	b = append(append(b, namespace...), 0)
	sum := sha256.Sum256(append(b, Of(key)...))
	copy(id[hashAt:], sum[:])
	return id
}

// BelongsTo reports whether the ID names an entry of the stream with this namespace and internal name (see Key).
func (id EventID) BelongsTo(namespace, key string) bool { return id == id.in(namespace, key) }

// maxUses is how many uses of a stream's name BelongsToName tries.
const maxUses = 64

// BelongsToName is BelongsTo for the name that users know, which several streams may have had.
func (id EventID) BelongsToName(namespace, name string) bool {
	for use := range uint32(maxUses) {
		if id.BelongsTo(namespace, Key(name, use+1)) {
			return true
		}
	}
	return false
}

// Entry is the entry's place in its stream, or what stands for that in a given ID.
func (id EventID) Entry() EntryID {
	const offsetBits = 8 * (hashAt - offsetAt)
	return EntryID{
		Partition: uint32(id[partitionAt]),
		Offset:    binary.BigEndian.Uint64(id[hashAt-8:]) & (1<<offsetBits - 1),
	}
}

// PublishedAt is when the entry was published, or when the publish with a given ID was accepted.
func (id EventID) PublishedAt() policy.Time { return policy.Time(binary.BigEndian.Uint64(id[:])) }

func (id EventID) String() string {
	var text [len(EventIDPrefix) + eventIDBytes*8/5]byte
	eventIDText.Encode(text[copy(text[:], EventIDPrefix):], id[:])
	return string(text[:])
}

// ParseEventID reads the text of an EventID.
func ParseEventID(text string) (id EventID, ok bool) {
	digits, ok := strings.CutPrefix(text, EventIDPrefix)
	if !ok || len(digits) != eventIDBytes*8/5 {
		return id, false
	}
	n, err := eventIDText.Decode(id[:], []byte(digits))
	return id, err == nil && n == eventIDBytes // the decoder skips line breaks
}
