package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/stateversion"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"
)

// RestoreOptions say where a backup goes.
type RestoreOptions struct {
	// DataDir is the new data directory: missing, empty, or left by a restore that was not finished.
	DataDir string
	// NodeID is the ID of the new cluster's first node. Any valid ID is allowed, including one from the old cluster.
	NodeID string
	// CreatedBy names the program.
	CreatedBy string
	// Progress may be nil. It is called by one goroutine at a time.
	Progress Reporter
	// Logger receives the store's log messages.
	Logger *slog.Logger
	// Now is the time of the restore, for a node that runs on a clock of its own. Zero: the machine's time.
	Now time.Time
	// FS holds DataDir. Nil: the machine's file system.
	FS vfs.FS
	// CompareDigests has a replay hash a group's whole state wherever the live cluster has compared its replicas.
	CompareDigests bool
}

// Restored describes the result of a restore.
type Restored struct {
	BackupID    string `json:"backup_id"`
	From        string `json:"from_incarnation"`
	Incarnation string `json:"incarnation"`
	// Began is when the backup began, or the last round that was replayed. Writes that were acknowledged later may be
	// missing.
	Began  time.Time `json:"backup_began"`
	NodeID string    `json:"node_id"`
	// Settled counts the attempts that were in flight at the time of the backup, and are now UNKNOWN.
	Settled uint64 `json:"attempts_unknown"`
	// Duplicates counts the generations that were pending or failed at the time of the backup. The old cluster may
	// have delivered or replayed them since.
	Duplicates uint64 `json:"possible_duplicates"`
	// Mended counts the stream entries that the restore appended, because destinations or exports had handed them over
	// after the stream's shard was copied.
	Mended uint64 `json:"entries_mended"`
	// Missing describes the stream entries that are or may be missing although the ledger shows them as handed over, in
	// one line for each cause.
	Missing string `json:"missing,omitempty"`
	// Replayed is set if rounds of the log archive were applied to the backup.
	Replayed *Replayed `json:"replayed,omitempty"`
	// Later is set if the restore has undone changes, or cannot know whether it has.
	Later *Later `json:"later,omitempty"`
	// SkippedBases has the errors of newer backups that were damaged, one on each line. The restore is still complete,
	// because it replayed the log archive onto an older backup.
	SkippedBases string `json:"skipped_bases,omitempty"`
	// LeftOut has Point.LeftOut, one on each line.
	LeftOut string `json:"left_out,omitempty"`
}

// Restore turns the point into the data directory of a new cluster's first node: it loads and verifies the whole
// backup, and replays the log archive up to the point. The new cluster has its own incarnation and is paused. The data
// directory cannot be opened before all of it is durable, and after an interruption another Restore starts from the
// beginning.
//
// If the backup turns out to be damaged, Restore begins again with an older one from which the archive reaches the same
// point. A round that is damaged or cannot be applied gives an error that names the last good point. Errors:
// ErrUnfinished, ErrDamaged, ErrVersion, storage.ErrNotEmpty, storage.ErrLocked, storage.ErrDiskFull.
func (p *Point) Restore(ctx context.Context, o RestoreOptions) (*Restored, error) {
	out, err := p.restoreFrom(ctx, p.Backup, o)
	skipped := ""
	for _, bad := range p.badBases {
		skipped += bad.Text + "\n"
	}
	for _, older := range p.olderBases {
		if _, inBase := errors.AsType[baseError](err); !inBase || !errors.Is(err, ErrDamaged) {
			break
		}
		skipped += err.Error() + "\n"
		out, err = p.restoreFrom(ctx, older, o)
	}
	if first, ok := errors.AsType[registeredEarlier](err); ok && first.index < p.operationIndex {
		goal := Goal{BeforeOperation: p.Operation, Cluster: p.cluster}
		search := pointSearch{Goal: goal, progress: o.Progress, registeredAt: first.index}
		earlier, err := findPoint(ctx, p.location, search)
		if err != nil {
			return nil, err
		}
		return earlier.Restore(ctx, o)
	}
	if err != nil {
		return nil, err
	}
	out.SkippedBases = skipped
	out.LeftOut = strings.Join(p.LeftOut, "\n")
	return out, nil
}

