package writecache

import (
	"math/rand/v2"
	"testing"
)

// One index is filled and reset again and again, so that it grows, keeps its size and starts small again. Some items
// share their whole hash, and some only its low or its high bits.
func TestIndex(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var x index
	var hashes []uint32
	for _, items := range []int{1, minSlots / 2, minSlots/2 + 1, 3000, 2500, 10, 0, 700} {
		x.reset()
		for _, hash := range hashes {
			if x.has(hash) {
				t.Fatalf("hash %08x is there after a reset", hash)
			}
		}
		hashes = nil
		added := map[uint32]bool{}
		for n := range items {
			hash := random.Uint32() & []uint32{0xffffffff, 0xffffffff, 0xffff0000, 0x0000ffff, 0x3}[random.IntN(5)]
			if x.has(hash) != added[hash] {
				t.Fatalf("has(%08x) is %v at item %d of %d", hash, !added[hash], n, items)
			}
			if got := x.add(hash); got != n {
				t.Fatalf("item %d got number %d", n, got)
			}
			hashes = append(hashes, hash)
			added[hash] = true
		}
		for want, hash := range hashes {
			if got := x.find(hash, func(n int) bool { return n == want }); got != want {
				t.Fatalf("found %d, want item %d of %d", got, want, items)
			}
		}
	}
}
