package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
)

// lowDiskRecentBytes bounds the recent writes that one group keeps in memory while disk space is low. Those writes do
// not show in the free space yet, and the writes of all groups together could otherwise use up a large part of the disk
// space that the node keeps in reserve.
const lowDiskRecentBytes = 64 << 10

// allRecentBytes bounds the recent writes that all groups together keep in memory. Their tables, indexes and Pebble
// batches take several times that, and a higher bound makes a saturated node no faster.
const allRecentBytes = 8 << 20

// KeepRecent turns on the group's write cache: several commits then share one write to Pebble, and recently written
// keys stay in memory. Keys whose first byte is among kinds stay longer, and are also cached when a batch reads them.
// Call KeepRecent before the first batch. It affects only speed.
func (s *State) KeepRecent(kinds ...byte) { cacheOf(s).KeepRecent(kinds...) }

// KeepLasting is KeepRecent for kinds with few keys that are read again and again. They get a table of their own, which
// takes its memory from Options.GroupCacheBytes. For a kind that is passed to both, the later call counts.
func (s *State) KeepLasting(kinds ...byte) { cacheOf(s).KeepLasting(kinds...) }

// ExpectAbsent declares that keys whose first byte is among kinds are mostly read before they are first written, so
// that batches can answer such reads without asking Pebble. Call it before the first batch. It affects only speed.
func (s *State) ExpectAbsent(kinds ...byte) error {
	if !s.store.users.enter() {
		return ErrClosed
	}
	defer s.store.users.leave()
	if err := cacheOf(s).ExpectAbsent(s.visible.Load(), kinds...); err != nil {
		return s.scanFailed(err)
	}
	return nil
}

// cacheShare returns the byte limit for each of a group's three caches: the ring of log entries, the young table of the
// write cache, and its old and lasting tables together.
func (s *Store) cacheShare() int {
	if s.opts.GroupCacheBytes == 0 {
		return math.MaxInt
	}
	return s.opts.GroupCacheBytes / 3 / int(s.groups.Load())
}

// dropViews releases the memory and files that the write caches of all groups pin.
func (s *Store) dropViews() error {
	s.groupsMu.Lock()
	defer s.groupsMu.Unlock()
	var errs []error
	for _, st := range s.states {
		errs = append(errs, cacheOf(st).DropViews())
	}
	return errors.Join(errs...)
}

// replacedFiles is called by Pebble, with its lock held, after a compaction or the rewrite of a blob file.
func (s *Store) replacedFiles(instance string) {
	if instance == stateName {
		signal(s.reclaim.replaced)
	}
}

// runViewDrops closes the write caches' iterators whenever Pebble has replaced files, so that the old files can be
// deleted. It runs until ctx ends. Doing this only after flushes is not enough, because Pebble may rewrite most of the
// state between two flushes. The other loops cannot take on the job, because they wait for flushes, which may need the
// very space that the old files occupy.
func (s *Store) runViewDrops(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.health.failedCh:
			return
		case <-s.reclaim.replaced:
			if err := s.dropViews(); err != nil {
				s.opts.Logger.Error("replaced files could not be released", "error", err)
			}
		}
	}
}

// cacheStore implements writecache.Store for one group. It keeps these methods out of the exported API.
type cacheStore struct {
	store *Store
	group uint32
}

func (c *cacheStore) Enter() error {
	if !c.store.users.enter() {
		return ErrClosed
	}
	return nil
}

func (c *cacheStore) Leave()                    { c.store.users.leave() }
func (c *cacheStore) Track(h io.Closer)         { c.store.users.track(h) }
func (c *cacheStore) Release(h io.Closer) error { return c.store.users.closeHandle(h) }
func (c *cacheStore) Failed() error             { return c.store.Failed() }

func (c *cacheStore) Fail(cause error) error {
	return c.store.fail(fmt.Errorf("commit state of group %d: %w", c.group, cause))
}

func (c *cacheStore) Limit() int {
	limit := min(allRecentBytes/int(c.store.groups.Load()), c.store.cacheShare())
	if c.store.reclaim.urgent.Load() {
		return min(limit, lowDiskRecentBytes)
	}
	return limit
}

func (c *cacheStore) LastingLimit() int { return c.store.cacheShare() / 2 }
