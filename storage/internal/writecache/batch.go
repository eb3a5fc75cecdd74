package writecache

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Batch collects writes for one commit. Its reads see those writes on top of the committed state, and it caches their
// results.
//
// Keys must not be empty. Slices passed in are copied. Slices handed out stay valid until Reset.
type Batch struct {
	cache *Cache
	over  overlay

	iter *pebble.Iterator // reused by Scan and Fetch; sees Pebble as it was when first opened
	lent bool             // iter is in use
	// iterVersion is the version of the committed state when iter was opened; see gaps.version.
	iterVersion uint64

	key, from, to []byte // buffers for building Pebble keys; reusable because Pebble copies keys
}

// NewBatch returns an empty batch. It is a value so that the caller can embed it; do not copy it after its first use.
func (c *Cache) NewBatch() Batch { return Batch{cache: c} }

// Len returns the number of keys written.
func (b *Batch) Len() int { return len(b.over.dirty) }

// Bytes returns the size of the keys and values written.
func (b *Batch) Bytes() int { return b.over.bytes }

// Set writes a key.
func (b *Batch) Set(key, value []byte) { b.over.set(b.over.entry(key), value, false) }

// Delete removes a key.
func (b *Batch) Delete(key []byte) { b.over.set(b.over.entry(key), nil, true) }

// NoteAbsent records the caller's guarantee that the committed state does not have the key.
func (b *Batch) NoteAbsent(key []byte) {
	if e := b.over.entry(key); !e.known() {
		e.was = absent
	}
}

// Get reads one key. The caller need not keep Pebble open: the overlay answers many calls, and Get calls Store.Enter
// itself for the rest.
func (b *Batch) Get(key []byte) (value []byte, ok bool, err error) {
	e := b.over.entry(key)
	if !e.known() {
		err = b.load(e)
	}
	return e.value, e.exists(), err
}

// pebbleKey returns the Pebble key of an entry. It is valid until the next call.
func (b *Batch) pebbleKey(e *entry) []byte {
	b.key = b.cache.keys.Key(b.key, e.key)
	return b.key
}

// load reads an entry from the committed state. If that fails, the entry stays unknown.
func (b *Batch) load(e *entry) error {
	c := b.cache
	if err := c.store.Enter(); err != nil {
		return err
	}
	defer c.store.Leave()
	full := b.pebbleKey(e)
	e.value, e.was = c.absence.get(c.db, c.keys, e.hash, full, &b.over.memory)
	if e.known() || b.loadRecent(e) {
		return nil
	}
	value, closer, err := c.db.Get(full)
	if errors.Is(err, pebble.ErrNotFound) {
		e.was = absent
		return nil
	}
	if err != nil {
		return err
	}
	e.was = present
	e.value = b.over.memory.Copy(value)
	if c.recent.keptIn[e.key[0]] != nil {
		b.over.read = append(b.over.read, e)
	}
	return closer.Close()
}

// loadRecent reads an entry from the recent tables, and reports whether they know it.
func (b *Batch) loadRecent(e *entry) bool {
	e.value, e.was = b.cache.recent.get(e.hash, e.key, &b.over.memory)
	return e.known()
}

// Fetch sorts keys and reads them ahead of Get, with one iterator that steps from each to the next.
func (b *Batch) Fetch(keys [][]byte) error {
	slices.SortFunc(keys, bytes.Compare)
	it, err := b.borrowIterator(nil, nil)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if err = b.fetch(it, b.over.entry(key)); err != nil {
			break
		}
	}
	return errors.Join(err, b.returnIterator(it))
}

func (b *Batch) fetch(it *pebble.Iterator, e *entry) error {
	if e.known() || b.loadRecent(e) {
		return nil
	}
	value, was, err := seek(it, b.pebbleKey(e), &b.over.memory)
	e.value = value
	e.was = was
	return err
}

