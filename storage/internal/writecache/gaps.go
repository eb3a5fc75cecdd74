package writecache

import (
	"bytes"
	"slices"
	"sync"
)

const (
	// leastGapSteps is how many deleted keys a scan must step over before their range is worth remembering.
	leastGapSteps = 256
	maxGaps       = 8
	// gapLife is the number of commits after which an unused gap is dropped, because every commit must check it.
	gapLife = 10_000
)

// gaps remembers ranges in which the committed state has no key, but Pebble has many deleted ones. Work that removes
// the first keys of a range page by page would otherwise step over all earlier pages each time, until a compaction
// removes them.
type gaps struct {
	mu      sync.Mutex
	known   []gap  // the most recently used is last
	changes uint64 // commits and replacements of the state
}

// gap is the empty range [from, to). Its slices are never changed in place.
type gap struct {
	from, to []byte
	usedAt   uint64 // the value of changes
}

func (g *gap) contains(key []byte) bool {
	return bytes.Compare(g.from, key) <= 0 && bytes.Compare(key, g.to) < 0
}

// version identifies the committed state, for learn.
func (gs *gaps) version() uint64 {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	return gs.changes
}

// skip returns the end of the gap that holds lower, or else lower.
func (gs *gaps) skip(lower []byte) []byte {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	at := gs.find(lower)
	if at < 0 {
		return lower
	}
	g := gs.known[at]
	gs.remember(at, g)
	return g.to
}

// learn records that a version of the committed state has no key in [from, to).
func (gs *gaps) learn(version uint64, from, to []byte) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if version != gs.changes || bytes.Compare(from, to) >= 0 {
		return
	}
	g := gap{from: bytes.Clone(from), to: bytes.Clone(to)}
	at := gs.find(from)
	if at >= 0 {
		g.from = gs.known[at].from
	} else if len(gs.known) == maxGaps {
		at = 0
	}
	gs.remember(at, g)
}

func (gs *gaps) find(key []byte) int {
	return slices.IndexFunc(gs.known, func(g gap) bool { return g.contains(key) })
}

// remember adds a gap as the most recently used, and drops the one at the index replaced, unless that is negative.
func (gs *gaps) remember(replaced int, g gap) {
	if replaced >= 0 {
		gs.known = slices.Delete(gs.known, replaced, replaced+1)
	}
	g.usedAt = gs.changes
	gs.known = append(gs.known, g)
}

// noteWritten ends each gap before the first key that a commit adds to it.
func (gs *gaps) noteWritten(written []*entry) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	gs.changes++
	gs.known = slices.DeleteFunc(gs.known, func(g gap) bool { return gs.changes-g.usedAt > gapLife })
	for i := range gs.known {
		g := &gs.known[i]
		for _, e := range written {
			if !e.deleted && g.contains(e.key) {
				g.to = bytes.Clone(e.key)
			}
		}
	}
}

func (gs *gaps) forget() {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	gs.changes++
	gs.known = nil
}
