package tombstones

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Step is one compaction of a scrub.
type Step struct {
	From, To []byte
	// Touch means that the caller must write something into the range before compacting it, because Pebble rewrites a
	// table only to merge it with another.
	Touch bool
	// Bytes estimates what the compaction writes.
	Bytes uint64
}

// Chooser returns the next step for the present tables by level, or false when there is none.
type Chooser func(levels [][]pebble.SSTableInfo) (Step, bool)

// Newest returns the highest sequence number in any table.
func Newest(levels [][]pebble.SSTableInfo) (newest pebble.SeqNum) {
	for _, t := range slices.Concat(levels...) {
		newest = max(newest, t.LargestSeqNum)
	}
	return newest
}

// AboveLast chooses the compaction of the topmost table, outside the last level, that has a key with a sequence number
// up to newest.
func AboveLast(levels [][]pebble.SSTableInfo, newest pebble.SeqNum) (Step, bool) {
	for level, tables := range levels[:len(levels)-1] {
		for i := range tables {
			if t := &tables[i]; t.SmallestSeqNum <= newest {
				from, to := inside(t)
				// Touch level 0, because a flushed table that overlaps no other would move down without being cut.
				return Step{From: from, To: to, Touch: level == 0, Bytes: rewritten(levels, level, t)}, true
			}
		}
	}
	return Step{}, false
}

// Unmerged returns a Chooser that selects those of the last level's current tables whose files may hold keys that are
// no longer visible. levels must have been read with pebble.WithProperties.
func Unmerged(levels [][]pebble.SSTableInfo) Chooser {
	files := map[uint64]bool{}
	for _, t := range levels[len(levels)-1] {
		files[uint64(t.BackingSSTNum)] = t.Virtual || t.Properties.NumDeletions+t.Properties.SnapshotPinnedKeys > 0
	}
	return func(levels [][]pebble.SSTableInfo) (Step, bool) {
		for _, t := range levels[len(levels)-1] {
			if files[uint64(t.BackingSSTNum)] {
				from, to := inside(&t)
				return Step{From: from, To: to, Touch: true, Bytes: t.Size}, true
			}
		}
		return Step{}, false
	}
}
