package storage

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/sealane/sealane/storage/internal/tombstones"
)

// Pebble frees a deleted value only when a compaction brings its tombstone down to it, and only writes cause
// compactions. A store that is quiet, or that refuses writes because its disk is full, would keep the space for ever.
// So the store estimates how much was deleted, and once that is worth the work it runs a reclaim pass, which compacts
// the tombstones down. A pass moves one table at a time, which needs little free space, because tables hold only
// references to large values.
const (
	// reclaimEvery is the interval between checks whether a pass is due. reclaimUrgentlyEvery replaces it while disk
	// space is low.
	reclaimEvery         = 15 * time.Second
	reclaimUrgentlyEvery = time.Second
	// A pass is due once the garbage reaches both leastGarbage bytes and 1/garbageShare of the instance. While disk
	// space is low, leastUrgentGarbage is enough, and a pass runs every reclaimEvery in any case, since the estimate
	// may miss some garbage.
	leastGarbage       = 4 << 20
	garbageShare       = 8
	leastUrgentGarbage = 1 << 20
	// The estimate is a sample, which can miss a run of large values behind a small one. So once deletions have paused,
	// a pass follows whatever the estimate says. Such a pass waits minForcedPause after the last pass, and at least
	// forcedPauseFactor times as long as that pass took.
	minForcedPause    = 2 * time.Minute
	forcedPauseFactor = 100
	// pauseFactor is the length of the pause after a compaction, as a multiple of the compaction's duration. There is
	// no pause while disk space is low.
	pauseFactor = 9
	// An instance that flushes more than busyFlushes memtables between two checks needs no pass, because it compacts
	// often enough by itself.
	busyFlushes = 2

	// One deleted key is measured for about every sampleBytes that are deleted, and at least one in maxSampleStride.
	sampleBytes     = 256 << 10
	maxSampleStride = 256
)

// reclaimer is what the reclaim loop shares with the rest of the store.
type reclaimer struct {
	urgent     atomic.Bool
	wake       chan struct{} // wakes runReclaims when urgent has changed; capacity 1
	replaced   chan struct{} // wakes runViewDrops when Pebble has replaced files of the state; capacity 1
	log, state garbage
}

// garbage tracks the deleted data of one Pebble instance, and holds the inputs of its blob file policy.
type garbage struct {
	bytes           atomic.Uint64 // an estimate of what was deleted from flushed files since the last pass
	hasSpaceForCopy atomic.Bool   // at the last check, the disk had room for compactions that copy their values
	scrubbing       atomic.Bool   // a scrub is running
	awaitsSnapshots atomic.Bool   // see Snapshot.DelaysScrub
	none            atomic.Bool   // a scrub wants blob files to be rewritten for any amount of garbage
	// copying says that a scrub wants compactions to copy the values of their tables to new blob files.
	copying atomic.Bool
	// deleting says that a key was deleted since the last check.
	deleting atomic.Bool

	// Only runReclaims uses the following fields.
	flushed    uint64        // bytes that the instance had flushed at the last check
	passed     time.Time     // when the last pass began; zero before the first
	took       time.Duration // how long the last pass took
	newDeletes bool          // a key was deleted since the last pass began
}

// ReclaimUrgently tells the store whether disk space is low. While it is low, the store frees the space of deleted data
// at once and without pauses. Otherwise the store paces that work, and waits until enough has been deleted.
func (s *Store) ReclaimUrgently(urgent bool) {
	if s.reclaim.urgent.Swap(urgent) != urgent {
		signal(s.reclaim.wake)
	}
}

// noteDelete adds a key that is about to be deleted to the estimate of garbage. Each kind of key, by its first byte, is
// sampled by itself, so that a few large payloads are not lost among many index entries.
func (s *State) noteDelete(key []byte) {
	if g := &s.store.reclaim.state; !g.deleting.Load() {
		g.deleting.Store(true)
	}
	skip := &s.unsampled[key[0]]
	if *skip > 0 {
		*skip--
		return
	}
	size := s.flushedSize(key)
	stride := min(max(sampleBytes/(size+1), 1), maxSampleStride)
	*skip = uint8(stride - 1)
	s.store.reclaim.state.bytes.Add(size * stride)
}

