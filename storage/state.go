package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/storage/internal/arena"
	"github.com/sealane/sealane/storage/internal/writecache"
)

// State is the applied state of one group: an ordered map of bytes. Reads see what is committed and may come from any
// goroutine. Writes go through a Batch, one at a time per group.
//
// Keys have 1 to MaxKeyBytes bytes, without any prefix. What Get returns and what a Scan callback is given belongs to
// the caller.
type State struct {
	store *Store
	group uint32
	keys  writecache.Keyspace
	cache opaque // see cacheOf

	visible    atomic.Uint64 // applied index, committed
	durable    atomic.Uint64 // applied index, flushed
	generation atomic.Uint64 // committed batches and installs; detects a batch that works on stale reads
	replaced   atomic.Uint64 // installs and removals begun; detects a Snapshot from before one
	reads      atomic.Uint64 // see Metrics.RecordsRead
	size       atomic.Uint64 // see FlushedBytes
	sizedAt    atomic.Uint64 // the value of durable when size was measured
	batches    sync.Pool
	unsampled  [256]uint8 // per kind of key, deletions until noteDelete samples one; used only by the open batch
}

// State returns the state of a group. Every call for a group returns the same State. A group that has applied nothing
// has an empty state at applied index 0.
func (s *Store) State(group uint32) *State {
	s.groupsMu.Lock()
	defer s.groupsMu.Unlock()
	st := s.states[group]
	if st == nil {
		st = &State{store: s, group: group, keys: stateKeys(group)}
		st.cache = writecache.New(engineOf(s).state, st.keys, &cacheStore{store: s, group: group})
		s.states[group] = st
		s.groups.Store(int64(len(s.states)))
	}
	return st
}

// Applied gives the index of the last entry whose effects are committed. It may be ahead of DurableApplied.
func (s *State) Applied() (uint64, error) {
	if s.store.users.closed() {
		return 0, ErrClosed
	}
	return s.visible.Load(), nil
}

// DurableApplied returns the index of the last entry whose effects survive a crash. The index follows flushes with a
// short delay and never falls. Store.Flush brings it up to date.
func (s *State) DurableApplied() uint64 { return s.durable.Load() }

// Get reads one key.
func (s *State) Get(key []byte) (value []byte, ok bool, err error) {
	if s.store.users.closed() {
		return nil, false, ErrClosed
	}
	if value, ok, known := cacheOf(s).Get(key); known {
		s.reads.Add(1)
		return value, ok, nil
	}
	return getFrom(s, engineOf(s.store).state, key)
}

// Scan calls fn for each key in [lower, upper), in order or in reverse, until fn returns false or an error, which Scan
// returns. An empty bound is open. It sees the state as of its start.
func (s *State) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (more bool, err error)) error {
	if !s.store.users.enter() {
		return ErrClosed
	}
	defer s.store.users.leave()
	if err := cacheOf(s).WriteOutRange(lower, upper); err != nil {
		return err
	}
	return scanFrom(s, engineOf(s.store).state, lower, upper, reverse, fn)
}

func getFrom(s *State, r pebble.Reader, key []byte) ([]byte, bool, error) {
	if !s.store.users.enter() {
		return nil, false, ErrClosed
	}
	defer s.store.users.leave()
	if err := s.checkKey(key); err != nil {
		return nil, false, err
	}
	s.reads.Add(1)
	var space [128]byte
	value, found, err := getCopy(r, s.keys.Key(space[:], key))
	if err != nil {
		return nil, false, s.readFailed(err)
	}
	return value, found, nil
}

func scanFrom(
	s *State, r pebble.Reader, lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error),
) (err error) {
	if !s.store.users.enter() {
		return ErrClosed
	}
	defer s.store.users.leave()
	if emptyRange(lower, upper) {
		return nil
	}
	from, to := s.keys.Bounds(lower, upper, nil, nil)
	bounds := &pebble.IterOptions{LowerBound: from, UpperBound: to}
	it, err := r.NewIter(bounds)
	if err != nil {
		return s.scanFailed(err)
	}
	// Deferred because the node survives a panic of fn, and an open iterator would keep Pebble from deleting files.
	defer func() {
		if failed := errors.Join(it.Error(), it.Close()); failed != nil {
			err = s.scanFailed(failed)
		}
	}()
	var own arena.Arena // never reused, because fn may keep the slices that it receives
	start, step := it.First, (*pebble.Iterator).Next
	if reverse {
		start, step = it.Last, (*pebble.Iterator).Prev
	}
	snapshot, renewable := r.(guardedReader)
	var read int
	var stop error
	for ok := start(); ok; ok = step(it) {
		if s.store.users.closed() { // stop early, so that Store.Close need not wait for a long scan
			stop = ErrClosed
			break
		}
		s.reads.Add(1)
		value, err := it.ValueAndErr()
		if err != nil {
			return s.scanFailed(err)
		}
		var more bool
		more, stop = fn(own.Copy(it.Key()[prefixBytes:]), own.Copy(value))
		if !more || stop != nil {
			break
		}
		read += len(it.Key()) + len(value)
		if renewable && read >= renewAfterBytes {
			read = 0
			if it, err = snapshot.renew(it, bounds); err != nil {
				return s.scanFailed(err)
			}
		}
	}
	return stop
}

func (s *State) readFailed(err error) error {
	return fmt.Errorf("read state of group %d: %w", s.group, bug.StorageError{Err: s.store.checkRead(stateName, err)})
}

