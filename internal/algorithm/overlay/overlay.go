// Package overlay lets a state machine rehearse commands. Their writes stay in memory, and the stored state is only
// read. The package is as deterministic as the state machines.
package overlay

import (
	"bytes"
	"slices"
)

// Reader is an ordered key-value store.
type Reader interface {
	Get(key []byte) (value []byte, ok bool, err error)
	Scan(lower, upper []byte, reverse bool, fn func(key, value []byte) (more bool, err error)) error
}

// State buffers its writes over a Reader.
type State struct {
	base    Reader
	written []writtenKey // sorted by key
}

// New returns a State that reads like base until it is written.
func New(base Reader) *State { return &State{base: base} }

type writtenKey struct {
	key, value []byte
	deleted    bool
}

func (s *State) find(key []byte) (int, bool) {
	return slices.BinarySearchFunc(s.written, key, func(w writtenKey, k []byte) int { return bytes.Compare(w.key, k) })
}

func (s *State) put(w writtenKey) {
	i, known := s.find(w.key)
	if known {
		s.written[i] = w
		return
	}
	s.written = slices.Insert(s.written, i, w)
}

// Set buffers a value.
func (s *State) Set(key, value []byte) error {
	s.put(writtenKey{key: bytes.Clone(key), value: bytes.Clone(value)})
	return nil
}

// Delete buffers a deletion, which hides the key's underlying value.
func (s *State) Delete(key []byte) error {
	s.put(writtenKey{key: bytes.Clone(key), deleted: true})
	return nil
}

// Get returns the buffered value of a key if there is one, and otherwise the underlying value.
func (s *State) Get(key []byte) ([]byte, bool, error) {
	if i, known := s.find(key); known {
		return s.written[i].value, !s.written[i].deleted, nil
	}
	return s.base.Get(key)
}

// Fetch does nothing, because a rehearsal reads too few keys to gain from prefetching.
func (s *State) Fetch([][]byte) error { return nil }

// Scan merges the buffered and the underlying keys in order. Writes that fn makes are seen only by later scans.
func (s *State) Scan(lower, upper []byte, reverse bool, fn func(key, value []byte) (bool, error)) error {
	from, _ := s.find(lower)
	to := len(s.written)
	if upper != nil {
		to, _ = s.find(upper)
	}
	buffered := slices.Clone(s.written[from:max(from, to)])
	if reverse {
		slices.Reverse(buffered)
	}
	more := true
	visit := func(w writtenKey) (err error) {
		if !w.deleted {
			more, err = fn(w.key, w.value)
		}
		return err
	}
	err := s.base.Scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		// Visit the buffered keys that come before the underlying key k, or equal it.
		for more && len(buffered) > 0 {
			order := bytes.Compare(buffered[0].key, k)
			if order != 0 && (order < 0) == reverse {
				break // the next buffered key comes after k
			}
			next := buffered[0]
			buffered = buffered[1:]
			if err := visit(next); err != nil {
				return more, err
			}
			if order == 0 {
				return more, nil // the buffered write replaces the underlying value of k
			}
		}
		if !more {
			return false, nil
		}
		var err error
		more, err = fn(k, v)
		return more, err
	})
	for err == nil && more && len(buffered) > 0 {
		next := buffered[0]
		buffered = buffered[1:]
		err = visit(next)
	}
	return err
}
