package tombstones

import (
	"bytes"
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

// Span is the range of keys that a scrub concerns, without To.
type Span struct{ From, To []byte }

// within returns a minimal key range that is in both a table and the span, if they overlap. A virtual table counts as
// overlapping, because it is only a part of its file, and the rest may have keys of the span.
func (s Span) within(t *pebble.SSTableInfo) (from, to []byte, ok bool) {
	from, to = inside(t)
	if t.Virtual {
		return from, to, true
	}
	if bytes.Compare(from, s.From) < 0 {
		from, to = s.From, append(bytes.Clone(s.From), 0)
	}
	return from, to, bytes.Compare(t.Smallest.UserKey, s.To) < 0 && bytes.Compare(s.From, t.Largest.UserKey) <= 0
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

// AboveLast chooses the compaction of the topmost table, outside the last level, that overlaps the span and has a key
// with a sequence number up to newest.
func (s Span) AboveLast(levels [][]pebble.SSTableInfo, newest pebble.SeqNum) (Step, bool) {
	for level, tables := range levels[:len(levels)-1] {
		for i := range tables {
			t := &tables[i]
			if t.SmallestSeqNum > newest {
				continue
			}
			if from, to, ok := s.within(t); ok {
				// Touch level 0, because a flushed table that overlaps no other would move down without being cut.
				return Step{From: from, To: to, Touch: level == 0, Bytes: rewritten(levels, level, t)}, true
			}
		}
	}
	return Step{}, false
}

// Unmerged returns a Chooser that selects those of the last level's current tables in the span whose files may hold
// keys that are no longer visible. levels must have been read with pebble.WithProperties.
func (s Span) Unmerged(levels [][]pebble.SSTableInfo) Chooser {
	files := map[uint64]bool{}
	for _, t := range levels[len(levels)-1] {
		files[uint64(t.BackingSSTNum)] = t.Virtual || t.Properties.NumDeletions+t.Properties.SnapshotPinnedKeys > 0
	}
	return func(levels [][]pebble.SSTableInfo) (Step, bool) {
		for _, t := range levels[len(levels)-1] {
			if from, to, ok := s.within(&t); ok && files[uint64(t.BackingSSTNum)] {
				return Step{From: from, To: to, Touch: true, Bytes: t.Size}, true
			}
		}
		return Step{}, false
	}
}
