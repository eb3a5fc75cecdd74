package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// recentBytes bounds a group's table of recent writes, and allRecentBytes those of all groups together.
	recentBytes    = 4 << 20
	allRecentBytes = 24 << 20
	// reuseFrom is the size from which a table is emptied once it has been written out. It then stays as small as the
	// load allows, and its memory stays in the processor's cache.
	reuseFrom = 256 << 10
	// sharedCommits bounds the batches of one write to Pebble. Under a light load that write is then short, and does
	// not show in the latency of the entry that has to wait for it.
	sharedCommits = 64
)

// recent holds a group's newest commits, so that many of them share one write to Pebble. A record that changes meanwhile
// is written once, and an index entry that comes and goes is not written at all. Pebble's state is always that of one
// applied index, and the log has the rest.
//
// Point reads and a batch's scans look here first. Whatever else reads Pebble calls writeOut before. When the
// young table is emptied, its keys of the kinds that are read again move to the old one, which only serves reads.
type recent struct {
	used  bool
	kinds [256]bool // kept in old, and also when a batch has only read them

	// turn is held while the tables change or are written out. Pebble may stall a write for long, and reads go on.
	turn      chan struct{}
	unwritten [256][]uint32 // cells of young by their key's first byte
	commits   int           // batches that they come from
	applied   uint64        // of the newest

	order cellOrder // of young

	mu         sync.RWMutex // for readers; writers also have the turn
	young, old recentTable
	behind     [256]bool // kinds with unwritten cells
}

// KeepRecent lets the group's commits share writes, and keeps their keys in memory. Keys of the given kinds, by their
// first byte, stay longer, and are also kept once a batch has read them.
// Call it before the first batch. It changes speed and nothing else.
func (s *State) KeepRecent(kinds ...byte) {
	s.recent.used = true
	for _, k := range kinds {
		s.recent.kinds[k] = true
	}
}

// get copies a value to memory, or to new memory if that is nil.
func (r *recent) get(hash uint32, key []byte, memory *arena) ([]byte, baseKnowledge) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	t := &r.young
	n := t.find(hash, key)
	if n < 0 && r.kinds[kindOf(key)] {
		t = &r.old
		n = t.find(hash, key)
	}
	switch {
	case n < 0:
		return nil, baseUnknown
	case t.cells[n].deleted:
		return nil, baseAbsent
	case memory == nil:
		return append([]byte{}, t.valueOf(&t.cells[n])...), basePresent
	}
	return memory.copy(t.valueOf(&t.cells[n])), basePresent
}

// commit makes a batch's writes visible.
func (s *State) commit(o *overlay, applied uint64) error {
	r := &s.recent
	r.turn <- struct{}{}
	defer func() { <-r.turn }()
	size, limit := o.bytes+len(o.dirty)*cellBytes, min(recentBytes, allRecentBytes/int(s.store.groups.Load()), s.store.cacheShare())
	for _, e := range o.read {
		size += len(e.full) + len(e.value) + cellBytes
	}
	if full := r.young.bytes()+size > limit; full || r.commits >= sharedCommits {
		if err := s.writeUnwritten(); err != nil {
			return err
		}
		if full || r.young.bytes() >= reuseFrom {
			r.rotate()
		}
	}
	if !r.used || size > limit {
		r.forget() // neither table may outlive a write that passes them by
		return s.write(size, applied, o.writeTo)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.young.reserve(size, limit)
	for _, e := range o.dirty {
		r.put(e)
	}
	for _, e := range o.read {
		if !e.dirty {
			r.put(e)
		}
	}
	r.commits, r.applied = r.commits+1, applied
	return nil
}

// rotate empties the young table, which Pebble must have caught up with.
func (r *recent) rotate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.old.reset()
	for n := range r.young.cells {
		if c := &r.young.cells[n]; r.kinds[c.kind] && !c.deleted {
			kept := r.old.add(c.hash, r.young.keyOf(c))
			r.old.set(&r.old.cells[kept], r.young.valueOf(c))
		}
	}
	r.young.reset()
	r.order.reset()
}

