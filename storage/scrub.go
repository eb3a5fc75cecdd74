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

// Pebble never overwrites data: a deleted value stays in its table or blob file until a compaction happens to rewrite
// the file, and a reused write-ahead log keeps its old tail. A scrub forces those rewrites for all data that was
// deleted before the scrub began. Each stage ends only when Pebble's own list of files shows that the work is done, not
// when the work has been requested. A scrub rewrites one file at a time, and so needs little free space.

const (
	// scrubPoll is the interval at which a scrub polls Pebble's background work.
	scrubPoll = 250 * time.Millisecond
	// snapshotPatience is how long a scrub in a hurry lets the open snapshots finish their reads.
	snapshotPatience = 30 * time.Second
	// blobRewriteTimeout is how long a scrub waits for Pebble to rewrite the next blob file, once the file is old
	// enough.
	blobRewriteTimeout = 30 * time.Second
)

// Urgency tells a running scrub how much it must yield to other work.
type Urgency struct {
	// Hurry ends the pauses that leave most of the disk's time to others, which make a scrub several times as long. It
	// also ends the wait for long reads that can be repeated; see Snapshot.DelaysScrub.
	Hurry func() bool
	// OutOfTime interrupts the exports that pin old files.
	OutOfTime func() bool
}

// scrubber scrubs one Pebble instance.
type scrubber struct {
	Urgency
	store   *Store
	name    string
	db      *pebble.DB
	spans   []tombstones.Span
	garbage *garbage
	blobAge time.Duration // Pebble rewrites no blob file that is younger
}

// ScrubState removes from the files of the state all that the given groups have deleted or replaced before the call.
// It rewrites the tables of those groups that have changed. Nothing says whose the unused values in a blob file were,
// so it also rewrites every such file. One scrub may run at a time.
//
// The names of keys may remain in a MANIFEST, which lists the first and last key of each table. Errors: ErrDiskFull,
// ErrFailed, ErrClosed, the context's.
func (s *Store) ScrubState(ctx context.Context, groups []uint32, u Urgency) error {
	c := &scrubber{
		Urgency: u, store: s, name: stateName, db: engineOf(s).state, garbage: &s.reclaim.state, blobAge: stateBlobAge,
	}
	for _, group := range groups {
		c.spans = append(c.spans, tombstones.Span{From: groupKey(kindGroup, group), To: groupEnd(kindGroup, group)})
	}
	return c.run(ctx, c.tables, c.blobs, c.leftovers)
}

// ScrubLog is like ScrubState, for all entries that were truncated from any log.
func (s *Store) ScrubLog(ctx context.Context, u Urgency) error {
	c := &scrubber{
		Urgency: u, store: s, name: logName, db: engineOf(s).log, garbage: &s.reclaim.log, blobAge: logBlobAge,
		spans: []tombstones.Span{{To: []byte{0xff}}},
	}
	return c.run(ctx, c.tables, c.blobs, c.writeAheadLogs, c.leftovers)
}

func (c *scrubber) run(ctx context.Context, stages ...func(context.Context) error) error {
	if err := c.store.enter(); err != nil {
		return err
	}
	defer c.store.users.leave()
	c.garbage.scrubbing.Store(true)
	defer c.garbage.scrubbing.Store(false)
	for _, stage := range stages {
		if err := stage(ctx); err != nil {
			return fmt.Errorf("scrub %s: %w", c.name, c.store.annotate(err))
		}
	}
	return nil
}

// DelaysScrub reports whether a scrub in a hurry is waiting for open snapshots. A long read should then give up.
func (s *Snapshot) DelaysScrub() bool { return s.state.store.reclaim.state.awaitsSnapshots.Load() }

// pause waits, unless the context or the store ends.
func (c *scrubber) pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-c.store.users.closing:
	case <-ctx.Done():
		return ctx.Err()
	}
	return c.store.usable()
}

