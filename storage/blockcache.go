package storage

import "github.com/cockroachdb/pebble/v2"

// plannedMemTables is how many memtables a node's memory limit has room for beside the block cache.
const plannedMemTables = 10

// cacheStep is the granularity in which the block cache grows. The cache grows by a negative reservation, which Pebble
// divides among the cache's shards. Pebble panics when it releases a reservation whose share per shard is -1, and a
// step this large keeps every share far from that.
const cacheStep = 64 << 10

// blockCache is Pebble's cache, with Options.CacheBytes kept for blocks.
//
// Pebble subtracts the size of every memtable from its cache's capacity. That includes flushed memtables which an
// iterator still pins, as the iterator of an export does for minutes. A few such memtables would leave no
// cache at all, and every read of every group would then fetch and decompress its index blocks again. So blockCache
// raises the capacity as the memtables grow.
type blockCache struct {
	*pebble.Cache
	usual  uint64 // memtable bytes that the initial capacity allows for
	most   uint64 // the most memtable bytes that the capacity is raised for
	added  uint64 // bytes currently added to the initial capacity
	shrink func() // removes the added bytes again
}

func newBlockCache(o Options) *blockCache {
	// Normally each of the two instances fills one memtable, and one more is being flushed.
	usual := 2*o.MemTableBytes + min(o.MemTableBytes, maxLogMemTable)
	return &blockCache{
		Cache:  pebble.NewCache(o.CacheBytes + int64(usual)),
		usual:  usual,
		most:   plannedMemTables * o.MemTableBytes,
		shrink: func() {},
	}
}

// fitMemTables adjusts the cache's capacity to the current size of the instances' memtables. It is not safe for
// concurrent use.
func (c *blockCache) fitMemTables(instances ...*pebble.DB) {
	var held uint64
	for _, db := range instances {
		m := db.Metrics().MemTable
		held += m.Size + m.ZombieSize
	}
	c.fit(held)
}

func (c *blockCache) fit(memTableBytes uint64) {
	added := min(max(memTableBytes, c.usual), c.most) - c.usual
	added -= added % cacheStep
	if added == c.added {
		return
	}
	// Pebble cannot resize a cache, but a negative reservation adds to its capacity. The new reservation is made before
	// the old one is released, so that no block is evicted in between.
	shrink := c.Reserve(-int(added))
	c.shrink()
	c.added = added
	c.shrink = shrink
}
