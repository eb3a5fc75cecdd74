package storage

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage/internal/enginefs"
	"github.com/sealane/sealane/storage/internal/tombstones"
)

var (
	// ErrLocked means that another process, or another Store of this one, has the directory open. Stop it first.
	ErrLocked = errors.New("storage: directory is in use")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("storage: store is closed")
)

const (
	lockName = "LOCK"
	// lostAndFound is the directory that some file systems create in their root.
	lostAndFound = "lost+found"
	// clusterKeysName is the file in which a development node keeps its cluster key. The node creates the file before
	// it opens the store.
	clusterKeysName = "cluster.keys"
	logName         = "log"
	stateName       = "state"
)

// Store is a node's data directory. All methods may be called from any goroutine. RaftLog and Batch document their own
// rules.
type Store struct {
	opts    Options
	lock    io.Closer
	engine  opaque // see engineOf
	engines []*enginefs.FS
	health  health
	users   users

	identityMu sync.Mutex
	identity   identityFile

	groupsMu sync.Mutex
	logs     map[uint32]*RaftLog
	states   map[uint32]*State
	groups   atomic.Int64 // the number of groups, as of when the last State was added
	// formerReads keeps the reads of destroyed groups, so that Metrics.RecordsRead never falls.
	formerReads uint64

	logWrites  sync.RWMutex  // each write of the log takes a read lock, so that checkpoint can block them all
	commitsDue chan struct{} // wakes runCommitRecords when a commit index needs to be written; capacity 1

	kept      kept
	flush     flusher
	reclaim   reclaimer
	spool     spool
	writing   logWriteTracker
	stopLoops context.CancelFunc
	loops     sync.WaitGroup
}

// engine is what a Store has opened of Pebble.
type engine struct {
	cache *blockCache
	files *pebble.FileCache
	log   *pebble.DB
	state *pebble.DB
	cuts  tombstones.Cuts // of the state's tables
}

func newStore(opts Options) *Store {
	return &Store{opts: opts, engine: &engine{}, logs: map[uint32]*RaftLog{}, states: map[uint32]*State{}}
}

// Open opens the directory, creating it if it is missing or empty, and makes both instances ready. Errors: ErrOptions,
// ErrLocked, ErrFormatVersion, ErrCorrupt (identity missing beside data, damaged files), ErrIdentity (log and state of
// different stores), ErrRestoring, ErrNoStore, ErrNotEmpty. Damaged files give a *DamageError, and nothing in the
// directory is changed, unless Options.Refillable lets Open set them aside. Whatever was applied but not flushed before
// a crash is gone from the state and must be applied again from the log.
func Open(opts Options) (*Store, error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	s := newStore(opts.withDefaults())
	s.health.failedCh = make(chan struct{})
	s.flush.wake = make(chan struct{}, 1)
	s.reclaim.wake = make(chan struct{}, 1)
	s.reclaim.replaced = make(chan struct{}, 1)
	s.commitsDue = make(chan struct{}, 1)
	s.kept.added = make(chan struct{}, 1)
	s.spool.init(opts.Restoring)
	s.users.init()
	if err := s.open(); err != nil {
		return nil, errors.Join(s.annotate(err), s.release())
	}
	var ctx context.Context
	ctx, s.stopLoops = context.WithCancel(context.Background())
	s.loops.Go(func() { s.runFlushes(ctx) })
	s.loops.Go(func() { s.runReclaims(ctx) })
	s.loops.Go(func() { s.runViewDrops(ctx) })
	s.loops.Go(func() { s.runCommitRecords(ctx) })
	s.loops.Go(func() { s.runKept(ctx) })
	return s, nil
}

