package storage

import (
	"bytes"
	"errors"
	"hash/maphash"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// absence proves that keys are not there, for kinds of keys that are nearly always asked for before they are first written. A key is absent if it is
// neither in the tables, which answer from their filters, nor among the keys written or deleted since. Pebble's own Get searches every memtable for such a key, and
// reads a block of the last level, whose filters it does not ask. Where a key turns out to be there, its value is at hand. What is not certain is read as any other key:
// no answer ever changes.
type absence struct {
	kinds []unwrittenKind // set under mu before the first batch; batches read it without mu
	seed  maphash.Seed

	mu     sync.Mutex // the flush loop takes the views away
	viewed bool       // there is a view of each kind; false until somebody asks
	covers uint64     // the views hold all batches up to this applied index
	since  uint64     // written holds the keys of all batches above this one, but for those that the views hold
	young  writtenKeys
	old    writtenKeys
}

type unwrittenKind struct {
	kind byte
	view *pebble.Iterator // of what was flushed when it was made. Each kind has its own: where keys rise, a seek goes on from the last one
	last []byte           // the greatest key in it; nil if it has none
}

// ExpectAbsent says which keys, by their first byte, are mostly read before they are first written. Call it before the first batch. It changes the speed of
// a batch's reads and nothing else.
func (s *State) ExpectAbsent(kinds ...byte) error {
	if !s.store.users.enter() {
		return ErrClosed
	}
	defer s.store.users.leave()
	if err := s.absence.expect(kinds, s.visible.Load()); err != nil {
		return s.scanFailed(err)
	}
	return nil
}

// expect sets the kinds and starts again at an applied index. It holds the lock throughout, because the flush loop
// walks the kinds of every group from the moment that the group's State exists.
func (a *absence) expect(kinds []byte, applied uint64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.restartLocked(applied); err != nil {
		return err
	}
	a.seed = maphash.MakeSeed()
	a.kinds = nil
	for _, k := range kinds {
		a.kinds = append(a.kinds, unwrittenKind{kind: k})
	}
	return nil
}

// restart forgets everything: the state is another one, at this applied index.
func (a *absence) restart(applied uint64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.restartLocked(applied)
}

func (a *absence) restartLocked(applied uint64) error {
	a.since, a.young, a.old = applied, writtenKeys{}, writtenKeys{}
	return a.closeViews()
}

// drop closes the views, which hold memory and files that were replaced since. The next question makes new ones.
func (a *absence) drop() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.closeViews()
}

func (a *absence) closeViews() error {
	a.viewed = false
	var errs []error
	for i := range a.kinds {
		if it := a.kinds[i].view; it != nil {
			a.kinds[i].view = nil
			errs = append(errs, it.Close())
		}
	}
	return errors.Join(errs...)
}

func (a *absence) expects(key []byte) *unwrittenKind {
	for i := range a.kinds {
		if a.kinds[i].kind == key[0] {
			return &a.kinds[i]
		}
	}
	return nil
}

func (a *absence) hash(key []byte) uint64 { return max(maphash.Bytes(a.seed, key), 1) }

// write notes the keys of a batch before they are visible: a key too many costs a read, one too few would be a lie.
func (a *absence) write(written []*entry, applied uint64) {
	if len(a.kinds) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range written {
		if key := e.key(); a.expects(key) != nil {
			a.young.add(a.hash(key))
		}
	}
	a.young.upTo = applied
}

// answers tells what is certain of a key of the group, given with the prefix: that it is absent, or its value, in memory. An error here comes again in the
// read that follows.
func (a *absence) answers(s *State, full []byte, memory *arena) (value []byte, known baseKnowledge) {
	key := full[prefixBytes:]
	k := a.expects(key)
	if k == nil {
		return nil, baseUnknown
	}
	h := a.hash(key)
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.viewed && a.open(s) != nil {
		return nil, baseUnknown
	}
	if a.covers < a.since || a.young.has(h) || a.old.has(h) {
		return nil, baseUnknown
	}
	if bytes.Compare(full, k.last) > 0 {
		return nil, baseAbsent // as keys that hold the time are
	}
	if !k.view.SeekPrefixGE(full) {
		if k.view.Error() != nil {
			return nil, baseUnknown
		}
		return nil, baseAbsent
	}
	v, err := k.view.ValueAndErr()
	if err != nil {
		return nil, baseUnknown
	}
	return memory.copy(v), basePresent
}

