package storage

import "testing"

// The size of a memtable follows from the memory limit or the volume, so memtables may exceed their room by any amount.
func TestCacheGrowsInSteps(t *testing.T) {
	c := newBlockCache(Options{CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
	defer c.Unref()
	for excess := range uint64(1000) {
		c.fit(3<<20 + excess)
	}
	for held, want := range map[uint64]uint64{0: 0, 3<<20 + 8: 0, 5<<20 + 8: 2 << 20, 1 << 30: 7 << 20} {
		if c.fit(held); c.added != want {
			t.Errorf("%d bytes of memtables add %d to the cache, want %d", held, c.added, want)
		}
	}
}