func (s *Store) open() error {
	fs, dir := s.opts.fs(), s.opts.Dir
	if s.opts.MustExist && !hasStore(fs, dir) {
		return fmt.Errorf("%w: %s", ErrNoStore, dir)
	}
	if err := makeDir(fs, dir); err != nil {
		return err
	}
	if err := s.takeLock(); err != nil {
		return err
	}
	if err := s.enterRestore(); err != nil {
		return err
	}
	if err := s.loadIdentity(); err != nil {
		return err
	}
	if err := s.inspect(); err != nil {
		return err
	}
	if err := s.clearSuspicion(); err != nil {
		return err
	}
	engineOf(s).cache = newBlockCache(s.opts)
	engineOf(s).files = pebble.NewFileCache(fileCacheShards, s.opts.OpenTables)
	var err error
	if engineOf(s).log, err = openInstance(s, fs.PathJoin(dir, logName), logOptions(s)); err != nil {
		return err
	}
	if engineOf(s).state, err = openInstance(s, fs.PathJoin(dir, stateName), stateOptions(s)); err != nil {
		return err
	}
	if s.opts.FS == nil {
		closeToOthers(fs.PathJoin(dir, logName))
		closeToOthers(fs.PathJoin(dir, stateName))
	}
	if err := s.checkStoreIDs(); err != nil {
		return err
	}
	if err := s.finishDestroys(); err != nil {
		return err
	}
	if err := s.loadStates(); err != nil {
		return err
	}
	if err := s.noteRun(); err != nil {
		return err
	}
	if err := s.openSpool(); err != nil {
		return err
	}
	if _, _, err := s.readKept(); err != nil {
		return err
	}
	return s.finishInstalls()
}

// openInstance opens one Pebble database and classifies why it cannot.
func openInstance(s *Store, path string, o *pebble.Options) (*pebble.DB, error) {
	var db *pebble.DB
	opened := make(chan error, 1)
	go func() {
		var err error
		db, err = pebble.Open(path, o)
		opened <- err
	}()
	var err error
	select {
	case err = <-opened:
	case <-s.health.failedCh:
		// Pebble repeats a failing flush of its recovered memtable for ever. The process must stop anyway.
		select {
		case err = <-opened:
		case <-time.After(abandonLimit):
			return nil, s.Failed()
		}
	}
	switch {
	case err == nil:
		return db, nil
	case errors.Is(err, pebble.ErrDBDoesNotExist):
		return nil, fmt.Errorf("%w: %s is missing although the store was complete: %w", ErrCorrupt, path, err)
	case pebble.IsCorruptionError(err):
		return nil, fmt.Errorf("%w: open %s: %w", ErrCorrupt, path, err)
	case errors.Is(err, syscall.EAGAIN), strings.Contains(err.Error(), "lock held"):
		return nil, fmt.Errorf("%w: %s: %w", ErrLocked, path, err)
	}
	return nil, fmt.Errorf("open %s: %w", path, err)
}

// closeToOthers lets only its owner and group into a directory. Pebble's files are readable by all users, and so is a
// data directory that was made with mkdir.
func closeToOthers(dir string) {
	if info, err := os.Stat(dir); err == nil && info.Mode()&0o007 != 0 {
		_ = os.Chmod(dir, info.Mode()&^0o007) // some volumes have fixed permissions, which must not stop the node
	}
}

