package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/sealane/sealane/storage/internal/enginefs"
	"github.com/sealane/sealane/storage/internal/tombstones"
)

// Pebble never overwrites: a deleted value stays in its table or blob file until a compaction happens to rewrite that,
// and a reused write-ahead log keeps its old tail. A scrub forces all of that for whatever was deleted before it began.
// Each stage ends when the instance's own description of its files says so, not when some work has been asked for. It
// rewrites one file at a time, and so needs little free space.

// scrubPoll is the time between two looks at work that Pebble does by itself.
const scrubPoll = 250 * time.Millisecond

// scrubbing is the scrub of one instance.
type scrubbing struct {
	store   *Store
	name    string
	db      *pebble.DB
	garbage *garbage
	hurry   func() bool
}

// Scrub removes from the store's files all that was deleted, replaced or truncated before the call. It takes about as
// long as rewriting the data, and several times that while hurry returns false: it then leaves most of the disk's time
// to others, and waits for exports that pin old files instead of interrupting them. One scrub may run at a time.
//
// The names of keys may remain in a MANIFEST, which lists the first and last key of each table. Errors: ErrDiskFull,
// ErrFailed, ErrClosed, the context's.
func (s *Store) Scrub(ctx context.Context, hurry func() bool) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.users.leave()
	for _, c := range []*scrubbing{
		{store: s, name: logName, db: s.logDB, garbage: &s.reclaim.log, hurry: hurry},
		{store: s, name: stateName, db: s.state, garbage: &s.reclaim.state, hurry: hurry},
	} {
		for _, stage := range []func(context.Context) error{c.tables, c.blobs, c.writeAheadLogs, c.leftovers} {
			if err := stage(ctx); err != nil {
				return fmt.Errorf("scrub %s: %w", c.name, s.annotate(err))
			}
		}
	}
	return nil
}

// pause waits, unless the context or the store ends.
func (c *scrubbing) pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.store.users.closing:
	case <-ctx.Done():
		return ctx.Err()
	}
	return c.store.usable()
}

// until looks until done says so.
func (c *scrubbing) until(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); err != nil || ok {
			return err
		}
		if err := c.pause(ctx, scrubPoll); err != nil {
			return err
		}
	}
}

// touch writes something into a range of keys without changing it. The store uses no range keys, so deleting them
// deletes nothing, but a compaction must still merge the deletion into the tables below it.
func (c *scrubbing) touch(from, to []byte) error { return c.db.RangeKeyDelete(from, to, pebble.NoSync) }

// flush starts a new memtable and write-ahead log, and writes the old memtable out.
func (c *scrubbing) flush(ctx context.Context) error {
	if err := c.touch(storeIDKey, append(bytes.Clone(storeIDKey), 0)); err != nil {
		return err
	}
	if c.db == c.store.state {
		return c.store.Flush(ctx)
	}
	return c.store.flushInstance(ctx, c.db)
}

// files returns the names and numbers of the instance's files that have one of the suffixes.
func (c *scrubbing) files(suffixes ...string) (map[string]uint64, error) {
	fs := c.store.opts.fs()
	names, err := fs.List(fs.PathJoin(c.store.opts.Dir, c.name))
	files := map[string]uint64{}
	for _, name := range names {
		for _, suffix := range suffixes {
			if strings.HasSuffix(name, suffix) {
				files[name] = enginefs.FileNumber(name, "", suffix)
			}
		}
	}
	return files, err
}

// tables removes what was deleted from the live tables. First every deletion is merged down to the last level. A table
// there still has old keys if it arrived without a merge, or if it is a part of a larger file.
func (c *scrubbing) tables(ctx context.Context) error {
	if err := c.flush(ctx); err != nil {
		return err
	}
	levels, err := c.db.SSTables()
	if err != nil {
		return err
	}
	newest := tombstones.Newest(levels)
	err = c.until(ctx, func() (bool, error) { // a compaction keeps what a snapshot can see
		open := c.db.Metrics().Snapshots
		return open.Count == 0 || open.EarliestSeqNum > newest, c.store.dropViews()
	})
	if err != nil {
		return err
	}
	err = c.compactEach(ctx, func(levels [][]pebble.SSTableInfo) (tombstones.Step, bool) {
		return tombstones.AboveLast(levels, newest)
	})
	if err != nil {
		return err
	}
	if levels, err = c.db.SSTables(pebble.WithProperties()); err != nil {
		return err
	}
	return c.compactEach(ctx, tombstones.Unmerged(levels))
}

// compactEach runs the compactions that next chooses, until there is none.
func (c *scrubbing) compactEach(ctx context.Context, next tombstones.Chooser) error {
	for {
		levels, err := c.db.SSTables()
		if err != nil {
			return err
		}
		step, ok := next(levels)
		if !ok {
			return nil
		}
		if err := c.store.checkRoomAbove(c.store.opts.MemTableBytes/4, step.Bytes); err != nil {
			return err
		}
		began := time.Now()
		if step.Touch {
			if err := c.touch(step.From, step.To); err != nil {
				return err
			}
		}
		if err := c.db.Compact(ctx, step.From, step.To, false); err != nil {
			return err
		}
		if err := c.store.dropViews(); err != nil { // the next step measures the free space
			return err
		}
		rest := restFactor * time.Since(began)
		if c.hurry() {
			rest = 0
		}
		if err := c.pause(ctx, rest); err != nil {
			return err
		}
	}
}