func (s *State) scanFailed(err error) error {
	return fmt.Errorf("scan state of group %d: %w", s.group, bug.StorageError{Err: s.store.checkRead(stateName, err)})
}

// emptyRange reports whether the bounds enclose no key. Such bounds must not be passed to Pebble: a reused iterator
// that was once given a lower bound above its upper bound misbehaves later.
func emptyRange(lower, upper []byte) bool { return len(upper) > 0 && bytes.Compare(lower, upper) >= 0 }

func (s *State) checkKey(key []byte) error {
	if len(key) == 0 || len(key) > MaxKeyBytes {
		return fmt.Errorf("%w: state of group %d: key has %d bytes, want 1 to MaxKeyBytes %d", ErrTooLarge, s.group,
			len(key), MaxKeyBytes)
	}
	return nil
}

// Snapshot is the committed state of one group at one moment. Close it: it holds disk space.
//
// When an install replaces the state, Pebble removes the old tables even from its own snapshots. From then on every
// read returns ErrStateReplaced, but a Scan that has already begun runs to its end.
type Snapshot struct {
	state    *State
	snap     opaque // see snapshotOf
	replaced uint64
	err      error  // set if the write cache could not be written out, so that recent commits are missing
	watch    opaque // set by Verify; see watchOf

	// Pebble panics if a closed snapshot is asked for an iterator, so mu orders Close and the renewals of a Scan.
	mu     sync.RWMutex
	closed bool
}

// NewSnapshot returns a snapshot of the committed state. Once the store is closed, the snapshot's reads return
// ErrClosed.
func (s *State) NewSnapshot() *Snapshot {
	if !s.store.users.enter() {
		return &Snapshot{state: s}
	}
	defer s.store.users.leave()
	// Load the counter before taking the snapshot, so that the first read detects an install in between.
	replaced := s.replaced.Load()
	err := cacheOf(s).WriteOut()
	snap := engineOf(s.store).state.NewSnapshot()
	s.store.users.track(snap)
	return &Snapshot{state: s, snap: snap, replaced: replaced, err: err}
}

// intact returns an error if the state has been replaced since the snapshot was taken, or the snapshot is incomplete.
// Call intact after the read has begun: an install raises State.replaced before it replaces the tables, so no read of
// replaced tables goes unnoticed.
func (s *Snapshot) intact() error {
	if s.state.replaced.Load() != s.replaced {
		return fmt.Errorf("%w: group %d", ErrStateReplaced, s.state.group)
	}
	return s.err
}

// Get reads one key, as State.Get. Error: ErrStateReplaced.
func (s *Snapshot) Get(key []byte) (value []byte, ok bool, err error) {
	if s.watch != nil {
		return watchOf(s).cursors.get(key)
	}
	value, ok, err = getFrom(s.state, snapshotOf(s), key)
	if err = cmp.Or(err, s.intact()); err != nil {
		return nil, false, err
	}
	return value, ok, nil
}

// Scan walks a range, as State.Scan. Error: ErrStateReplaced, before the first call of fn.
func (s *Snapshot) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (more bool, err error)) error {
	if s.watch != nil {
		return watchOf(s).scan(lower, upper, reverse, fn)
	}
	return scanFrom(s.state, guardedReader{Reader: snapshotOf(s), of: s}, lower, upper, reverse, fn)
}

// Applied gives the applied index of exactly this state. Error: ErrStateReplaced.
func (s *Snapshot) Applied() (uint64, error) {
	if !s.state.store.users.enter() {
		return 0, ErrClosed
	}
	defer s.state.store.users.leave()
	applied, err := readApplied(snapshotOf(s), s.state.group)
	if err = cmp.Or(err, s.intact()); err != nil {
		return 0, err
	}
	return applied, nil
}

// Close releases the snapshot. A Scan that has already called its function runs to its end.
func (s *Snapshot) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.state.store.users.closeHandle(snapshotOf(s))
}

// guardedReader is a pebble.Reader that calls Snapshot.intact after creating each iterator. One check is enough,
// because an iterator pins the tables that it began with.
type guardedReader struct {
	pebble.Reader
	of *Snapshot
}

// NewIter is part of pebble.Reader.
func (g guardedReader) NewIter(o *pebble.IterOptions) (*pebble.Iterator, error) {
	it, err := g.Reader.NewIter(o)
	if err != nil {
		return nil, err
	}
	if err := g.of.intact(); err != nil {
		return nil, errors.Join(err, it.Close())
	}
	return it, nil
}

// renewAfterBytes is how much a scan of a Snapshot reads through one iterator. An iterator pins the files of all
// groups, so during a long scan, such as a digest's, compactions would add files and free none until the disk is full.
const renewAfterBytes = 256 << 10

// renew replaces an iterator by one at the same key of the current files. The iterator that it returns must be closed,
// even after an error.
func (g guardedReader) renew(old *pebble.Iterator, o *pebble.IterOptions) (*pebble.Iterator, error) {
	g.of.mu.RLock()
	defer g.of.mu.RUnlock()
	if g.of.closed {
		return old, nil
	}
	it, err := g.NewIter(o)
	if errors.Is(err, ErrStateReplaced) {
		return old, nil // only the old files still hold the snapshot
	}
	if err != nil {
		return old, err
	}
	if !it.SeekGE(old.Key()) {
		return old, it.Close() // the key exists, so the seek has failed, and Close returns the reason
	}
	return it, old.Close()
}
