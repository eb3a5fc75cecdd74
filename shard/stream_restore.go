package shard

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/stream"
)

// restoreStreams adapts a page of the partitions, and then of the cursors, to a restore. The old cluster may have handed
// out any entry after the backup. A push subscription starts over, because its lanes may be from an earlier moment than
// its cursor; their marks skip what they already have.
func (r *Restore) restoreStreams(st State, restores int) (done bool, err error) {
	seen := 0
	err = st.Scan(from(newKey(keyPartition), r.afterPart), newKey(keyCursor+1), false, func(k, v []byte) (bool, error) {
		seen++
		r.afterPart = slices.Clone(k)
		if k[0] == keyCursor {
			return seen < restoreGenerations, restoreCursor(st, k, v)
		}
		p, err := decodePartition(v)
		for len(p.Restored) < restores-1 {
			p.Restored = append(p.Restored, 0)
		}
		p.Restored = append(p.Restored, p.Head)
		return seen < restoreGenerations, cmp.Or(err, st.Set(k, encodePartition(nil, p)))
	})
	return seen < restoreGenerations, err
}

// restoredSeeks spaces the numbers of seeks before and after a restore. A lane that was backed up later than the
// cursor may know of seeks that the cursor does not, and must not mistake a new one for those.
const restoredSeeks = 1 << 20

func restoreCursor(st State, key, value []byte) error {
	c, errCursor := decodeCursor(value)
	p, err := GetPartition(st, c.Stream())
	if err != nil || errCursor != nil || p == nil {
		return cmp.Or(errCursor, err, fmt.Errorf("%w: cursor %v has no partition", ErrCorrupt, c.Part))
	}
	c.disown()
	c.Repeats, c.fence = p.Head, 0
	if c.Type == stream.Push {
		c.Offset, c.Following = max(c.origin, p.Trimmed), false
	}
	return st.Set(key, encodeCursor(nil, c))
}
