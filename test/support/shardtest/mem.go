package shardtest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sort"
)

// Mem is a record.State in memory: a map, and a sorted list of its keys. The list is updated only by the next Scan, so
// that writing many keys is cheap. The zero value is not usable; call NewMem.
type Mem struct {
	values map[string][]byte
	sorted []string        // the keys in order; never changed in place, because a running Scan may use the slice
	added  []string        // new keys that are not yet merged into sorted
	gone   map[string]bool // deleted keys that are not yet removed from sorted
}

// NewMem returns an empty state.
func NewMem() *Mem { return &Mem{values: map[string][]byte{}, gone: map[string]bool{}} }

// Get returns the value of a key.
func (m *Mem) Get(key []byte) ([]byte, bool, error) {
	v, ok := m.values[string(key)]
	return v, ok, nil
}

// NoteAbsent returns an error if a key exists although the state machine has declared it absent.
func (m *Mem) NoteAbsent(key []byte) error {
	if _, ok := m.values[string(key)]; ok {
		return fmt.Errorf("key %x is said to be absent, but exists", key)
	}
	return nil
}

// Set stores a copy of the value.
func (m *Mem) Set(key, value []byte) error {
	k := string(key)
	if _, ok := m.values[k]; !ok {
		if m.gone[k] {
			delete(m.gone, k)
		} else {
			m.added = append(m.added, k)
		}
	}
	m.values[k] = append([]byte{}, value...)
	return nil
}

// Delete removes a key. Deleting a missing key is not an error.
func (m *Mem) Delete(key []byte) error {
	k := string(key)
	if _, ok := m.values[k]; !ok {
		return nil
	}
	delete(m.values, k)
	m.gone[k] = true
	return nil
}

// Fetch does nothing, because all keys are already in memory.
func (m *Mem) Fetch([][]byte) error { return nil }

// order returns the sorted keys, after merging in the added keys and dropping the deleted keys.
func (m *Mem) order() []string {
	if len(m.added) == 0 && len(m.gone) == 0 {
		return m.sorted
	}
	changed := slices.AppendSeq(m.added, maps.Keys(m.gone))
	slices.Sort(changed)
	out := make([]string, 0, len(m.sorted)+len(m.added))
	// Few keys change between two scans, so the runs of keys between them are copied whole.
	rest := m.sorted
	for _, k := range slices.Compact(changed) {
		at, listed := slices.BinarySearch(rest, k)
		out = append(out, rest[:at]...)
		if !m.gone[k] {
			out = append(out, k)
		}
		if listed {
			at++
		}
		rest = rest[at:]
	}
	out = append(out, rest...)
	m.sorted = out
	m.added = nil
	clear(m.gone)
	return out
}

// Scan calls fn for the keys in [lower, upper) that exist when the scan begins. A nil bound means no limit.
func (m *Mem) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	keys := m.order()
	from := sort.SearchStrings(keys, string(lower))
	to := len(keys)
	if upper != nil {
		to = max(from, sort.SearchStrings(keys, string(upper)))
	}
	span := keys[from:to]
	for i := range span {
		k := span[i]
		if reverse {
			k = span[len(span)-1-i]
		}
		v, ok := m.values[k]
		if !ok {
			continue // fn deleted it
		}
		more, err := fn([]byte(k), v)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// Clone copies the state.
func (m *Mem) Clone() *Mem {
	m.order()
	return &Mem{values: maps.Clone(m.values), sorted: m.sorted, gone: map[string]bool{}}
}

// Equal reports whether two states hold the same keys and values.
func (m *Mem) Equal(o *Mem) bool {
	return maps.EqualFunc(m.values, o.values, bytes.Equal)
}

// Len is the number of keys.
func (m *Mem) Len() int { return len(m.values) }
