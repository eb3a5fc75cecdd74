package writecache

import (
	"errors"
	"io"
	"math/bits"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Store is what a cache needs from the owner of the Pebble instance.
type Store interface {
	// Enter keeps Pebble open until Leave. It returns an error if the store is closed.
	Enter() error
	Leave()
	// Track registers an iterator that outlives the call that made it, so that the store can close it before closing
	// Pebble. Release closes such an iterator, unless the store has already done so.
	Track(io.Closer)
	Release(io.Closer) error
	// Failed returns the error that made the store unusable, or nil. Fail marks the store as failed because of a write
	// error, and returns the error that Failed returns from then on.
	Failed() error
	Fail(cause error) error
	// Limit returns the bytes that the group's young table may hold at present. The old table may hold half as much.
	Limit() int
	// LastingLimit returns the same for the table of the kinds that were passed to KeepLasting.
	LastingLimit() int
}

// Cache is the write cache of one group.
type Cache struct {
	db    *pebble.DB
	keys  Keyspace
	store Store

	// writeLock is held while the recent tables are changed or written out. It is separate from recent.mu, because
	// Pebble may stall a write for a long time and reads must continue meanwhile.
	writeLock chan struct{}
	recent    recent
	absence   absence
	gaps      gaps
}

// New returns an empty cache for the group that has the given keys in db. Until KeepRecent is called, each commit is
// written to Pebble at once.
func New(db *pebble.DB, keys Keyspace, store Store) *Cache {
	return &Cache{db: db, keys: keys, store: store, writeLock: make(chan struct{}, 1)}
}

func (c *Cache) lockWrites()   { c.writeLock <- struct{}{} }
func (c *Cache) unlockWrites() { <-c.writeLock }

// KeepRecent lets several commits share one write to Pebble, and keeps their keys in memory. Keys of the given kinds
// stay longer, and are also cached when a batch reads them. Call KeepRecent before the first batch.
func (c *Cache) KeepRecent(kinds ...byte) { c.recent.enable(kinds, &c.recent.old) }

// KeepLasting is KeepRecent for kinds with few keys that are read again and again. Other kinds do not push them out.
// For a kind that is passed to both, the later call counts.
func (c *Cache) KeepLasting(kinds ...byte) { c.recent.enable(kinds, &c.recent.lasting) }

// ExpectAbsent names the kinds of keys that are mostly read before they are first written. applied is the index of the
// last commit. Call it before the first batch.
func (c *Cache) ExpectAbsent(applied uint64, kinds ...byte) error {
	return c.absence.expect(kinds, applied)
}

// ProvesAbsent reports whether a batch would find the key absent without an ordinary read. It exists for tests, which
// have no other way to observe ExpectAbsent, since that never changes the result of a read.
func (c *Cache) ProvesAbsent(key []byte) bool {
	_, known := c.absence.get(c.db, c.keys, hashKey(key), c.keys.Key(nil, key), nil)
	return known == absent
}

// Get looks up a committed key in memory, and returns a copy of its value. If known is false, the caller must read the
// key from Pebble.
func (c *Cache) Get(key []byte) (value []byte, ok, known bool) {
	value, found := c.recent.get(hashKey(key), key, nil)
	return value, found == present, found != unknown
}

// WriteOut writes to Pebble all commits that are so far only in memory.
func (c *Cache) WriteOut() error {
	c.lockWrites()
	defer c.unlockWrites()
	return c.writeUnwritten()
}

// WriteOutRange calls WriteOut if the key range may have commits that are only in memory. An empty bound is open.
func (c *Cache) WriteOutRange(lower, upper []byte) error {
	end := len(c.recent.behind)
	if len(upper) > 0 {
		end = int(upper[0]) + min(len(upper)-1, 1)
	}
	c.recent.mu.RLock()
	behind := slices.Contains(c.recent.behind[min(int(Kind(lower)), end):end], true)
	c.recent.mu.RUnlock()
	if !behind {
		return nil
	}
	return c.WriteOut()
}

// Forget writes all commits to Pebble and empties the recent tables. Call it before the state is replaced or removed
// directly in Pebble.
func (c *Cache) Forget() error {
	c.lockWrites()
	defer c.unlockWrites()
	if err := c.writeUnwritten(); err != nil {
		return err
	}
	c.recent.forget()
	c.gaps.forget()
	return nil
}

// Restart tells the cache, after Forget, that the state is being replaced by a state at the given applied index. No key
// is proven absent until Pebble has flushed the new state.
func (c *Cache) Restart(applied uint64) error { return c.absence.restart(applied) }

// DropViews closes the iterators that prove keys absent. They pin memory and files that Pebble has replaced since they
// were opened, so call it after each flush and before Pebble is closed. The next read opens new ones.
func (c *Cache) DropViews() error { return c.absence.dropViews() }

// commit makes the writes of a batch visible.
func (c *Cache) commit(b *Batch, applied uint64) error {
	o, r := &b.over, &c.recent
	c.absence.noteWritten(o.dirty, applied)
	c.gaps.noteWritten(o.dirty)
	c.lockWrites()
	defer c.unlockWrites()
	size := o.bytes + len(o.dirty)*cellBytes
	for _, e := range o.read {
		size += len(c.keys.Prefix) + len(e.key) + len(e.value) + cellBytes
	}
	limit := min(recentBytes, c.store.Limit())
	full := r.young.bytes()+size > limit
	if full || r.commits >= sharedCommits {
		if err := c.writeUnwritten(); err != nil {
			return err
		}
		if full || r.young.bytes() >= reuseFrom {
			r.rotate(limit/2, min(lastingBytes, c.store.LastingLimit()))
		}
	}
	if !r.enabled || size > limit {
		r.forget() // this write bypasses the recent tables, which would become stale
		return c.write(size, applied, b.writeTo)
	}
	r.add(o, applied, size, limit)
	return nil
}

// writeUnwritten writes the commits that Pebble does not have yet. The caller holds writeLock.
func (c *Cache) writeUnwritten() error {
	r := &c.recent
	if r.commits == 0 {
		return nil
	}
	size := r.pruneUnwritten(c.keys)
	err := c.write(size, r.applied, func(b *pebble.Batch) error { return r.moveUnwritten(c.keys, b) })
	if err != nil {
		return err
	}
	r.caughtUp()
	return nil
}

// write commits the keys that fill adds, and the applied index, to Pebble in one batch. An error fails the store.
func (c *Cache) write(size int, applied uint64, fill func(*pebble.Batch) error) error {
	if err := c.store.Failed(); err != nil {
		return err
	}
	// Pebble reuses the memory of closed batches, but only memory that is large enough. So sizes are rounded up.
	rounded := max(size+64, min(1<<bits.Len(uint(size+64)), recentBytes))
	b := c.db.NewBatchWithSize(rounded, pebble.WithMaxRetainedSizeBytes(recentBytes))
	err := b.Set(c.keys.Prefix, encodeApplied(applied), nil)
	if err == nil {
		err = fill(b)
	}
	if err == nil {
		err = c.db.Apply(b, pebble.NoSync)
	}
	if err := errors.Join(err, b.Close()); err != nil {
		return c.store.Fail(err)
	}
	return c.store.Failed()
}