// makeDir creates dir and makes the entries of all directories that it creates durable.
func makeDir(fs vfs.FS, dir string) error {
	var missing []string
	for d := dir; ; d = fs.PathDir(d) {
		if _, err := fs.Stat(d); err == nil {
			break
		} else if !isNotExist(err) {
			return fmt.Errorf("stat %s: %w", d, err)
		}
		missing = append(missing, d)
		if fs.PathDir(d) == d {
			break
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if err := fs.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("create %s: %w", dir, err)
	}
	for _, d := range slices.Backward(missing) {
		if err := syncDir(fs, fs.PathDir(d)); err != nil {
			return err
		}
	}
	return nil
}

// takeLock keeps a second store out of the directory before anything is read.
func (s *Store) takeLock() error {
	path := s.opts.fs().PathJoin(s.opts.Dir, lockName)
	lock, err := s.opts.fs().Lock(path)
	if err == nil {
		s.lock = lock
		return nil
	}
	// The error is EAGAIN if another process holds the lock. If this process holds it, Pebble's error can be
	// recognized only by its text.
	if errors.Is(err, syscall.EAGAIN) || strings.Contains(err.Error(), "lock held") {
		return fmt.Errorf("%w: %s: %w", ErrLocked, s.opts.Dir, err)
	}
	return fmt.Errorf("lock %s: %w", path, err)
}

// loadIdentity reads the identity file, or creates one for a new store in an empty directory. It refuses a directory
// that has data but no identity file.
func (s *Store) loadIdentity() error {
	fs, dir := s.opts.fs(), s.opts.Dir
	if f, ok := readIdentityCopy(fs, dir); ok && s.opts.Refillable != nil {
		s.identity = f
		return nil
	}
	f, found, err := readIdentity(fs, dir)
	if err != nil {
		return err
	}
	if found {
		s.identity = f
		return s.clearUnfinished()
	}
	for _, name := range []string{logName, stateName} {
		if _, err := fs.Stat(fs.PathJoin(dir, name)); err == nil {
			return fmt.Errorf("%w: %s has %q but no %s file", ErrCorrupt, dir, name, identityName)
		} else if !isNotExist(err) {
			return fmt.Errorf("stat %s in %s: %w", name, dir, err)
		}
	}
	if err := refuseForeign(fs, dir); err != nil {
		return err
	}
	f = identityFile{FormatVersion: FormatVersion, CreatedBy: s.opts.CreatedBy}
	rand.Read(f.StoreID[:]) // never fails: the runtime ends the process instead
	return s.replaceIdentityLocked(f)
}

// refuseForeign keeps a store from being created among unrelated files, as a mistyped path would cause. It allows only
// lost+found and the files that an interrupted first start can leave.
func refuseForeign(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", dir, err)
	}
	slices.Sort(names)
	for _, name := range names {
		if name != lockName && name != identityName+".new" && name != lostAndFound && name != restoringName &&
			name != clusterKeysName {
			return fmt.Errorf("%w: %s holds %q and no %s file", ErrNotEmpty, dir, name, identityName)
		}
	}
	return nil
}

// clearUnfinished restarts a creation that was interrupted. Pebble cannot open every directory that a loss of power
// during its own creation leaves. The identity file says that the store was never ready, so nothing was ever
// acknowledged in it.
func (s *Store) clearUnfinished() error {
	if s.identity.ready || s.identity.node != "" {
		return nil
	}
	s.opts.Logger.Warn("creation of the store was interrupted and starts again", "dir", s.opts.Dir)
	fs := s.opts.fs()
	for _, name := range []string{logName, stateName} {
		if err := fs.RemoveAll(fs.PathJoin(s.opts.Dir, name)); err != nil && !isNotExist(err) {
			return fmt.Errorf("clear %s in %s: %w", name, s.opts.Dir, err)
		}
	}
	return syncDir(fs, s.opts.Dir)
}

// checkStoreIDs verifies that both Pebble instances carry this store's ID. At the first start it writes the ID to both,
// and then marks the store as ready in the identity file.
func (s *Store) checkStoreIDs() error {
	for _, instance := range []struct {
		name string
		db   *pebble.DB
	}{{logName, engineOf(s).log}, {stateName, engineOf(s).state}} {
		id, found, err := getCopy(instance.db, storeIDKey)
		if err != nil {
			return fmt.Errorf("read store id of %s: %w", instance.name, err)
		}
		if found && !bytes.Equal(id, s.identity.StoreID[:]) {
			return fmt.Errorf("%w: %s/%s has store id %x, the directory %x", ErrIdentity, s.opts.Dir, instance.name, id,
				s.identity.StoreID)
		}
		if !found && s.identity.ready {
			return fmt.Errorf("%w: %s/%s has no store id", ErrCorrupt, s.opts.Dir, instance.name)
		}
		if !found {
			if err := markInstance(s, instance.db); err != nil {
				return fmt.Errorf("mark %s: %w", instance.name, err)
			}
		}
	}
	if s.identity.ready {
		return s.repairIdentity()
	}
	if err := s.keepVotes(); err != nil {
		return err
	}
	done := s.identity
	done.ready = true
	return s.replaceIdentityLocked(done)
}

