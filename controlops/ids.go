package controlops

import (
	"bytes"
	"slices"

	"github.com/sealane/sealane/shard/record"
)

// SortIDs returns a sorted copy of ids without duplicates.
func SortIDs(ids []record.MessageID) []record.MessageID {
	out := slices.Clone(ids)
	slices.SortFunc(out, func(a, b record.MessageID) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(out)
}

// PackIDs concatenates ids, for storing them in a record.
func PackIDs(ids []record.MessageID) []byte {
	b := make([]byte, 0, len(ids)*len(record.MessageID{}))
	for _, id := range ids {
		b = append(b, id[:]...)
	}
	return b
}

// UnpackIDs reads what PackIDs wrote.
func UnpackIDs(b []byte) ([]record.MessageID, error) {
	var ids []record.MessageID
	for len(b) > 0 {
		var id record.MessageID
		if len(b) < len(id) {
			return nil, record.ErrInvalidID
		}
		copy(id[:], b)
		if err := id.Validate(); err != nil {
			return nil, err
		}
		ids = append(ids, id)
		b = b[len(id):]
	}
	return ids, nil
}