// Scan calls fn for each key in [lower, upper), in order or in reverse, until fn returns false or an error. fnErr is
// the error from fn, and err is an error of the cache or of Pebble. An empty bound is open, and the range must not be
// empty. fn may use the batch, and the scan sees keys that fn writes ahead of the scan's position.
func (b *Batch) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) (fnErr, err error) {
	cells, err := b.recentCells(lower, upper)
	if err != nil {
		return nil, err
	}
	usesGaps := !reverse && len(upper) > 0
	storedFrom := lower
	if usesGaps {
		storedFrom = b.cache.gaps.skip(lower)
	}
	var it *pebble.Iterator
	if allSkipped := usesGaps && bytes.Compare(storedFrom, upper) >= 0; !allSkipped {
		it, err = b.borrowIterator(storedFrom, upper)
		if err != nil {
			return nil, err
		}
	}
	// Deferred because the node survives a panic of fn, and an open iterator would keep Pebble from deleting files.
	defer func() { err = errors.Join(err, b.returnIterator(it)) }()
	m := merge{
		reverse: reverse,
		own:     overlayCursor{over: &b.over, lower: lower, upper: upper, reverse: reverse},
		recent:  cellCursor{table: &b.cache.recent.young, cells: cells, reverse: reverse},
		stored:  pebbleCursor{it: it, prefixBytes: len(b.cache.keys.Prefix), reverse: reverse},
	}
	steps, err := m.stored.first()
	if err != nil {
		return nil, err
	}
	if usesGaps && steps >= leastGapSteps {
		b.cache.gaps.learn(b.iterVersion, lower, m.emptyUntil(upper))
	}
	return m.walk(fn)
}

// recentCells returns the sorted cells of the young table in a range, which Pebble may not have yet. For a range that
// spans several kinds of keys, which is rare, it writes the cache out to Pebble instead and returns no cells.
func (b *Batch) recentCells(lower, upper []byte) ([]uint32, error) {
	if r := &b.cache.recent; withinKind(lower, upper) {
		return r.order.between(&r.young, lower, upper), nil
	}
	if err := b.cache.WriteOut(); err != nil {
		return nil, err
	}
	if b.lent {
		return nil, nil // this scan is nested, and gets a new iterator anyway
	}
	return nil, b.ReleaseIterator() // the kept iterator does not see what was just written out
}

// borrowIterator returns the kept iterator, or a new one if an outer Scan is using that.
func (b *Batch) borrowIterator(lower, upper []byte) (*pebble.Iterator, error) {
	from, to := b.cache.keys.Bounds(lower, upper, b.from, b.to)
	b.from = from
	if len(upper) > 0 { // otherwise to is Keyspace.End, which must not be reused as a buffer
		b.to = to
	}
	if b.iter != nil && !b.lent {
		b.iter.SetBounds(from, to)
		b.lent = true
		return b.iter, nil
	}
	it, err := b.cache.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return nil, err
	}
	if b.iter == nil {
		b.iter = it
		b.iterVersion = b.cache.gaps.version()
		b.lent = true
		b.cache.store.Track(it)
	}
	return it, nil
}

func (b *Batch) returnIterator(it *pebble.Iterator) error {
	if it == nil {
		return nil
	}
	if it != b.iter {
		return it.Close()
	}
	b.lent = false
	return nil
}

// ReleaseIterator closes the iterator that the batch keeps between scans, which pins Pebble's memtables and files.
func (b *Batch) ReleaseIterator() error {
	it := b.iter
	if it == nil {
		return nil
	}
	b.iter = nil
	b.lent = false
	return b.cache.store.Release(it)
}

// Commit makes the writes visible atomically, as the state at the given applied index. Call Reset before further use.
func (b *Batch) Commit(applied uint64) error { return b.cache.commit(b, applied) }

// writeTo adds the batch's writes to a Pebble batch. It adds them in key order, because a memtable inserts faster when
// each key follows the previous one. The deletion of a key that is known to be absent is skipped.
func (b *Batch) writeTo(to *pebble.Batch) error {
	for _, e := range b.over.sorted(nil, nil) {
		var err error
		switch {
		case !e.deleted:
			err = to.Set(b.pebbleKey(e), e.value, nil)
		case e.was != absent:
			err = to.Delete(b.pebbleKey(e), nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Reset empties the batch and keeps a bounded amount of its memory. The error is that of ReleaseIterator.
func (b *Batch) Reset() error {
	b.over.reset()
	return b.ReleaseIterator()
}