// baseError is an error in loading the backup, before any round was read.
type baseError struct{ error }

func (e baseError) Unwrap() error { return e.error }

func (p *Point) restoreFrom(ctx context.Context, dir string, o RestoreOptions) (_ *Restored, err error) {
	f, err := openFolder(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	m, err := readManifest(ctx, f)
	if err != nil {
		return nil, err
	}
	store, err := openStore(storage.Options{
		Dir:       o.DataDir,
		FS:        o.FS,
		Restoring: true,
		CreatedBy: o.CreatedBy,
		Logger:    o.Logger,
	})
	if err != nil {
		return nil, err
	}
	if o.Now.IsZero() {
		o.Now = time.Now()
	}
	r := &restoring{
		RestoreOptions: o,
		point:          p,
		folder:         f,
		began:          m.Began,
		salvaged:       m.Salvaged,
		m:              m,
		store:          store,
		installing:     make(chan struct{}, 1),
		incarnation:    process.RandomID(),
		boot:           process.RandomID(),
		now:            policy.Time(o.Now.UnixNano()),
		self:           replication.ReplicaID(o.NodeID, store.Identity().StoreID),
	}
	for _, s := range m.States {
		r.last = append(r.last, s.Index)
	}
	err = r.run(ctx)
	if err == nil {
		err = store.FinishRestore(ctx)
	}
	if err = errors.Join(err, store.Close()); err != nil {
		return nil, err
	}
	r.out.BackupID = m.ID
	r.out.From = m.Incarnation
	r.out.Incarnation = fmt.Sprintf("%016x", r.incarnation)
	r.out.Began = r.began
	r.out.NodeID = o.NodeID
	return &r.out, nil
}

// openStore opens a store for a restore or a salvage. They read in order and write little, so large caches would only
// fill up with the size of the data.
func openStore(o storage.Options) (*storage.Store, error) {
	o.CacheBytes = 16 << 20
	o.MemTableBytes = 8 << 20
	o.GroupCacheBytes = 8 << 20
	o.OnFatal = func(error) {} // the store's next call returns the error
	return storage.Open(o)
}

// restoring holds the state of one call of Restore.
type restoring struct {
	RestoreOptions
	point       *Point
	folder      folder // of the backup
	m           *Manifest
	store       *storage.Store
	incarnation uint64 // of the new cluster
	boot        uint64 // boot ID for the entries of the restore, in place of a process of the first node
	self        string // replica ID of the first node
	now         policy.Time
	first       uint64         // first log index of the new cluster
	replays     []*groupReplay // by group; empty without a replay
	installing  chan struct{}  // held while a loaded state is installed
	mu          sync.Mutex     // held for Progress, read and out while several groups are worked on
	read        int64          // bytes of all files
	out         Restored
	undone      catalog.Undone

	// These fields describe the restored state: first the backup, and after a replay its last round.
	last     []uint64 // newest indexes of the old cluster, by group
	began    time.Time
	salvaged bool // the shards' states may be from times that are far apart
}

func (r *restoring) run(ctx context.Context) error {
	if err := r.fillAll(ctx); err != nil {
		return baseError{err}
	}
	if err := r.useArchive(ctx); err != nil {
		return err
	}
	r.first = catalog.FirstIndex(r.last)
	repairers, err := r.findMissingEntries(ctx)
	if err != nil {
		return fmt.Errorf("compare the shards: %w", err)
	}
	if err := r.adaptAll(ctx, repairers); err != nil {
		return err
	}
	for group := range uint32(len(r.last)) {
		r.report(Progress{File: fileOf(group), Done: r.m.bytes(), Total: r.m.bytes()})
		if err := r.markFormat(group); err != nil {
			return err
		}
		if err := replication.Found(ctx, r.store, group, r.self); err != nil {
			return err
		}
	}
	if err := r.reportMissing(repairers); err != nil {
		return err
	}
	return r.store.SetNode(r.NodeID, r.incarnation)
}

func (r *restoring) fillAll(ctx context.Context) error {
	// Check all files first, so that a missing or short file is reported before time is spent on the others.
	if err := checkLocalFiles(ctx, r.folder, r.m); err != nil {
		return err
	}
	filling, ctx := errgroup.WithContext(ctx)
	filling.SetLimit(workers())
	// Start with the largest states. If one of them started last, the other cores would be idle until it finished.
	largestFirst := func(a, b State) int { return cmp.Compare(b.Bytes, a.Bytes) }
	for _, s := range slices.SortedStableFunc(slices.Values(r.m.States), largestFirst) {
		filling.Go(func() error {
			err := r.fill(ctx, &s, r.fileProgress())
			if errors.Is(err, storage.ErrStream) {
				// The store's outer error names the Raft group, whose number is not that of the file's shard.
				err = fmt.Errorf("%w: %w", ErrDamaged, cmp.Or(errors.Unwrap(err), err))
			}
			if err != nil {
				return fmt.Errorf("%s: %w", r.folder.Path(s.File), err)
			}
			return nil
		})
	}
	return filling.Wait()
}

// workers returns how many groups a restore works on at once. The limit bounds its memory on a machine with many cores.
func workers() int { return min(runtime.GOMAXPROCS(0), 16) }

// report calls Progress for one of several groups that are worked on at once.
func (r *restoring) report(at Progress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Progress.Report(at)
}

// fileProgress returns the function to which one file reports its own bytes. Progress gets the sum of all files.
func (r *restoring) fileProgress() func(Progress) {
	var reported int64
	total := r.m.bytes()
	return func(at Progress) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.read += at.Done - reported
		reported = at.Done
		r.Progress.Report(Progress{File: at.File, Done: r.read, Total: total})
	}
}

