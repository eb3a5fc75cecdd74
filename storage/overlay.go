package storage

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// What is known about a key in the committed state.
type baseKnowledge uint8

const (
	baseUnknown baseKnowledge = iota
	baseAbsent
	basePresent
)

// overlayKeep is the largest index that a pooled batch keeps.
const overlayKeep = 1 << 14

// entry is one key that the batch has read or written.
type entry struct {
	full    []byte // with group prefix, in the arena
	value   []byte // current value; meaningless if deleted or absent
	hash    uint32 // of the key
	was     baseKnowledge
	dirty   bool // written by the batch
	deleted bool // dirty, and gone
}

func (e *entry) key() []byte { return e.full[prefixBytes:] }

func (e *entry) known() bool { return e.dirty || e.was != baseUnknown }

func (e *entry) present() bool {
	if e.dirty {
		return !e.deleted
	}
	return e.was == basePresent
}

// overlay is the batch's view of what it touched. Written keys are sorted only when a scan needs their kind.
type overlay struct {
	memory  arena
	index   []uint32 // open addressing, at most half full: an entry's number plus one
	entries entrySlab
	dirty   []*entry // in the order of their first write
	read    []*entry // found in the tables, of kinds that recent keeps
	order   []*entry // those of dirty[:listed] whose kinds are wanted, by key
	listed  int
	wanted  [256]bool
	bytes   int
}

// entry returns the entry of a key, a new one if there is none.
func (o *overlay) entry(prefix, key []byte) *entry {
	if 2*o.entries.used >= len(o.index) {
		o.grow()
	}
	hash := hashKey(key)
	slot := o.slot(hash, key)
	if *slot != 0 {
		return o.entries.at(*slot - 1)
	}
	e := o.entries.next()
	*slot, e.hash, e.full = uint32(o.entries.used), hash, o.memory.alloc(len(prefix)+len(key))
	copy(e.full[copy(e.full, prefix):], key)
	return e
}

// slot is where a key is in the index, or would be.
func (o *overlay) slot(hash uint32, key []byte) *uint32 {
	mask := uint32(len(o.index) - 1)
	i := hash & mask
	for ; o.index[i] != 0; i = (i + 1) & mask {
		if e := o.entries.at(o.index[i] - 1); e.hash == hash && bytes.Equal(e.key(), key) {
			break
		}
	}
	return &o.index[i]
}

// grow enlarges the index. Every batch begins with a small one, so that a small batch has little to clear.
func (o *overlay) grow() {
	size := max(4*len(o.index), 256)
	o.index = slices.Grow(o.index[:0], size)[:size]
	clear(o.index)
	for n := range uint32(o.entries.used) {
		e := o.entries.at(n)
		*o.slot(e.hash, e.key()) = n + 1
	}
}

func (o *overlay) set(e *entry, value []byte, deleted bool) {
	if e.dirty {
		o.bytes -= len(e.value)
	} else {
		e.dirty = true
		o.bytes += len(e.full) - prefixBytes
		o.dirty = append(o.dirty, e)
	}
	e.deleted = deleted
	e.value = nil
	if !deleted {
		e.value = o.memory.copy(value)
		o.bytes += len(value)
	}
}

// writeTo adds the writes to a Pebble batch, by key: a memtable finds the place of the next key from that of the last one. A key that was absent and is again
// needs none.
func (o *overlay) writeTo(b *pebble.Batch) error {
	for _, e := range o.sorted(nil, nil) {
		var err error
		switch {
		case !e.deleted:
			err = b.Set(e.full, e.value, nil)
		case e.was != baseAbsent:
			err = b.Delete(e.full, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *overlay) reset() {
	if o.index = o.index[:0]; cap(o.index) > overlayKeep {
		o.index = nil
	}
	o.wanted, o.listed = [256]bool{}, 0
	o.entries.reset()
	o.memory.reset()
	clear(o.dirty)
	clear(o.read)
	clear(o.order)
	o.dirty, o.read, o.order = o.dirty[:0], o.read[:0], o.order[:0]
	o.bytes = 0
}

func byKey(a, b *entry) int { return bytes.Compare(a.full, b.full) }

// unlisted returns the written entries that order lacks, now that it must cover the range too.
func (o *overlay) unlisted(lower, upper []byte) (fresh []*entry) {
	had, from := o.wanted, o.listed
	first, last := 0, len(o.wanted)-1
	if withinKind(lower, upper) {
		first, last = int(lower[0]), int(lower[0])
	}
	for kind := first; kind <= last; kind++ {
		if !had[kind] {
			o.wanted[kind], from = true, 0
		}
	}
	for i := from; i < len(o.dirty); i++ {
		if kind := o.dirty[i].key()[0]; o.wanted[kind] && (i >= o.listed || !had[kind]) {
			fresh = append(fresh, o.dirty[i])
		}
	}
	o.listed = len(o.dirty)
	return fresh
}

// sorted gives written entries by key, at least those of the range.
func (o *overlay) sorted(lower, upper []byte) []*entry {
	fresh := o.unlisted(lower, upper)
	switch {
	case len(fresh) == 0:
	case len(fresh) <= 1+len(o.order)/64:
		// A few: insert each. Moving pointers is cheaper than comparing keys.
		for _, e := range fresh {
			at, _ := slices.BinarySearchFunc(o.order, e, byKey)
			o.order = slices.Insert(o.order, at, e)
		}
	default:
		old := len(o.order)
		o.order = append(o.order, fresh...)
		if slices.SortFunc(o.order[old:], byKey); old > 0 {
			mergeRuns(o.order, old)
		}
	}
	return o.order
}

// mergeRuns sorts a slice whose parts before and from split are sorted.
func mergeRuns(all []*entry, split int) {
	for i, e := range slices.Backward(slices.Clone(all[split:])) {
		for ; split > 0 && byKey(all[split-1], e) > 0; split-- {
			all[split+i] = all[split-1]
		}
		all[split+i] = e
	}
}

// entrySlab allocates entries in blocks and reuses them.
type entrySlab struct {
	blocks [][]entry
	used   int // entries handed out
}

const slabBlock = 256

func (s *entrySlab) at(n uint32) *entry { return &s.blocks[n/slabBlock][n%slabBlock] }

func (s *entrySlab) next() *entry {
	block, at := s.used/slabBlock, s.used%slabBlock
	if block == len(s.blocks) {
		s.blocks = append(s.blocks, make([]entry, slabBlock))
	}
	s.used++
	return &s.blocks[block][at]
}

func (s *entrySlab) reset() {
	for i := range min(len(s.blocks), (s.used+slabBlock-1)/slabBlock) {
		clear(s.blocks[i][:min(s.used-i*slabBlock, slabBlock)])
	}
	if len(s.blocks) > overlayKeep/slabBlock {
		s.blocks = s.blocks[:overlayKeep/slabBlock]
	}
	s.used = 0
}