// open makes the views of what is flushed, and forgets the written keys that they hold.
func (a *absence) open(s *State) error {
	o := pebble.IterOptions{LowerBound: s.prefix, UpperBound: s.end, OnlyReadGuaranteedDurable: true, UseL6Filters: true}
	all, err := s.store.state.NewIter(&o)
	if err != nil {
		return err
	}
	a.covers = 0
	if all.First() && len(all.Key()) == prefixBytes {
		a.covers, err = decodeApplied(s.group, all.Value())
	}
	for i := range a.kinds {
		if err == nil {
			err = a.kinds[i].open(s, all, o)
		}
	}
	if err = errors.Join(err, all.Error(), all.Close()); err != nil {
		return errors.Join(err, a.closeViews())
	}
	a.viewed = true
	for range 2 { // both may be covered
		if a.old.upTo <= a.covers {
			a.young, a.old = a.old.emptied(), a.young
		}
	}
	return nil
}

// open makes the kind's own view of what another one sees.
func (k *unwrittenKind) open(s *State, all *pebble.Iterator, o pebble.IterOptions) (err error) {
	o.LowerBound, o.UpperBound = append(bytes.Clone(s.prefix), k.kind), kindEnd(s, k.kind)
	if k.view, err = all.Clone(pebble.CloneOptions{IterOptions: &o}); err != nil {
		return err
	}
	k.last = nil
	if k.view.Last() {
		k.last = bytes.Clone(k.view.Key())
	}
	return k.view.Error()
}

// kindEnd is the end of a group's keys with this first byte.
func kindEnd(s *State, kind byte) []byte {
	if kind == 0xff {
		return s.end
	}
	return append(bytes.Clone(s.prefix), kind+1)
}

// dropViews lets go of what the groups' views hold back.
func (s *Store) dropViews() error {
	s.groupsMu.Lock()
	defer s.groupsMu.Unlock()
	var errs []error
	for _, st := range s.states {
		errs = append(errs, st.absence.drop())
	}
	return errors.Join(errs...)
}

// writtenKeys is a set of hashes of the keys that batches up to an applied index wrote: open addressing, at most half full. Its size is bounded by the
// memtables, which hold the keys themselves.
type writtenKeys struct {
	slots []uint64 // a power of two of them; 0 is free
	count int
	upTo  uint64
}

const writtenFirst = 1 << 10

// slot is where a hash is, or would be.
func (w *writtenKeys) slot(h uint64) *uint64 {
	mask := uint64(len(w.slots) - 1)
	for i := h & mask; ; i = (i + 1) & mask {
		if s := &w.slots[i]; *s == h || *s == 0 {
			return s
		}
	}
}

func (w *writtenKeys) has(h uint64) bool { return w.count > 0 && *w.slot(h) == h }

func (w *writtenKeys) add(h uint64) {
	if 2*w.count >= len(w.slots) {
		full := w.slots
		w.slots = make([]uint64, max(2*len(full), writtenFirst))
		for _, old := range full {
			if old != 0 {
				*w.slot(old) = old
			}
		}
	}
	if s := w.slot(h); *s == 0 {
		*s = h
		w.count++
	}
}

// emptied gives an empty set, in the same memory unless that is far too much.
func (w *writtenKeys) emptied() writtenKeys {
	if len(w.slots) > 8*w.count {
		return writtenKeys{}
	}
	clear(w.slots)
	return writtenKeys{slots: w.slots}
}
