package record

import (
	"fmt"

	"github.com/sealane/sealane/internal/stream"
)

// Slice says where one version lies in the stored payload of an entry that has several. It is zero for a whole payload.
type Slice struct {
	From uint64
	Of   uint64 // the bytes of all versions
}

// In returns the entry as a subscription gets it, in the version with an index. The result must not be stored.
func (e *StreamEntry) In(version int) *StreamEntry {
	if len(e.Parts) == 0 {
		return e
	}
	one, part := *e, e.Parts[version]
	one.Parts = nil
	one.Slice = Slice{From: e.Parts.Start(version), Of: e.PayloadBytes}
	one.EventType = part.Type
	one.PayloadHash = part.Hash
	one.PayloadBytes = uint64(part.Bytes)
	one.Payload = nil
	if uint64(len(e.Payload)) == e.PayloadBytes {
		one.Payload = e.Payload[one.Slice.From:][:part.Bytes:part.Bytes]
	}
	return &one
}

// Cut returns the n bytes that a slice names in a stored payload.
func (s Slice) Cut(stored []byte, n uint64) ([]byte, error) {
	if uint64(len(stored)) != max(s.Of, n) || s.From+n > uint64(len(stored)) {
		return nil, fmt.Errorf("%w: a stored payload has %d bytes, want %d", ErrCorrupt, len(stored), max(s.Of, n))
	}
	return stored[s.From:][:n:n], nil
}

// PackParts encodes the parts of a payload, for records and for the log.
func PackParts(parts stream.Parts) []byte {
	var e Encoder
	for _, part := range parts {
		e.Text(part.Type)
		e.U32(part.Bytes)
		e.Raw(part.Hash[:])
	}
	return e.B
}

// UnpackParts reads what PackParts wrote.
func UnpackParts(b []byte) (parts stream.Parts, err error) {
	d := Decoder{B: b, What: "versions of a payload"}
	for len(d.B) > 0 && d.err == nil {
		part := stream.Part{Type: d.Text(), Bytes: d.U32()}
		d.Fixed(part.Hash[:])
		parts = append(parts, part)
	}
	return parts, d.Finish()
}

func (d *Decoder) parts() stream.Parts {
	b := d.Optional(tagParts)
	if b == nil {
		return nil
	}
	parts, err := UnpackParts(b)
	if err != nil {
		d.fail("malformed versions of a payload")
	}
	return parts
}