// forget empties both tables, which Pebble must have caught up with.
func (r *recent) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.old.reset()
	r.young.reset()
	r.order.reset()
}

func (r *recent) put(e *entry) {
	hash, key, t := e.hash, e.key(), &r.young
	n := t.find(hash, key)
	if n < 0 {
		n = t.add(hash, key)
		t.cells[n].stored = e.was != baseAbsent // without a cell, Pebble has what the batch saw
	}
	c := &t.cells[n]
	t.set(c, e.value)
	if c.deleted = e.deleted; e.dirty && !c.unwritten {
		c.unwritten, r.behind[key[0]] = true, true
		r.unwritten[key[0]] = append(r.unwritten[key[0]], uint32(n))
	}
}

// writeOut brings Pebble up to the last commit. The caller has entered the store.
func (s *State) writeOut() error {
	s.recent.turn <- struct{}{}
	defer func() { <-s.recent.turn }()
	return s.writeUnwritten()
}

// writeOutRange is writeOut, if Pebble may lack something in the range.
func (s *State) writeOutRange(lower, upper []byte) error {
	end := len(s.recent.behind)
	if len(upper) > 0 {
		end = int(upper[0]) + min(len(upper)-1, 1)
	}
	s.recent.mu.RLock()
	behind := slices.Contains(s.recent.behind[min(int(kindOf(lower)), end):end], true)
	s.recent.mu.RUnlock()
	if !behind {
		return nil
	}
	return s.writeOut()
}

// dropRecent leaves Pebble with the only copy of the state, which is about to be replaced or removed.
func (s *State) dropRecent() error {
	s.recent.turn <- struct{}{}
	defer func() { <-s.recent.turn }()
	if err := s.writeUnwritten(); err != nil {
		return err
	}
	s.recent.forget()
	return nil
}

func (s *State) writeUnwritten() error {
	r := &s.recent
	if r.commits == 0 {
		return nil
	}
	size := 0
	for kind := range r.unwritten {
		r.unwritten[kind] = slices.DeleteFunc(r.unwritten[kind], func(n uint32) bool {
			c := &r.young.cells[n]
			if c.unwritten = c.stored || !c.deleted; c.unwritten {
				size += int(c.keyLen+c.valueLen) + prefixBytes + 8
			}
			return !c.unwritten
		})
	}
	if err := s.write(size, r.applied, s.moveUnwritten); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.commits, r.behind = 0, [256]bool{}
	return nil
}

// moveUnwritten adds the cells by key: a memtable finds the place of the next key from that of the last one.
func (s *State) moveUnwritten(b *pebble.Batch) (err error) {
	t, full := &s.recent.young, append(make([]byte, 0, 128), s.prefix...)
	for kind, cells := range &s.recent.unwritten {
		t.sort(cells)
		for _, n := range cells {
			c := &t.cells[n]
			c.unwritten, c.stored = false, !c.deleted
			if full = append(full[:prefixBytes], t.keyOf(c)...); c.deleted {
				err = b.Delete(full, nil)
			} else {
				err = b.Set(full, t.valueOf(c), nil)
			}
			if err != nil {
				return err
			}
		}
		s.recent.unwritten[kind] = cells[:0]
	}
	return nil
}

// write gives Pebble some keys and the applied index, atomically. An error fails the store.
func (s *State) write(size int, applied uint64, fill func(*pebble.Batch) error) error {
	if err := s.store.Failed(); err != nil {
		return err
	}
	b := s.store.state.NewBatchWithSize(size+64, pebble.WithMaxRetainedSizeBytes(recentBytes))
	err := errors.Join(b.Set(s.prefix, binary.BigEndian.AppendUint64(nil, applied), nil), fill(b))
	if err == nil {
		err = s.store.state.Apply(b, pebble.NoSync)
	}
	if err = errors.Join(err, b.Close()); err != nil {
		return s.store.fail(fmt.Errorf("commit state of group %d: %w", s.group, err))
	}
	return s.store.Failed()
}
