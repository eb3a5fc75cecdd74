package storage

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/sealane/sealane/storage/internal/arena"
	"github.com/sealane/sealane/storage/internal/writecache"
)

// cursors serves the reads of a GroupCheck, and keeps one iterator open for each kind of key. A check scans one kind of
// record and looks up several others, each roughly in key order. So a kept iterator usually stands just before the next
// key, whereas a new iterator would search every level again.
//
// An open iterator pins the files that it began with, so cursors are only for an instance that nothing writes.
type cursors struct {
	db    *pebble.DB
	state *State

	mu   sync.Mutex // a GroupCheck may read from several goroutines
	idle map[cursorUse]*pebble.Iterator
}

// cursorUse is the key of an idle iterator. Scans and single reads use separate iterators, as only scans set bounds.
type cursorUse struct {
	kind byte
	scan bool
}

// use calls read with an iterator for its exclusive use. An iterator that has failed is not used again.
func (c *cursors) use(use cursorUse, read func(*pebble.Iterator) error) (err error) {
	c.mu.Lock()
	it := c.idle[use]
	delete(c.idle, use)
	c.mu.Unlock()
	if it == nil {
		if it, err = c.db.NewIter(&pebble.IterOptions{UseL6Filters: true}); err != nil {
			return err
		}
	}
	if err = errors.Join(read(it), it.Error()); err != nil {
		_ = it.Close() // it would repeat the error
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle[use] != nil {
		return it.Close() // a nested read of the same kind has left its iterator
	}
	c.idle[use] = it
	return nil
}

func (c *cursors) get(key []byte) (value []byte, ok bool, err error) {
	if err := c.state.checkKey(key); err != nil {
		return nil, false, err
	}
	err = c.use(cursorUse{kind: key[0]}, func(it *pebble.Iterator) error {
		if ok = it.SeekPrefixGE(c.state.keys.Key(nil, key)); !ok {
			return nil
		}
		stored, err := it.ValueAndErr()
		value = append([]byte{}, stored...)
		return err
	})
	if err != nil {
		return nil, false, c.state.readFailed(err)
	}
	return value, ok, nil
}

func (c *cursors) scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) (stop error) {
	if emptyRange(lower, upper) {
		return nil
	}
	err := c.use(cursorUse{kind: writecache.Kind(lower), scan: true}, func(it *pebble.Iterator) error {
		it.SetBounds(c.state.keys.Bounds(lower, upper, nil, nil))
		start, step := it.First, it.Next
		if reverse {
			start, step = it.Last, it.Prev
		}
		var own arena.Arena // never reused, because fn may keep the slices that it receives
		for more := start(); more; more = step() {
			value, err := it.ValueAndErr()
			if err != nil {
				return err
			}
			if more, stop = fn(own.Copy(it.Key()[prefixBytes:]), own.Copy(value)); !more || stop != nil {
				break
			}
		}
		return nil
	})
	if err != nil {
		return c.state.scanFailed(err)
	}
	return stop
}

func (c *cursors) close() (err error) {
	for _, it := range c.idle {
		err = errors.Join(err, it.Close())
	}
	clear(c.idle)
	return err
}