// until calls done every scrubPoll, until done returns true or an error.
func (c *scrubber) until(ctx context.Context, done func() (bool, error)) error {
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
func (c *scrubber) touch(from, to []byte) error { return c.db.RangeKeyDelete(from, to, pebble.NoSync) }

// flush starts a new memtable and write-ahead log, and writes the old memtable out.
func (c *scrubber) flush(ctx context.Context) error {
	if err := c.touch(storeIDKey, append(bytes.Clone(storeIDKey), 0)); err != nil {
		return err
	}
	if c.db == engineOf(c.store).state {
		return c.store.Flush(ctx)
	}
	return flushInstance(ctx, c.store, c.db)
}

// files returns the names and numbers of the instance's files that have one of the suffixes.
func (c *scrubber) files(suffixes ...string) (map[string]uint64, error) {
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

// tables removes deleted keys from the live tables. It first compacts every tombstone down to the last level. It then
// rewrites the last-level tables that can still hold old keys: those that were moved there without a merge, and those
// that are only a part of a larger file.
func (c *scrubber) tables(ctx context.Context) error {
	if err := c.flush(ctx); err != nil {
		return err
	}
	levels, err := c.db.SSTables()
	if err != nil {
		return err
	}
	if c.name == stateName {
		cuts := &engineOf(c.store).cuts
		cuts.Begin(levels)
		defer cuts.End()
	}
	newest := tombstones.Newest(levels)
	if err := c.awaitSnapshots(ctx, newest); err != nil {
		return err
	}
	for _, span := range c.spans {
		if err := c.tablesIn(ctx, span, newest); err != nil {
			return err
		}
	}
	return nil
}

// awaitSnapshots waits until no snapshot is as old as a sequence number, because a compaction keeps every key that a
// snapshot can see.
func (c *scrubber) awaitSnapshots(ctx context.Context, newest pebble.SeqNum) error {
	defer c.garbage.awaitsSnapshots.Store(false)
	began := time.Now()
	return c.until(ctx, func() (bool, error) {
		c.garbage.awaitsSnapshots.Store(c.Hurry() && time.Since(began) > snapshotPatience)
		open := c.db.Metrics().Snapshots
		return open.Count == 0 || open.EarliestSeqNum > newest, c.store.dropViews()
	})
}

func (c *scrubber) tablesIn(ctx context.Context, span tombstones.Span, newest pebble.SeqNum) error {
	err := c.compactEach(ctx, func(levels [][]pebble.SSTableInfo) (tombstones.Step, bool) {
		return span.AboveLast(levels, newest)
	})
	if err != nil {
		return err
	}
	// Two rounds are needed. A compaction that began under an old snapshot may replace a table of the first round with
	// one that still has the old keys. That compaction has ended by the end of the first round, so the second round
	// finds its result.
	for range 2 {
		levels, err := c.db.SSTables(pebble.WithProperties())
		if err != nil {
			return err
		}
		if err := c.compactEach(ctx, span.Unmerged(levels)); err != nil {
			return err
		}
	}
	return nil
}

// compactEach runs the compactions that next chooses, until there is none.
func (c *scrubber) compactEach(ctx context.Context, next tombstones.Chooser) error {
	for {
		levels, err := c.db.SSTables()
		if err != nil {
			return err
		}
		step, ok := next(levels)
		if !ok {
			return nil
		}
		began := time.Now()
		if err := c.compact(ctx, step); err != nil {
			return err
		}
		if err := c.throttle(ctx, began); err != nil {
			return err
		}
	}
}

// checkRoom refuses work that would leave no room for a flush, which would fail the store.
func (c *scrubber) checkRoom(bytes uint64) error {
	return c.store.checkRoomAbove(c.store.opts.MemTableBytes/4, bytes)
}

func (c *scrubber) compact(ctx context.Context, step tombstones.Step) error {
	if err := c.checkRoom(step.Bytes); err != nil {
		return err
	}
	if step.Touch {
		if err := c.touch(step.From, step.To); err != nil {
			return err
		}
	}
	if err := c.db.Compact(ctx, step.From, step.To, false); err != nil {
		return err
	}
	// Release the replaced files that iterators still pin, because the next step measures the free space.
	return c.store.dropViews()
}

// throttle pauses after a compaction to leave disk time to other work, unless the scrub is in a hurry.
func (c *scrubber) throttle(ctx context.Context, stepBegan time.Time) error {
	if c.Hurry() {
		return c.pause(ctx, 0)
	}
	return c.pause(ctx, pauseFactor*time.Since(stepBegan))
}

// blobs removes from the blob files all values that no table refers to any more.
func (c *scrubber) blobs(ctx context.Context) error {
	version, err := tombstones.Current(c.db)
	if err != nil {
		return err
	}
	dirty := tombstones.FindDirtyBlobs(version)
	if err := c.awaitRewrites(ctx, dirty); err != nil {
		return err
	}
	return c.copyValues(ctx, dirty)
}

// awaitRewrites asks Pebble to rewrite the dirty blob files, which is the cheapest way to clean them, and waits for as
// long as Pebble makes progress. Pebble may make none. It judges a file's age by the wall clock, so a file that was
// written while the clock was ahead stays too young. It also prefers every other compaction, and files with more
// garbage. copyValues handles the files that remain.
func (c *scrubber) awaitRewrites(ctx context.Context, dirty tombstones.DirtyBlobs) error {
	defer c.garbage.none.Store(false)
	progressed := time.Now()
	return c.until(ctx, func() (bool, error) {
		version, err := tombstones.Current(c.db)
		if err != nil {
			return false, err
		}
		before := len(dirty)
		dirty.Update(version)
		if len(dirty) < before {
			progressed = time.Now()
		}
		if len(dirty) == 0 || time.Since(progressed) > c.blobAge+blobRewriteTimeout {
			return true, nil
		}
		if err := c.checkRoom(dirty.Largest(version)); err != nil {
			return false, err
		}
		c.garbage.none.Store(true)
		return false, c.db.NewSnapshot().Close() // closing a snapshot makes Pebble look for work
	})
}

// copyValues compacts the tables that refer to dirty files, and has their values copied to new files. A dirty file is
// deleted with the last reference to it, whatever its age.
func (c *scrubber) copyValues(ctx context.Context, dirty tombstones.DirtyBlobs) error {
	for {
		version, err := tombstones.Current(c.db)
		if err != nil {
			return err
		}
		dirty.Update(version)
		step, ok := dirty.Next(version)
		if !ok {
			return nil
		}
		// The write that forces this compaction (see touch) passes through the base level, so that level's values are
		// copied too and need space as well.
		step.Bytes += c.store.baseLevelBytes()
		began := time.Now()
		c.garbage.copying.Store(true)
		err = c.compact(ctx, step)
		c.garbage.copying.Store(false)
		if err != nil {
			return err
		}
		if err := c.throttle(ctx, began); err != nil {
			return err
		}
	}
}

// writeAheadLogs replaces each of the log instance's write-ahead logs with a new file. Pebble keeps a few old logs for
// reuse and takes the oldest whenever it needs one, so this stage flushes until every old file is gone.
func (c *scrubber) writeAheadLogs(ctx context.Context) error {
	fs := c.store.engines[0] // the log instance's file system, since that instance is opened first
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

// keep removes from old the files that no longer exist, and reports whether any files remain.
func (c *scrubber) keep(old map[string]uint64, suffixes ...string) (bool, error) {
	now, err := c.files(suffixes...)
	maps.DeleteFunc(old, func(name string, _ uint64) bool { return now[name] == 0 })
	return len(old) > 0, err
}

// leftovers waits until the replaced files are deleted, which open readers delay.
func (c *scrubber) leftovers(ctx context.Context) error {
	old, err := c.files(".sst", ".blob")
	if err != nil {
		return err
	}
	exports := c.store.spool.pinningExports()
	err = c.until(ctx, func() (bool, error) {
		if c.name == stateName && c.OutOfTime() {
			c.store.interruptForErasure(exports)
		}
		version, err := tombstones.Current(c.db)
		if err != nil {
			return false, err
		}
		maps.DeleteFunc(old, func(_ string, number uint64) bool { return version.Files[number] })
		left, err := c.keep(old, ".sst", ".blob")
		return !left, errors.Join(err, c.store.dropViews())
	})
	if err != nil {
		return err
	}
	// Pebble does not sync its deletions, so a loss of power could bring the files back.
	fs := c.store.opts.fs()
	return syncDir(fs, fs.PathJoin(c.store.opts.Dir, c.name))
}

// arrivalsNote names the note that counts received states and calls of GiveUp. See Arrivals.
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

// Arrivals returns a number that changes when the store receives a state from another store, or gains or loses a group.
// Data that arrives may include data that its sender has not scrubbed yet, so a change means that an earlier scrub may
// be incomplete.
func (s *Store) Arrivals() (uint64, error) {
	groups, err := s.Groups()
	if err != nil {
		return 0, err
	}
	received, _, err := s.Note(arrivalsNote)
	return received<<32 | uint64(crc32.Checksum(fmt.Append(nil, groups), castagnoli)), err
}
