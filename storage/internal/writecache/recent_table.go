package writecache

import (
	"bytes"
	"slices"
)

// recentTable maps keys to values in slices without pointers. It is emptied as a whole and used again, so it costs the
// garbage collector nothing.
type recentTable struct {
	index index // finds a cell's number by the hash of its key
	cells []cell
	keys  []byte // the bytes of all keys, kept apart from the values so that sorting touches little memory
	data  []byte
}

// cell describes one key of a recentTable, by offsets into the table's keys and data. A deleted cell means that the key
// is known to be absent.
type cell struct {
	key, keyLen     uint32
	value, valueLen uint32
	valueCap        uint32 // the longest value that fits at the same offset
	kind            byte   // the key's first byte
	deleted         bool
	unwritten       bool // Pebble does not have this value yet
	stored          bool // Pebble may have the key
}

// cellBytes is what a key costs beside its own bytes: its cell and its share of the index.
const cellBytes = 40

func (t *recentTable) keyOf(c *cell) []byte   { return t.keys[c.key:][:c.keyLen] }
func (t *recentTable) valueOf(c *cell) []byte { return t.data[c.value:][:c.valueLen] }
func (t *recentTable) bytes() int             { return len(t.keys) + len(t.data) + len(t.cells)*cellBytes }

// find returns the number of the key's cell, or -1.
func (t *recentTable) find(hash uint32, key []byte) int {
	return t.index.find(hash, func(n int) bool { return bytes.Equal(t.keyOf(&t.cells[n]), key) })
}

// add makes a cell for a key that has none, and returns its number.
func (t *recentTable) add(hash uint32, key []byte) int {
	if len(t.cells) == cap(t.cells) { // double the capacity, because append would copy a large table many times
		t.cells = slices.Grow(t.cells, len(t.cells))
		t.keys = slices.Grow(t.keys, len(t.keys))
	}
	t.cells = append(t.cells, cell{key: uint32(len(t.keys)), keyLen: uint32(len(key)), kind: key[0]})
	t.keys = append(t.keys, key...)
	return t.index.add(hash)
}

func (t *recentTable) store(b []byte) uint32 {
	t.data = append(t.data, b...)
	return uint32(len(t.data) - len(b))
}

// reserve makes room for more bytes of values. It doubles the capacity up to limit, because append would copy a large
// table many times.
func (t *recentTable) reserve(more, limit int) {
	if need := len(t.data) + more; need > cap(t.data) {
		t.data = append(make([]byte, 0, max(need, min(2*need, limit))), t.data...)
	}
}

func (t *recentTable) set(c *cell, value []byte) {
	if len(value) > int(c.valueCap) {
		c.value = t.store(value)
		c.valueCap = uint32(len(value))
	} else {
		copy(t.data[c.value:], value)
	}
	c.valueLen = uint32(len(value))
}

func (t *recentTable) reset() {
	t.index.reset()
	t.cells = t.cells[:0]
	t.keys = t.keys[:0]
	t.data = t.data[:0]
}

// sort orders cell numbers by key.
func (t *recentTable) sort(cells []uint32) {
	slices.SortFunc(cells, func(a, b uint32) int {
		return bytes.Compare(t.keyOf(&t.cells[a]), t.keyOf(&t.cells[b]))
	})
}

// search returns the place of the first of the sorted cells that is not below the key.
func (t *recentTable) search(cells []uint32, key []byte) int {
	at, _ := slices.BinarySearchFunc(cells, key, func(n uint32, key []byte) int {
		return bytes.Compare(t.keyOf(&t.cells[n]), key)
	})
	return at
}