// blobs has Pebble rewrite every blob file that has unused values by now. A rewrite that began earlier may keep a value
// that was still in use then, so only a file with a later number counts.
func (c *scrubbing) blobs(ctx context.Context) error {
	files, err := c.files(".sst", ".blob")
	if err != nil {
		return err
	}
	var newest uint64
	for _, number := range files {
		newest = max(newest, number)
	}
	c.garbage.none.Store(true)
	defer c.garbage.none.Store(false)
	dirty := c.blobsWithGarbage(newest)
	return c.until(ctx, func() (bool, error) {
		left := c.blobsWithGarbage(newest)
		maps.DeleteFunc(dirty, func(id uint64, _ bool) bool { return !left[id] })
		return len(dirty) == 0, c.db.NewSnapshot().Close() // which makes Pebble look for work; see reclaimFrom
	})
}

// blobsWithGarbage returns the IDs of the blob files up to a file number that hold values which no table refers to. A
// rewrite keeps the ID and changes the number.
func (c *scrubbing) blobsWithGarbage(newest uint64) map[uint64]bool {
	version := c.db.DebugCurrentVersion() // nothing else describes single blob files
	used, ids := map[uint64]uint64{}, map[uint64]bool{}
	for _, level := range version.Levels {
		for table := range level.All() {
			for _, ref := range table.BlobReferences {
				used[uint64(ref.FileID)] += ref.ValueSize
			}
		}
	}
	for f := range version.BlobFiles.All() {
		if id := uint64(f.FileID); uint64(f.Physical.FileNum) <= newest && used[id] < f.Physical.ValueSize {
			ids[id] = true
		}
	}
	return ids
}

// writeAheadLogs replaces each of the log instance's write-ahead logs with a new file. Pebble keeps a few for reuse,
// and takes the oldest of them whenever it needs one.
func (c *scrubbing) writeAheadLogs(ctx context.Context) error {
	if c.name != logName {
		return nil
	}
	fs := c.store.engines[0] // the log is opened first
	fs.ReplaceLogs(true)
	defer fs.ReplaceLogs(false)
	old, err := c.files(".log")
	if err != nil {
		return err
	}
	return c.until(ctx, func() (bool, error) {
		if left, err := c.keep(old, ".log"); err != nil || !left {
			return true, err
		}
		return false, c.flush(ctx)
	})
}

// keep reduces old to the files that are still there, and reports whether any is.
func (c *scrubbing) keep(old map[string]uint64, suffixes ...string) (bool, error) {
	now, err := c.files(suffixes...)
	maps.DeleteFunc(old, func(name string, _ uint64) bool { return now[name] == 0 })
	return len(old) > 0, err
}

// leftovers waits until the replaced files are deleted, which open readers delay.
func (c *scrubbing) leftovers(ctx context.Context) error {
	old, err := c.files(".sst", ".blob")
	if err != nil {
		return err
	}
	exports := c.store.spool.pinningExports()
	return c.until(ctx, func() (bool, error) {
		if c.name == stateName && c.hurry() {
			c.store.interruptForErasure(exports)
		}
		live := c.liveFiles()
		maps.DeleteFunc(old, func(_ string, number uint64) bool { return live[number] })
		left, err := c.keep(old, ".sst", ".blob")
		return !left, errors.Join(err, c.store.dropViews())
	})
}

// liveFiles returns the numbers of the tables and blob files that the instance consists of.
func (c *scrubbing) liveFiles() map[uint64]bool {
	version, live := c.db.DebugCurrentVersion(), map[uint64]bool{}
	for _, level := range version.Levels {
		for table := range level.All() {
			live[uint64(table.TableBacking.DiskFileNum)] = true
		}
	}
	for f := range version.BlobFiles.All() {
		live[uint64(f.Physical.FileNum)] = true
	}
	return live
}

// arrivalsNote counts the states that were received.
const arrivalsNote = "received-states"

func (s *Store) noteArrival() error {
	s.spool.counting.Lock()
	defer s.spool.counting.Unlock()
	n, _, err := s.Note(arrivalsNote)
	if err != nil {
		return err
	}
	return s.SetNote(arrivalsNote, n+1)
}

// Arrivals returns a number that changes when the store gets a state from another, or gains or loses a group. What
// arrives may hold data that its sender has not scrubbed yet.
func (s *Store) Arrivals() (uint64, error) {
	groups, err := s.Groups()
	if err != nil {
		return 0, err
	}
	received, _, err := s.Note(arrivalsNote)
	return received<<32 | uint64(crc32.Checksum(fmt.Append(nil, groups), castagnoli)), err
}
