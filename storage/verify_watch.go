package storage

import (
	"context"
	"sync"
)

// scanWatch wraps the scans of one group's GroupChecks. It reports their progress, and stops them when ctx ends. If a
// scan reads the whole state, it records the number of keys and bytes, so that Verify need not count them again.
type scanWatch struct {
	ctx      context.Context
	progress func(Progress)
	cursors  cursors

	mu       sync.Mutex // a GroupCheck may scan from several goroutines
	at       Progress
	reported int64

	keys, bytes uint64 // of the whole state, once a scan has read all of it
}

func (w *scanWatch) scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	whole := len(lower) == 0 && len(upper) == 0
	var keys, bytes uint64
	err := w.cursors.scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		keys++
		bytes += uint64(len(k) + len(v))
		if err := w.add(len(k) + len(v)); err != nil {
			return false, err
		}
		more, err := fn(k, v)
		whole = whole && more
		return more, err
	})
	if whole && err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.keys = keys
		w.bytes = bytes
	}
	return err
}

func (w *scanWatch) add(bytes int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.at.Bytes += int64(bytes)
	if w.at.Bytes-w.reported < progressBytes {
		return nil
	}
	w.reported = w.at.Bytes
	w.progress(w.at)
	return w.ctx.Err()
}
