package storage

import (
	"bytes"
	"hash/maphash"
	"slices"
)

// recentTable maps keys to values in slices without pointers. It is emptied as a whole and used again, so it
// costs the garbage collector nothing, and its index is small enough to stay in the processor's cache.
type recentTable struct {
	index []uint32 // open addressing, at most half full: some bits of the hash above a cell's number plus one
	cells []cell
	keys  []byte // apart from the values, so that sorting touches little memory
	data  []byte
}

// cell is one key. A deleted one is known to be absent.
type cell struct {
	hash            uint32
	key, keyLen     uint32
	value, valueLen uint32
	kind            byte // the key's first
	deleted         bool
	unwritten       bool // Pebble does not have this value yet
	stored          bool // Pebble may have the key
}

const (
	// cellBits number more cells than fit in twice recentBytes.
	cellBits = 20
	cellMask = 1<<cellBits - 1
	// cellBytes is what a key costs beside its bytes.
	cellBytes = 36
)

var recentSeed = maphash.MakeSeed()

func hashKey(key []byte) uint32 { return uint32(maphash.Bytes(recentSeed, key)) }

func (t *recentTable) keyOf(c *cell) []byte   { return t.keys[c.key:][:c.keyLen] }
func (t *recentTable) valueOf(c *cell) []byte { return t.data[c.value:][:c.valueLen] }
func (t *recentTable) bytes() int             { return len(t.keys) + len(t.data) + len(t.cells)*cellBytes }

// find returns the number of the key's cell, or -1.
func (t *recentTable) find(hash uint32, key []byte) int {
	if len(t.cells) == 0 {
		return -1
	}
	mask := uint32(len(t.index) - 1)
	for i := hash & mask; t.index[i] != 0; i = (i + 1) & mask {
		if v := t.index[i]; (v^hash)>>cellBits == 0 && bytes.Equal(t.keyOf(&t.cells[v&cellMask-1]), key) {
			return int(v&cellMask) - 1
		}
	}
	return -1
}

// add makes a cell for a key that has none.
func (t *recentTable) add(hash uint32, key []byte) int {
	if 2*len(t.cells) >= len(t.index) {
		t.index = make([]uint32, max(2*len(t.index), 64))
		t.cells, t.keys = slices.Grow(t.cells, len(t.cells)), slices.Grow(t.keys, len(t.keys))
		for n := range t.cells {
			t.link(n)
		}
	}
	t.cells = append(t.cells, cell{hash: hash, key: uint32(len(t.keys)), keyLen: uint32(len(key)), kind: key[0]})
	t.keys = append(t.keys, key...)
	t.link(len(t.cells) - 1)
	return len(t.cells) - 1
}

func (t *recentTable) link(n int) {
	hash, mask := t.cells[n].hash, uint32(len(t.index)-1)
	i := hash & mask
	for t.index[i] != 0 {
		i = (i + 1) & mask
	}
	t.index[i] = hash&^cellMask | uint32(n+1)
}

func (t *recentTable) store(b []byte) uint32 {
	t.data = append(t.data, b...)
	return uint32(len(t.data) - len(b))
}

// reserve makes room for more bytes. It takes large steps, where append would copy a large table many times.
func (t *recentTable) reserve(more, limit int) {
	if need := len(t.data) + more; need > cap(t.data) {
		t.data = append(make([]byte, 0, max(need, min(2*need, limit))), t.data...)
	}
}

func (t *recentTable) set(c *cell, value []byte) {
	if len(value) > int(c.valueLen) {
		c.value = t.store(value)
	} else {
		copy(t.valueOf(c), value)
	}
	c.valueLen = uint32(len(value))
}

func (t *recentTable) reset() {
	if len(t.cells) > 0 {
		clear(t.index)
		t.cells, t.keys, t.data = t.cells[:0], t.keys[:0], t.data[:0]
	}
}

// sort orders cell numbers by key.
func (t *recentTable) sort(cells []uint32) {
	slices.SortFunc(cells, func(a, b uint32) int { return bytes.Compare(t.keyOf(&t.cells[a]), t.keyOf(&t.cells[b])) })
}

// search returns the place of the first of the sorted cells that is not below the key.
func (t *recentTable) search(cells []uint32, key []byte) int {
	at, _ := slices.BinarySearchFunc(cells, key, func(n uint32, key []byte) int { return bytes.Compare(t.keyOf(&t.cells[n]), key) })
	return at
}
