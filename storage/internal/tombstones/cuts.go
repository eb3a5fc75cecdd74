package tombstones

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// leastCutBytes is the least size of the last level's data between two cuts, so that small tables can merge again.
	leastCutBytes = 1 << 20
	// maxSmallTables is how many tables below leastCutBytes the last level may have. With more, a scrub makes no cuts,
	// and so merges them.
	maxSmallTables = 500
)

// Cuts tells the compactions of a scrub where to end one table and begin the next. The zero value makes no cuts. It is
// safe for concurrent use.
//
// New keys are written at only a few places in the key space, such as the end of each kind's range in each group. A
// table with keys of two such places spans all the old data between them. When that table moves down a level, Pebble
// rewrites all of the old data, although none of it has changed. Cutting tables where those of the last level begin
// leaves the old data alone.
//
// Ordinary compactions are not cut. Pebble never merges tables that do not overlap, so the last level would fill with
// tiny ones.
type Cuts struct {
	keys     atomic.Pointer[[][]byte] // sorted
	flushing atomic.Bool              // a flush has begun, and has not asked for its policy yet
}

// Begin sets the cuts at boundaries between the tables of the last level. levels lists the present tables by level.
func (c *Cuts) Begin(levels [][]pebble.SSTableInfo) {
	var keys [][]byte
	var since uint64
	var small int
	for _, t := range levels[len(levels)-1] {
		if since >= leastCutBytes {
			keys = append(keys, t.Smallest.UserKey)
			since = 0
		}
		since += t.Size
		if t.Size < leastCutBytes {
			small++
		}
	}
	if small <= maxSmallTables {
		c.keys.Store(&keys)
	}
}

// End removes the cuts.
func (c *Cuts) End() { c.keys.Store(nil) }

// Flushing must be called with true when a flush begins, and with false when it has ended. A flush is not cut, because
// it has a few keys in many ranges, and would become hundreds of files.
//
// Pebble does not tell Policy who is calling, so the first call after a flush begins is taken to be the flush's. If a
// compaction makes that call instead, the flush is cut and that table of the compaction is not, which only costs work.
func (c *Cuts) Flushing(begins bool) { c.flushing.Store(begins) }

// Policy is a pebble.SpanPolicyFunc. It returns the first cut after a table's first key, or nil for none.
func (c *Cuts) Policy(first []byte) (usual pebble.SpanPolicy, end []byte, err error) {
	keys := c.keys.Load()
	if c.flushing.Swap(false) || keys == nil {
		return usual, nil, nil
	}
	next, isCut := slices.BinarySearchFunc(*keys, first, bytes.Compare)
	if isCut {
		next++
	}
	if next < len(*keys) {
		end = (*keys)[next]
	}
	return usual, end, nil
}