// flushedSize returns the size of a key and its value in the state's files, without reading a large value. It returns 0
// for a key that cannot be read, and for an unflushed key, which is unlikely to reach a file once it is deleted.
func (s *State) flushedSize(key []byte) uint64 {
	if !s.store.users.enter() {
		return 0
	}
	defer s.store.users.leave()
	it, err := engineOf(s.store).state.NewIter(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
	if err != nil {
		return 0
	}
	defer it.Close()
	if !it.SeekPrefixGE(s.keys.Key(nil, key)) {
		return 0
	}
	value := it.LazyValue()
	return uint64(len(key) + value.Len())
}

// rangeBytes estimates what a range of keys takes in an instance's files; 0 if that cannot be read.
func rangeBytes(db *pebble.DB, from, to []byte) uint64 {
	bytes, _ := db.EstimateDiskUsage(from, to)
	return bytes
}

// Bytes estimates the disk space of the entries up to and including an index. It leaves out the newest few megabytes
// of all logs, which are not flushed yet.
func (l *RaftLog) Bytes(through uint64) uint64 {
	first, _ := l.FirstIndex()
	if first == 0 || through < first || !l.store.users.enter() {
		return 0
	}
	defer l.store.users.leave()
	return rangeBytes(engineOf(l.store).log, entryKey(l.group, first), entryEnd(l.group, through))
}

// DiskBytes estimates the disk space of the state from the files' indexes. It leaves out what is not flushed yet.
func (s *State) DiskBytes() uint64 {
	if !s.store.users.enter() {
		return 0
	}
	defer s.store.users.leave()
	return s.store.stateBytes(s.group)
}

// FlushedBytes is DiskBytes as of the group's last flush, and cheap to call often.
func (s *State) FlushedBytes() uint64 {
	if durable := s.durable.Load(); s.sizedAt.Swap(durable) != durable {
		s.size.Store(s.DiskBytes())
	}
	return s.size.Load()
}

// stateBytes is State.DiskBytes for a caller that already keeps the store open.
func (s *Store) stateBytes(group uint32) uint64 {
	return rangeBytes(engineOf(s).state, groupKey(kindGroup, group), groupEnd(kindGroup, group))
}

// runReclaims frees the disk space of deleted data until ctx ends.
func (s *Store) runReclaims(ctx context.Context) {
	for {
		pause := reclaimEvery
		if s.reclaim.urgent.Load() {
			pause = reclaimUrgentlyEvery
		}
		if !s.pauseReclaim(ctx, pause) {
			return
		}
		logErr := reclaimFrom(ctx, s, engineOf(s).log, &s.reclaim.log)
		stateErr := reclaimFrom(ctx, s, engineOf(s).state, &s.reclaim.state)
		err := errors.Join(logErr, stateErr)
		if err != nil && ctx.Err() == nil && s.Failed() == nil {
			s.opts.Logger.Error("the space of deleted data could not be reclaimed", "error", err)
		}
	}
}

// pauseReclaim waits for d, or until ReclaimUrgently changes the urgency. It returns false if ctx has ended or the
// store has failed.
func (s *Store) pauseReclaim(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-s.reclaim.wake:
	case <-ctx.Done():
	case <-s.health.failedCh:
	}
	return ctx.Err() == nil && s.Failed() == nil
}

// reclaimFrom makes a pass over one instance if it is due.
func reclaimFrom(ctx context.Context, s *Store, db *pebble.DB, g *garbage) error {
	// Pebble may rewrite a partly unused blob file once the file is old enough, but it looks for such work only after
	// an event. Closing a snapshot is the cheapest such event.
	if err := db.NewSnapshot().Close(); err != nil {
		return err
	}
	if !passIsDue(s, db, g) {
		return nil
	}
	g.bytes.Store(0)
	g.newDeletes = false
	g.passed = time.Now()
	defer func() { g.took = time.Since(g.passed) }()
	var err error
	if db == engineOf(s).state {
		err = s.Flush(ctx)
	} else {
		err = flushInstance(ctx, s, db)
	}
	if err != nil {
		return err
	}
	return pushTombstones(ctx, s, db)
}

