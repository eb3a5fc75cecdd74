package writecache

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

func queueKey(n int) []byte { return fmt.Appendf(nil, "q%06d", n) }

// firstKeys returns up to limit keys, from those with the numbers [from, to).
func firstKeys(t *testing.T, b *Batch, from, to, limit int) (keys []string) {
	t.Helper()
	must(t, errors.Join(b.Scan(queueKey(from), queueKey(to), false, func(k, _ []byte) (bool, error) {
		keys = append(keys, string(k))
		return len(keys) < limit, nil
	})))
	return keys
}

// filledQueue returns a cache with keys whose tombstones no compaction will remove.
func filledQueue(t *testing.T, keys int) (*testStore, *Cache) {
	s := newTestStore(t)
	c := s.group(1)
	c.KeepRecent()
	commit(t, c, 1, func(b *Batch) {
		for n := range keys {
			b.Set(queueKey(n), nil)
		}
	})
	s.flush()
	snapshot := s.db.NewSnapshot()
	t.Cleanup(func() { must(t, snapshot.Close()) })
	return s, c
}

func TestRemovalByPagesStepsOverEachKeyOnce(t *testing.T) {
	const keys, page = 10_000, 250
	_, c := filledQueue(t, keys)
	var steps, removed int
	for i := range uint64(keys / page) {
		commit(t, c, i+2, func(b *Batch) {
			for _, key := range firstKeys(t, b, 0, keys, page) {
				b.Delete([]byte(key))
				removed++
			}
			steps += b.iter.Stats().ForwardStepCount[pebble.InternalIterCall]
		})
		must(t, c.WriteOut())
	}
	// Each key is read once, and its tombstone and its old value are passed once.
	if removed != keys || steps < keys || steps > 3*keys {
		t.Errorf("%d steps to remove %d of %d keys", steps, removed, keys)
	}
}

func TestGapsNeverHideAKey(t *testing.T) {
	const keys = 2000
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 1))
		s, c := filledQueue(t, keys)
		stored := slices.Repeat([]bool{true}, keys)
		skips := 0
		for index := uint64(2); index < 300; index++ {
			b, present := newBatch(c), slices.Clone(stored)
			for range 6 {
				from := random.IntN(10) * keys / 10
				to := from + 1 + random.IntN(keys-from)
				skips += slices.Compare(c.gaps.skip(queueKey(from)), queueKey(from))
				found := compareScan(t, b, present, from, to, 1+random.IntN(300))
				for _, n := range found[:random.IntN(len(found)+1)] {
					b.Delete(queueKey(n))
					present[n] = false
				}
				if random.IntN(3) == 0 {
					n := random.IntN(keys)
					b.Set(queueKey(n), nil)
					present[n] = true
				}
				if random.IntN(8) == 0 {
					must(t, c.WriteOut())
				}
			}
			if abandoned := random.IntN(4) == 0; !abandoned {
				must(t, b.Commit(index))
				stored = present
			}
			must(t, b.Reset())
			if random.IntN(30) == 0 { // as an install does
				n := random.IntN(keys)
				must(t, c.Forget())
				must(t, s.db.Set(c.keys.Key(nil, queueKey(n)), nil, pebble.NoSync))
				stored[n] = true
				s.flush()
			}
		}
		if skips < 100 {
			t.Errorf("seed %d: only %d scans met a gap", seed, skips)
		}
	}
}

// compareScan compares the first keys of a range with those that are present, and returns their numbers.
func compareScan(t *testing.T, b *Batch, present []bool, from, to, limit int) (found []int) {
	t.Helper()
	var want []string
	for n := from; n < to && len(want) < limit; n++ {
		if present[n] {
			want = append(want, string(queueKey(n)))
			found = append(found, n)
		}
	}
	if got := firstKeys(t, b, from, to, limit); !slices.Equal(got, want) {
		t.Fatalf("from %d to %d: %q, want %q", from, to, got, want)
	}
	return found
}

func TestGapEndsAtAKeyThatPebbleLacks(t *testing.T) {
	const keys = 1000
	_, c := filledQueue(t, keys)
	commit(t, c, 2, func(b *Batch) {
		for n := range keys {
			b.Delete(queueKey(n))
		}
	})
	must(t, c.WriteOut())
	commit(t, c, 3, func(b *Batch) { b.Set(queueKey(700), nil) })
	commit(t, c, 4, func(b *Batch) { firstKeys(t, b, 0, keys, 1) })
	if end := string(c.gaps.skip(queueKey(0))); end != string(queueKey(700)) {
		t.Errorf("the gap ends at %s", end)
	}
}