// useArchive replays the log archive up to the point, and finds the changes that came later.
func (r *restoring) useArchive(ctx context.Context) error {
	if len(r.point.stored)+len(r.point.descendants) == 0 {
		return r.findLater(ctx, nil)
	}
	f, err := openFolder(r.point.location)
	if err != nil {
		return err
	}
	defer f.Close()
	rounds := archive.In(f, r.m.Incarnation)
	if r.point.round != nil {
		if err := r.replay(ctx, rounds); err != nil {
			return err
		}
	}
	if err := r.checkLacksOperation(); err != nil {
		return err
	}
	return r.findLater(ctx, f)
}

// markFormat raises the data directory's format version to the group's, so that older releases refuse a directory with
// an upgraded group. If the backup was taken during an upgrade, the raised version also makes the new cluster finish
// the upgrade.
func (r *restoring) markFormat(group uint32) error {
	version, err := stateversion.Read(r.store, group)
	if err != nil {
		return err
	}
	return r.store.MarkFormat(uint32(version))
}

// fill loads one state file into the store, in the same way as a replica is filled, and compares its index and digest
// with the manifest.
func (r *restoring) fill(ctx context.Context, s *State, progress Reporter) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	at := Progress{File: s.File}
	progress(at)
	file, _, err := r.folder.Open(ctx, s.File)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // nothing was written
	in, err := r.store.Receive(ctx, s.Group)
	if err != nil {
		return err
	}
	defer in.Abort()
	digest := storage.NewDigester()
	in.Expect(s.Bytes, digest)
	if _, err := io.Copy(in, &watchedReader{ctx: ctx, in: file, at: at, progress: progress}); err != nil {
		return err
	}
	// Install one state at a time. Each install writes shared records and flushes, so overlapping gains nothing.
	r.installing <- struct{}{}
	defer func() { <-r.installing }()
	if err := in.Complete(replication.FoundingMarker(s.Index, r.self)); err != nil {
		return err
	}
	applied, err := r.store.Install(s.Group)
	if err != nil {
		return err
	}
	if sum := digest.Sum(); applied != s.Index || !sameDigest(s.Digest, sum) {
		return fmt.Errorf("%w: state is at index %d with digest %x, the manifest says %d and %s", ErrDamaged, applied,
			sum, s.Index, s.Digest)
	}
	return nil
}
