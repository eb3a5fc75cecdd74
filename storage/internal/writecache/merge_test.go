package writecache

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// Each layer sets and deletes random keys, and the callback goes on writing and scanning. At every step the scan must
// give the next key of a map that got the same writes.
func TestScanMergesAllLayers(t *testing.T) {
	s := newTestStore(t)
	seeds := byte(200)
	if testing.Short() {
		seeds = 40
	}
	for seed := range seeds {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		c := s.group(seed)
		c.KeepRecent()
		model := map[string]string{}
		key := func() string { return fmt.Sprintf("%c%x", "ab"[random.IntN(2)], random.IntN(16)) }
		write := func(b *Batch, count int) {
			for range count {
				k := key()
				if random.IntN(3) == 0 {
					delete(model, k)
					b.Delete([]byte(k))
				} else {
					model[k] = fmt.Sprint(random.Uint32())
					b.Set([]byte(k), []byte(model[k]))
				}
			}
		}
		commit(t, c, 1, func(b *Batch) { write(b, 20) })
		must(t, c.WriteOut())
		must(t, c.Forget())
		commit(t, c, 2, func(b *Batch) { write(b, 20) })
		b := newBatch(c)
		write(b, 10)

		var scan func(depth int)
		scan = func(depth int) {
			bounds := [][2]string{{"a", "b"}, {"a3", "ac"}, {"b", "c"}, {"b5", "b9"}, {"a8", "b8"}, {"", ""}}[random.IntN(6)]
			lower, upper := bounds[0], bounds[1]
			reverse := random.IntN(2) == 0
			last := ""
			next := func() string {
				keys := slices.Sorted(maps.Keys(model))
				if reverse {
					slices.Reverse(keys)
				}
				for _, k := range keys {
					ahead := last == "" || k != last && (k < last) == reverse
					if ahead && k >= lower && (upper == "" || k < upper) {
						return k
					}
				}
				return ""
			}
			fnErr, err := b.Scan([]byte(lower), []byte(upper), reverse, func(k, v []byte) (bool, error) {
				if want := next(); string(k) != want || string(v) != model[want] {
					return false, fmt.Errorf("seed %d: %s=%s follows %q, want %s=%s", seed, k, v, last, want, model[want])
				}
				last = string(k)
				write(b, random.IntN(3))
				if depth == 0 && random.IntN(8) == 0 {
					scan(1)
				}
				return true, nil
			})
			must(t, err)
			must(t, fnErr)
			if missed := next(); missed != "" {
				t.Fatalf("seed %d: the scan ended after %q and missed %s", seed, last, missed)
			}
		}
		for range 3 {
			scan(0)
		}
		must(t, b.Reset())
	}
}
