package record

import (
	"bytes"
)

// NoLimit as the limit of Collect, Keys or CountKeys reads the whole range.
const NoLimit = 1<<31 - 1

// Collect decodes the items in [lower, upper), until it has limit of them. decode must not keep k.
func Collect[T any](r Reader, lower, upper []byte, limit int, decode func(k, v []byte) (T, error)) ([]T, error) {
	var items []T
	err := r.Scan(lower, upper, false, func(k, v []byte) (bool, error) {
		item, err := decode(k, v)
		items = append(items, item)
		return len(items) < limit, err
	})
	return items, err
}

// Keys returns up to limit keys in [lower, upper).
func Keys(r Reader, lower, upper []byte, limit int) ([][]byte, error) {
	return Collect(r, lower, upper, limit, func(k, _ []byte) ([]byte, error) { return bytes.Clone(k), nil })
}

// CountKeys counts up to limit keys in [lower, upper).
func CountKeys(r Reader, lower, upper []byte, limit int) (int, error) {
	keys, err := Collect(r, lower, upper, limit, func(_, _ []byte) (struct{}, error) { return struct{}{}, nil })
	return len(keys), err
}

// LaneOfName decodes an item of the index of lanes by name.
func LaneOfName(_, v []byte) (LaneID, error) {
	d := OpenRecord("lane name", v)
	id := LaneID(d.U32())
	return id, d.Finish()
}