func passIsDue(s *Store, db *pebble.DB, g *garbage) bool {
	deleted := g.bytes.Load()
	deleting := g.deleting.Swap(false)
	g.newDeletes = g.newDeletes || deleting
	if s.reclaim.urgent.Load() {
		g.hasSpaceForCopy.Store(false)
		return deleted >= leastUrgentGarbage || time.Since(g.passed) >= reclaimEvery
	}
	m := db.Metrics()
	flushed := instanceMetrics(m).FlushedBytes
	busy := flushed-g.flushed > busyFlushes*s.opts.MemTableBytes
	g.flushed = flushed
	size := m.Table.Local.LiveSize + m.BlobFiles.LiveSize
	g.hasSpaceForCopy.Store(hasSpaceForCopy(s, db, size))
	if g.passed.IsZero() {
		deleted = size // the first pass assumes the worst, since earlier processes' deletions are unknown
	}
	if g.newDeletes && !deleting && time.Since(g.passed) >= max(minForcedPause, forcedPauseFactor*g.took) {
		// Deletions have paused. The estimate of garbage comes from a sample and may have missed any amount, so assume
		// the worst.
		deleted = size
	}
	return !busy && deleted >= max(leastGarbage, size/garbageShare)
}

// hasSpaceForCopy reports whether the compactions of an instance of some size may copy the values of their tables.
func hasSpaceForCopy(s *Store, db *pebble.DB, size uint64) bool {
	free, err := s.FreeBytes()
	spare := (free - min(free, s.spoolReserve())) / 2 // the old blob files stay until they are rewritten
	if err != nil || size < spare {
		return err == nil
	}
	version, err := tombstones.Current(db)
	return err == nil && stateCompactions*version.LargestCompaction() < spare
}

// pushTombstones compacts the tables that hold tombstones, from the top level down.
func pushTombstones(ctx context.Context, s *Store, db *pebble.DB) error {
	var pass tombstones.Pass
	for {
		levels, err := db.SSTables()
		if err != nil {
			return err
		}
		free, err := s.FreeBytes()
		if err != nil {
			return err
		}
		room := free - min(free, s.opts.MemTableBytes) // a compaction must leave room for flushing a memtable
		from, to, ok := pass.Next(levels, room, s.reclaim.urgent.Load())
		if !ok {
			return nil
		}
		began := time.Now()
		if err := db.Compact(ctx, from, to, false); err != nil {
			return s.annotate(err)
		}
		// Release the replaced files that iterators still pin, because the next step measures the free space.
		if err := s.dropViews(); err != nil {
			return err
		}
		pause := pauseFactor * time.Since(began)
		if s.reclaim.urgent.Load() {
			pause = 0
		}
		if !s.pauseReclaim(ctx, pause) {
			return nil
		}
	}
}

// blobPolicy returns Pebble's rules for the blob files of one instance. While the disk is low, files are rewritten for
// less garbage.
//
// A compaction that gathers scattered values into new blob files rewrites all values of its tables. Without such
// compactions, every flush would leave a blob file until its last value is deleted. But one small table of tombstones
// can overlap a whole level, so the policy allows them only while the disk has room for the largest.
//
// A scrub overrides both rules, and checks the free space itself. It gathers nothing, which would only add to its work.
// While garbage.none is set, blob files are rewritten for any amount of garbage. While garbage.copying is set,
// compactions copy the values of their tables to new blob files.
func blobPolicy(s *Store, g *garbage, age time.Duration, unused float64) func() pebble.ValueSeparationPolicy {
	return func() pebble.ValueSeparationPolicy {
		p := pebble.ValueSeparationPolicy{
			Enabled:               true,
			MinimumSize:           separateFrom,
			MaxBlobReferenceDepth: math.MaxInt32,
			RewriteMinimumAge:     age,
			TargetGarbageRatio:    unused,
		}
		if s.reclaim.urgent.Load() {
			p.TargetGarbageRatio = urgentBlobGarbage
		} else if g.hasSpaceForCopy.Load() && !g.scrubbing.Load() {
			p.MaxBlobReferenceDepth = blobDepth
		}
		if g.none.Load() {
			p.TargetGarbageRatio = 0
		}
		if g.copying.Load() {
			p.MaxBlobReferenceDepth = 0
		}
		return p
	}
}
