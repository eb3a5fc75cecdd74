package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
)

// lowDiskRecentBytes bounds a group's recent tables while the disk is low. The free space does not show yet what they
// hold, and all groups together could otherwise hold a large part of the reserve.
const lowDiskRecentBytes = 64 << 10

// allRecentBytes bounds the recent writes that all groups together keep in memory.
const allRecentBytes = 24 << 20

// KeepRecent lets the group's commits share writes, and keeps their keys in memory. Keys of the given kinds, by their
// first byte, stay longer, and are also kept once a batch has read them.
// Call it before the first batch. It changes speed and nothing else.
func (s *State) KeepRecent(kinds ...byte) { s.cache.KeepRecent(kinds...) }

// ExpectAbsent says which keys, by their first byte, are mostly read before they are first written. Call it before the
// first batch. It changes the speed of a batch's reads and nothing else.
func (s *State) ExpectAbsent(kinds ...byte) error {
	if !s.store.users.enter() {
		return ErrClosed
	}
	defer s.store.users.leave()
	if err := s.cache.ExpectAbsent(s.visible.Load(), kinds...); err != nil {
		return s.scanFailed(err)
	}
	return nil
}

// cacheShare bounds each of a group's three caches: the ring and the two recent tables of the write cache.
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
		errs = append(errs, st.cache.DropViews())
	}
	return errors.Join(errs...)
}

// replacedFiles is called by Pebble, with its lock held, after a compaction or the rewrite of a blob file.
func (s *Store) replacedFiles(instance string) {
	if instance == stateName {
		signal(s.reclaim.replaced)
	}
}

// runViewDrops lets replaced files go until ctx ends. Between two flushes, Pebble may rewrite most of the state. The
// other loops cannot do this, because they wait for flushes, which may need that very space.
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