// markInstance durably writes the store ID to a Pebble instance. It flushes, because the state instance has no
// write-ahead log to sync.
func markInstance(s *Store, db *pebble.DB) error {
	if err := db.Set(storeIDKey, s.identity.StoreID[:], pebble.NoSync); err != nil {
		return err
	}
	if err := flushInstance(context.Background(), s, db); err != nil {
		return err
	}
	return s.Failed()
}

// usable returns the reason why the store cannot be used, or nil.
func (s *Store) usable() error {
	if s.users.closed() {
		return ErrClosed
	}
	return s.Failed()
}

// closeFlushLimit bounds how long Close waits for its flush. Giving up loses nothing: the unflushed entries are applied
// again from the log at the next start.
const closeFlushLimit = time.Minute

// abandonLimit bounds the closing of a failed store.
const abandonLimit = 5 * time.Second

// Close flushes the state, stops the background loops and closes both instances. It waits for calls under way, so it
// must not be called from a scan. Later calls, also of snapshots and batches that are still open, return ErrClosed. A
// failed store is closed without a flush. Closing twice gives ErrClosed.
func (s *Store) Close() error {
	if s.users.closed() {
		return ErrClosed
	}
	s.stopLoops()
	stopped := make(chan struct{})
	go func() {
		s.loops.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-s.health.failedCh: // stop waiting, since a background loop may hang on a failed disk
	}
	var err error
	if s.Failed() == nil {
		ctx, cancel := context.WithTimeout(context.Background(), closeFlushLimit)
		err = s.Flush(ctx)
		cancel()
	}
	if !s.users.close() {
		return ErrClosed
	}
	if s.Failed() == nil {
		return errors.Join(err, s.release())
	}
	return s.abandon()
}

// abandon closes a failed store, but waits at most abandonLimit, because Pebble may hang on the locks of a failed
// write.
func (s *Store) abandon() error {
	done := make(chan error, 1)
	go func() {
		s.loops.Wait()
		done <- s.release()
	}()
	select {
	case err := <-done:
		return errors.Join(s.Failed(), err)
	case <-time.After(abandonLimit):
		return fmt.Errorf("%w (not closed within %v)", s.Failed(), abandonLimit)
	}
}

// release closes whatever is open, in reverse order.
func (s *Store) release() error {
	errs := []error{s.users.drain(), s.dropViews()}
	for _, db := range []*pebble.DB{engineOf(s).state, engineOf(s).log} {
		if db != nil {
			errs = append(errs, closeRecovering(db.Close))
		}
	}
	for _, fs := range s.engines {
		errs = append(errs, fs.CloseMark())
	}
	if engineOf(s).files != nil {
		errs = append(errs, closeRecovering(func() error {
			engineOf(s).files.Unref()
			engineOf(s).cache.Unref()
			return nil
		}))
	}
	if s.lock != nil {
		errs = append(errs, s.lock.Close())
	}
	return errors.Join(errs...)
}

// closeRecovering calls a function that closes a part of Pebble, and turns a panic into an error. Pebble panics on
// Close after a failed write-ahead log, and if iterators or snapshots are still open. The directory's lock must be
// released even then.
func closeRecovering(closing func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("close pebble: %v", p)
		}
	}()
	return closing()
}

// getCopy reads one key, and returns a copy of its value.
func getCopy(r pebble.Reader, key []byte) (value []byte, found bool, err error) {
	v, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, damaged(err)
	}
	value = append([]byte{}, v...)
	return value, true, closer.Close()
}
