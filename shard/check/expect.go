package check

import (
	"hash/fnv"
	"slices"
)

// Records and their index entries are sorted in different orders. In a state that is larger than the cache, looking up
// the index entry of each record, or the reverse, would read a whole block of storage every time. So such a check only
// notes a fingerprint (a hash) of the fact that it expects, for example that a key exists. When enough fingerprints are
// noted, one scan of each kind of record ticks off the facts that hold.
//
// A fact that is not ticked off may still be true. Check then runs again, and makes the look-ups for those facts.

const (
	// maxExpected bounds the fingerprints that wait for a scan, to 64 MiB.
	maxExpected = 8 << 20
	// maxDoubted bounds the facts that are remembered for the second run. With more, it makes every look-up.
	maxDoubted = 1 << 16
	// ticked is the bit of a fingerprint that says that its fact holds.
	ticked = 1
)

// fact says that a record of some kind exists with certain properties; see facts.go.
type fact struct {
	kind        byte
	fingerprint uint64
}

func newFact(kind byte, parts ...[]byte) fact {
	h := fnv.New64a()
	h.Write([]byte{kind})
	for _, part := range parts {
		h.Write(part)
	}
	h.Write([]byte{0}) // one more round, so that the bit cleared below also affects the other bits
	return fact{kind: kind, fingerprint: h.Sum64() &^ ticked}
}

// expectations are shared by the two runs of Check.
type expectations struct {
	limit     int // see maxExpected
	waiting   []uint64
	kinds     [256]bool // the kinds of record that the waiting facts are about
	doubted   map[uint64]bool
	secondRun bool
}

// doubt remembers a fact for the second run.
func (x *expectations) doubt(fingerprint uint64) {
	if len(x.doubted) < maxDoubted {
		x.doubted[fingerprint] = true
	}
}

func (x *expectations) mustLookUp(f fact) bool {
	return x.secondRun && (x.doubted[f.fingerprint] || len(x.doubted) == maxDoubted)
}

// expect defers lookUp, which the second run calls if no scan confirms f. lookUp must report nothing if f holds.
func (c *checker) expect(f fact, lookUp func()) {
	x := c.expected
	if x.mustLookUp(f) {
		lookUp()
		return
	}
	if x.secondRun {
		return
	}
	x.kinds[f.kind] = true
	x.waiting = append(x.waiting, f.fingerprint)
	if len(x.waiting) >= x.limit {
		c.fail(c.tickOff())
	}
}

// tickOff scans for all waiting facts, and remembers those that it does not find for the second run.
func (c *checker) tickOff() error {
	x := c.expected
	slices.Sort(x.waiting)
	x.waiting = slices.Compact(x.waiting)
	tick := func(f fact) {
		if i, ok := slices.BinarySearch(x.waiting, f.fingerprint); ok {
			x.waiting[i] |= ticked
		}
	}
	for kind, wanted := range x.kinds {
		if !wanted {
			continue
		}
		if err := c.scanFacts(byte(kind), tick); err != nil {
			return err
		}
	}
	for _, fingerprint := range x.waiting {
		if fingerprint&ticked == 0 {
			x.doubt(fingerprint)
		}
	}
	x.waiting = x.waiting[:0]
	clear(x.kinds[:])
	return nil
}
