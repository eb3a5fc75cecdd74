package record

import (
	"encoding/base32"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
)

// MessageID is a self-routing message ID: any node can read the shard from it, and a damaged one is refused without a
// lookup. It is comparable; the zero value is not a valid ID.
type MessageID [IDBytes]byte

// LocalID is the part of a message id that is unique inside its shard: 48-bit milliseconds, then 80 random bits. Keys
// use it.
type LocalID [16]byte

const (
	idVersion = 1
	// IDBytes is version 1, incarnation 8, shard 2, milliseconds 6, random 10, checksum 3: 30 bytes, 48 base32
	// characters.
	IDBytes = 30
	// IDPrefix starts the text form of every message id.
	IDPrefix = "msg_"
	// IDTextLen is the length of the text form, prefix included.
	IDTextLen = len(IDPrefix) + IDBytes*8/5
)

// IDMillisLimit is the first millisecond that does not fit into an ID.
const IDMillisLimit = 1 << 48

// ErrInvalidID is returned for a text or a byte string that is not a message id: wrong length, alphabet, version or
// checksum. The caller made a mistake or the id was damaged on its way; nothing can be looked up.
var ErrInvalidID = errors.New("shard: invalid message id")

// idText is Crockford's base32 in lower case, which has no letter that reads as a digit.
var idText = base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz").WithPadding(base32.NoPadding)

// CRCTable is the CRC-32C table for the checksums of IDs and the fingerprints of entries.
var CRCTable = crc32.MakeTable(crc32.Castagnoli)

// NewMessageID makes an ID from the caller's time and random bytes, since this package has neither. unixMillis keeps 48
// bits.
func NewMessageID(incarnation uint64, shard uint16, unixMillis int64, random [10]byte) MessageID {
	var id MessageID
	id[0] = idVersion
	binary.BigEndian.PutUint64(id[1:], incarnation)
	binary.BigEndian.PutUint16(id[9:], shard)
	var ms [8]byte
	binary.BigEndian.PutUint64(ms[:], uint64(unixMillis))
	copy(id[11:17], ms[2:])
	copy(id[17:27], random[:])
	id.sealID()
	return id
}

// sealID writes the checksum into the last three bytes.
func (id *MessageID) sealID() {
	sum := crc32.Checksum(id[:27], CRCTable)
	id[27] = byte(sum >> 16)
	id[28] = byte(sum >> 8)
	id[29] = byte(sum)
}

// IDFromBytes checks and returns the id held in b.
func IDFromBytes(b []byte) (MessageID, error) {
	var id MessageID
	if len(b) != IDBytes {
		return id, fmt.Errorf("%w: %d bytes, want %d", ErrInvalidID, len(b), IDBytes)
	}
	copy(id[:], b)
	return id, ValidateID(b)
}

// ParseID reads the text form.
func ParseID(s string) (MessageID, error) {
	var id MessageID
	if !strings.HasPrefix(s, IDPrefix) || len(s) != IDTextLen {
		return id, fmt.Errorf("%w: want %q and %d characters", ErrInvalidID, IDPrefix, IDTextLen-len(IDPrefix))
	}
	// The decoder skips line breaks: a text with one is shorter than an id.
	n, err := idText.Decode(id[:], []byte(s[len(IDPrefix):]))
	if err != nil || n != IDBytes {
		return MessageID{}, fmt.Errorf("%w: a character outside the alphabet", ErrInvalidID)
	}
	return id, id.Validate()
}

// Validate checks version and checksum.
func (id MessageID) Validate() error { return ValidateID(id[:]) }

// ValidateID is MessageID.Validate for a slice of IDBytes bytes. It avoids a copy: an array passed to crc32 would
// escape to the heap.
func ValidateID(id []byte) error {
	if id[0] != idVersion {
		return fmt.Errorf("%w: version %d, this build knows %d", ErrInvalidID, id[0], idVersion)
	}
	stored := Uint32At(id[26:]) & 0xffffff // the last three bytes
	if crc32.Checksum(id[:27], CRCTable)&0xffffff != stored {
		return fmt.Errorf("%w: checksum does not match", ErrInvalidID)
	}
	return nil
}

func (id MessageID) String() string {
	var text [IDTextLen]byte
	copy(text[:], IDPrefix)
	idText.Encode(text[len(IDPrefix):], id[:])
	return string(text[:])
}

// Incarnation is the cluster incarnation the id was made in.
func (id MessageID) Incarnation() uint64 { return binary.BigEndian.Uint64(id[1:]) }

// Shard is the shard that holds the message.
func (id MessageID) Shard() uint16 { return binary.BigEndian.Uint16(id[9:]) }

// UnixMillis is the time at which the id was made, in milliseconds.
func (id MessageID) UnixMillis() int64 {
	var ms [8]byte
	copy(ms[2:], id[11:17])
	return int64(binary.BigEndian.Uint64(ms[:]))
}

// Local is the part that is unique inside the shard.
func (id MessageID) Local() (l LocalID) {
	copy(l[:], id[11:27])
	return l
}

// IsZero reports whether the id was never set.
func (id MessageID) IsZero() bool { return id == MessageID{} }

// idTailLen is the length of an IDTail: record version, incarnation, shard.
const idTailLen = 1 + 8 + 2

// IDTail returns an index value that holds the part of a message ID that keys leave out: the incarnation and the shard.
func IDTail(space []byte, id MessageID) []byte { return append(NewRecordIn(space, 16).B, id[1:11]...) }

// IDFromTail rebuilds an id from a key's local part and an index value.
func IDFromTail(local, tail []byte) (MessageID, error) {
	var id MessageID
	if len(local) != len(LocalID{}) || len(tail) < idTailLen || tail[0] != RecordVersion {
		return id, fmt.Errorf("%w: index entry of %d and %d bytes", ErrCorrupt, len(local), len(tail))
	}
	id[0] = idVersion
	copy(id[1:11], tail[1:11])
	copy(id[11:27], local)
	id.sealID()
	return id, nil
}

// Ref names one generation of one message.
type Ref struct {
	ID         MessageID
	Generation uint32
}

// RefFromIndex reads the local id and generation that end most index keys, with the id's tail from the value.
func RefFromIndex(k, v []byte) (Ref, error) {
	if len(k) != 16+4 {
		return Ref{}, fmt.Errorf("%w: index key ends in %d bytes, want 20", ErrCorrupt, len(k))
	}
	id, err := IDFromTail(k[:16], v)
	return Ref{ID: id, Generation: Uint32At(k[16:])}, err
}

// RefFromKey is RefFromIndex for a whole key, whatever comes before the local id.
func RefFromKey(k, v []byte) (Ref, error) { return RefFromIndex(k[max(len(k)-20, 0):], v) }

// SerialMarker is the first two bytes of the tail of an ID that a shard has made from its counter.
const SerialMarker = 0xff

// IsSerial reports whether a shard may have made the ID, as it does for a delayed publish. A submit's is random.
func (id MessageID) IsSerial() bool {
	local := id.Local()
	tail := local[len(local)-10:]
	return tail[0] == SerialMarker && tail[1] == SerialMarker
}
