package writecache

import (
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/sealane/sealane/storage/internal/arena"
)

const (
	// recentBytes bounds a group's young table, and half of it bounds the old table.
	recentBytes = 4 << 20
	// lastingBytes bounds a group's lasting table, however much memory the node has. It is enough for about 20,000
	// active customers in one shard.
	lastingBytes = 16 << 20
	// reuseFrom is the size from which the young table is emptied once it has been written out. The table then stays as
	// small as the load allows, so that its memory stays in the processor's cache.
	reuseFrom = 256 << 10
	// sharedCommits bounds how many commits share one write to Pebble. The bound keeps that write short under a light
	// load, so that it does not show in the latency of the entry that has to wait for it.
	sharedCommits = 64
)

// recent holds a group's newest commits, so that many of them share one write to Pebble. A record that changes
// meanwhile is written once, and an index entry that comes and goes is not written at all. Pebble's state is always
// that of one applied index, and the Raft log has the rest.
//
// Commits go to the young table. When the young table is emptied, its keys of the kinds that were passed to KeepRecent
// move to the old table, and those of KeepLasting to the lasting table. Both only serve reads. They are separate so
// that the many records of short-lived messages do not evict the few records that are read for every message.
type recent struct {
	enabled bool
	// keptIn is the table that a kind of key moves to, or nil. Such keys are cached even when only read.
	keptIn [256]*recentTable

	// The following fields are guarded by Cache.writeLock.
	unwritten [256][]uint32 // cells of young that Pebble lacks, by kind
	commits   int           // number of commits that the unwritten cells come from
	applied   uint64        // applied index of the newest commit

	order cellOrder // the cells of the young table sorted by key, for scans

	mu                  sync.RWMutex // for readers; writers also hold Cache.writeLock
	young, old, lasting recentTable
	behind              [256]bool // for each kind of key, whether young has writes that Pebble lacks
}

func (r *recent) enable(kinds []byte, in *recentTable) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.enabled = true
	for _, kind := range kinds {
		r.keptIn[kind] = in
	}
}

// get looks a key up in the tables, and copies its value as copyValue does.
func (r *recent) get(hash uint32, key []byte, memory *arena.Arena) ([]byte, presence) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	t := &r.young
	n := t.find(hash, key)
	if kept := r.keptIn[Kind(key)]; n < 0 && kept != nil {
		t = kept
		n = t.find(hash, key)
	}
	switch {
	case n < 0:
		return nil, unknown
	case t.cells[n].deleted:
		return nil, absent
	}
	return copyValue(t.valueOf(&t.cells[n]), memory), present
}

// add puts a batch of the given size into the young table, which may grow to limit.
func (r *recent) add(o *overlay, applied uint64, size, limit int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.young.reserve(size, limit)
	for _, e := range o.dirty {
		r.put(e)
	}
	for _, e := range o.read {
		if !e.dirty {
			r.put(e)
		}
	}
	r.commits++
	r.applied = applied
}

func (r *recent) put(e *entry) {
	t := &r.young
	n := t.find(e.hash, e.key)
	if n < 0 {
		n = t.add(e.hash, e.key)
		// The table did not have the key, so the batch's read shows whether Pebble may have it.
		t.cells[n].stored = e.was != absent
	}
	c := &t.cells[n]
	t.set(c, e.value)
	c.deleted = e.deleted
	if e.dirty && !c.unwritten {
		c.unwritten = true
		r.behind[c.kind] = true
		r.unwritten[c.kind] = append(r.unwritten[c.kind], uint32(n))
	}
}

// rotate moves the young table's keys of the kept kinds to their tables, and empties the young table. Pebble must
// already have every commit. A table of kept keys is emptied only once it has reached its limit, because a record may
// be read again only after several rotations.
func (r *recent) rotate(oldLimit, lastingLimit int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.old.bytes() >= oldLimit {
		r.old.reset()
	}
	if r.lasting.bytes() >= lastingLimit {
		r.lasting.reset()
	}
	for n := range r.young.cells {
		c := &r.young.cells[n]
		to := r.keptIn[c.kind]
		if to == nil {
			continue
		}
		hash, key := r.young.index.hashes[n], r.young.keyOf(c)
		kept := to.find(hash, key)
		if kept < 0 && !c.deleted {
			kept = to.add(hash, key)
		}
		if kept >= 0 {
			to.set(&to.cells[kept], r.young.valueOf(c))
			to.cells[kept].deleted = c.deleted
		}
	}
	r.young.reset()
	r.order.reset()
}

func (r *recent) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.old.reset()
	r.lasting.reset()
	r.young.reset()
	r.order.reset()
}

// pruneUnwritten drops the deletions of keys that Pebble never had. It returns about how large a Pebble batch with the
// other unwritten cells will be.
func (r *recent) pruneUnwritten(keys Keyspace) (size int) {
	for kind := range r.unwritten {
		r.unwritten[kind] = slices.DeleteFunc(r.unwritten[kind], func(n uint32) bool {
			c := &r.young.cells[n]
			c.unwritten = c.stored || !c.deleted
			if c.unwritten {
				size += len(keys.Prefix) + int(c.keyLen+c.valueLen) + 8
			}
			return !c.unwritten
		})
	}
	return size
}

// moveUnwritten adds the unwritten cells to a Pebble batch. It adds them in key order, because a memtable inserts
// faster when each key follows the previous one.
func (r *recent) moveUnwritten(keys Keyspace, b *pebble.Batch) error {
	t := &r.young
	full := make([]byte, 0, 128)
	for kind, cells := range &r.unwritten {
		t.sort(cells)
		for _, n := range cells {
			c := &t.cells[n]
			c.unwritten = false
			c.stored = !c.deleted
			full = keys.Key(full, t.keyOf(c))
			var err error
			if c.deleted {
				err = b.Delete(full, nil)
			} else {
				err = b.Set(full, t.valueOf(c), nil)
			}
			if err != nil {
				return err
			}
		}
		r.unwritten[kind] = cells[:0]
	}
	return nil
}

// caughtUp records that Pebble has every commit.
func (r *recent) caughtUp() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.commits = 0
	r.behind = [256]bool{}
}
