package storage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage/internal/enginecheck"
	"github.com/sealane/sealane/storage/internal/enginefs"
)

// maxProblems bounds a Report. Nobody would read more problems one by one.
const maxProblems = 1000

// GroupCheck lets the caller, who knows what the bytes mean, check the state of one group. Each error that it returns
// is one problem.
type GroupCheck func(ctx context.Context, group uint32, state *Snapshot) []error

// Progress reports how far Verify is.
type Progress struct {
	Stage string // what is being checked: "tables", "log" or "state"
	Done  int    // tables or groups checked so far in this stage
	Total int
	Bytes int64 // of keys and values that have been scanned in the current group, in the stage "state"
}

// Problem describes one fault that Verify found.
type Problem struct {
	Where string // the faulty part: "identity", "log", "state", or a file's name
	Group uint32 // the Raft group that has the fault; valid only if InGroup is set
	// InGroup reports whether Group is set.
	InGroup bool
	Err     error
}

// Report is what Verify found.
type Report struct {
	Identity    Identity
	Node        string
	Incarnation uint64
	Groups      []GroupReport
	Tables      int // tables whose checksums were verified
	Problems    []Problem
	Dropped     []Problem // writes that the next start drops, because they seem never to have been completed
	Truncated   bool      // there are more problems than listed
}

// GroupReport is what a group holds.
type GroupReport struct {
	Group          uint32
	FirstIndex     uint64 // index of the log's first entry; 0 if the log is empty
	LastIndex      uint64
	LogEntries     uint64
	SentinelIndex  uint64
	MarkerIndex    uint64
	PendingInstall uint64 // applied index of a received state that the next start installs; 0 if none
	DurableApplied uint64
	StateKeys      uint64
	StateBytes     uint64 // total size of the state's keys and values
}

// OK reports whether no problem was found.
func (r *Report) OK() bool { return len(r.Problems) == 0 }

func (r *Report) add(p Problem) {
	if len(r.Problems) >= maxProblems {
		r.Truncated = true
		return
	}
	p.Err = readable(p.Err)
	r.Problems = append(r.Problems, p)
}

func (r *Report) problem(where string, err error) { r.add(Problem{Where: where, Err: err}) }

// inGroup adds a problem of a group, unless err is nil.
func (r *Report) inGroup(where string, group uint32, err error) {
	if err != nil {
		r.add(Problem{Where: where, Group: group, InGroup: true, Err: err})
	}
}

// Verify checks the data directory of a stopped node, and changes nothing in it but the lock file. It checks the
// format, the identity, Pebble's checksums of every file, and that no synced data is missing. For each group it checks
// every log entry, the continuity of indexes and terms, the sentinel, the snapshot marker, that log and state leave no
// gap, and that the whole state can be read.
//
// Verify does not stop at the first problem, but lists all in the Report. progress may be nil. An error means that
// Verify could not check at all: ErrLocked, ErrFormatVersion, a missing directory, a failure of the machine, or the
// context's error.
func Verify(ctx context.Context, dir string, progress func(Progress), checks ...GroupCheck) (Report, error) {
	return VerifyFS(ctx, vfs.Default, dir, progress, checks...)
}

// VerifyFS is Verify on another file system.
func VerifyFS(
	ctx context.Context, fs vfs.FS, dir string, progress func(Progress), checks ...GroupCheck,
) (Report, error) {
	v := verifier{ctx: ctx, fs: fs, dir: dir, progress: progress, checks: checks}
	if v.progress == nil {
		v.progress = func(Progress) {}
	}
	if _, err := fs.Stat(dir); err != nil {
		return v.report, fmt.Errorf("verify %s: %w", dir, err)
	}
	lock := newStore(Options{Dir: dir, FS: fs})
	if err := lock.takeLock(); err != nil {
		return v.report, err
	}
	err := v.run()
	return v.report, errors.Join(cmp.Or(err, v.machineFailure()), lock.lock.Close())
}

// machineFailure returns the first problem that the machine has caused, such as a lack of open files. After one, the
// other problems prove nothing about the data either.
func (v *verifier) machineFailure() error {
	for _, p := range v.report.Problems {
		if cause := machineFailureIn(p.Err); cause != nil {
			return fmt.Errorf("%s in %s cannot be checked: %w", p.Where, v.dir, cause)
		}
	}
	return nil
}

// depth says how much a verifier reads. Each depth includes the checks of the next.
type depth int

const (
	depthAll   depth = iota // every block and every key
	depthStart              // the whole log, where it meets the state, and the blocks of a small or suspect state
	depthFiles              // the MANIFEST and write-ahead logs, and that every other file is there with its size
)

// smallState is the size up to which a start reads every block of the state.
const smallState = 256 << 20

type verifier struct {
	ctx      context.Context
	fs       vfs.FS
	dir      string
	progress func(Progress)
	checks   []GroupCheck
	depth    depth
	report   Report
	inLog    Progress // reported again and again while a long log is read
}

func (v *verifier) run() error {
	if _, err := v.fs.Stat(v.fs.PathJoin(v.dir, restoringName)); err == nil {
		v.report.problem("restore", ErrRestoring)
	}
	f, found, err := readIdentity(v.fs, v.dir)
	second, hasSecond := readIdentityCopy(v.fs, v.dir)
	switch {
	case hasSecond:
		f = second
		found = true
		v.report.problem("identity", fmt.Errorf("%w: %s is missing or damaged; a start restores it from its copy",
			ErrCorrupt, identityName))
	case errors.Is(err, ErrFormatVersion):
		return err
	case err != nil:
		v.report.problem("identity", err)
	case !found:
		v.report.problem("identity", fmt.Errorf("%w: no %s file", ErrCorrupt, identityName))
	}
	if f.refill.aside != 0 {
		v.report.problem("refill", f.refill.unfinished())
	}
	if found && !f.ready {
		return nil // creation was interrupted; nothing was ever stored
	}
	v.report.Identity = f.Identity
	v.report.Node = f.node
	v.report.Incarnation = f.incarnation
	if !found {
		return v.checkInstances(nil)
	}
	return v.checkInstances(&f.StoreID)
}

// checkInstances checks both Pebble instances, for Verify and for Open. id is the expected store ID, or nil if that is
// unknown.
func (v *verifier) checkInstances(id *[16]byte) (err error) {
	var open [2]*pebble.DB
	for i, name := range []string{logName, stateName} {
		before := len(v.report.Problems)
		db := v.openInstance(name)
		if db == nil {
			continue
		}
		defer func() {
			// After damage, errors of Close are ignored, because a panic over the damage leaves iterators open.
			if closing := closeRecovering(db.Close); v.report.OK() {
				err = errors.Join(err, closing)
			}
		}()
		if err := v.checkFiles(name, db); err != nil {
			return err
		}
		if id != nil {
			v.try(name, func() error { return checkID(db, *id) })
		}
		if v.depth == depthAll || len(v.report.Problems) == before {
			open[i] = db
		}
	}
	if v.depth == depthFiles {
		return nil
	}
	return v.checkGroups(open[0], open[1])
}

// try runs one check, and records its error or its panic as a problem. Pebble panics over some kinds of damage.
func (v *verifier) try(where string, check func() error) (ok bool) {
	err := catchPanic(check)
	if err == nil {
		return true
	}
	if v.ctx.Err() != nil {
		return false
	}
	if !errors.Is(err, ErrCorrupt) && provesDamage(err) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	v.report.problem(where, err)
	return false
}

func catchPanic(read func() error) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case error:
			err = fmt.Errorf("cannot be read: %w", p) // the cause tells damage from a failure of the machine
		default:
			err = fmt.Errorf("cannot be read: %v", p)
		}
	}()
	return read()
}

// openInstance checks the MANIFEST and write-ahead logs of one Pebble instance, and opens the instance read-only. It
// returns nil if either step fails.
func (v *verifier) openInstance(name string) (db *pebble.DB) {
	path := v.fs.PathJoin(v.dir, name)
	var records enginecheck.Records
	listed := v.try(name, func() (err error) {
		records, err = enginecheck.CheckRecords(v.fs, path)
		return err
	})
	for _, f := range records.Damaged {
		v.try(name+"/"+f.File, func() error { return f.Err })
	}
	for _, f := range records.Torn {
		v.report.Dropped = append(v.report.Dropped, Problem{Where: name + "/" + f.File, Err: f.Err})
	}
	if !listed || len(records.Damaged) > 0 {
		return nil
	}
	err := catchPanic(func() (err error) {
		db, err = openReadOnly(v.fs, path, v.cacheBytes(name))
		return err
	})
	if err != nil {
		v.try(v.blameOpen(name), func() error { return fmt.Errorf("cannot be opened: %w", err) })
	}
	return db
}

// cacheBytes returns the size of an instance's block cache, or 0 for Pebble's small default. A GroupCheck reads many
// ranges side by side, and each needs an index block and a data block of every level.
func (v *verifier) cacheBytes(name string) int64 {
	if name == stateName && len(v.checks) > 0 {
		return 64 << 20
	}
	return 0
}

// blameOpen returns the path to report for an instance that cannot be opened. Pebble's errors about a damaged OPTIONS
// file do not name the file, so blameOpen tests whether the instance opens without its OPTIONS files.
func (v *verifier) blameOpen(name string) string {
	path := v.fs.PathJoin(v.dir, name)
	err := catchPanic(func() error {
		db, err := pebble.Open(path, readOnlyOptions(&rescueFS{FS: v.fs}))
		if err != nil {
			return err
		}
		return db.Close()
	})
	if err != nil {
		return name
	}
	return name + "/OPTIONS-*"
}

// readOnlyOpenTables keeps a check within a limit of 256 open files.
const readOnlyOpenTables = 32

// openReadOnly opens a Pebble instance that may be damaged. Pebble panics when it needs a blob file that was not in the
// directory listing at open. So missing blob files are added to the listing, and reading them then gives an ordinary
// error.
func openReadOnly(fs vfs.FS, path string, cacheBytes int64) (*pebble.DB, error) {
	open := func(fs vfs.FS) (*pebble.DB, error) {
		o := readOnlyOptions(fs)
		o.CacheSize = cacheBytes
		// Pebble closes evicted files in the background, and each shard of the cache may have 100 of those waiting.
		o.FileCache = pebble.NewFileCache(1, readOnlyOpenTables)
		defer o.FileCache.Unref()
		return pebble.Open(path, o)
	}
	db, err := open(fs)
	if err != nil {
		return nil, err
	}
	listing := listingFS{FS: fs}
	for _, f := range enginecheck.LiveFiles(db) {
		if !f.IsTable() && !exists(fs, fs.PathJoin(path, f.Name)) {
			listing.more = append(listing.more, f.Name)
		}
	}
	if listing.more == nil {
		return db, nil
	}
	if err := db.Close(); err != nil {
		return nil, err
	}
	return open(&listing)
}

// listingFS adds names to every listing.
type listingFS struct {
	vfs.FS
	more []string
}

func (fs *listingFS) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	return append(names, fs.more...), err
}

// readOnlyOptions returns Pebble options for reading an instance that may be damaged. With them a damaged block gives
// an error and never stops the process.
func readOnlyOptions(inner vfs.FS) *pebble.Options {
	fs := enginefs.New(inner, nil)
	fs.WatchFiles(func(path string, cause error) error { return fmt.Errorf("%s: %w", fs.PathBase(path), cause) })
	return &pebble.Options{
		FS:                 fs,
		ReadOnly:           true,
		ErrorIfNotExists:   true,
		FormatMajorVersion: formatMajor,
		Logger:             silentLogger{},
		// checkFiles replaces Pebble's own check of the files, because it names each damaged file and covers blob files
		// too.
		DisableConsistencyCheck: true,
		EventListener: &pebble.EventListener{
			BackgroundError: func(error) {},
			DataCorruption:  func(pebble.DataCorruptionInfo) {},
		},
	}
}

type silentLogger struct{}

func (silentLogger) Infof(string, ...any)  {}
func (silentLogger) Errorf(string, ...any) {}
func (silentLogger) Fatalf(string, ...any) {}

func checkID(db *pebble.DB, want [16]byte) error {
	id, found, err := getCopy(db, storeIDKey)
	switch {
	case err != nil:
		return err
	case !found:
		return errors.New("no store id")
	case !bytes.Equal(id, want[:]):
		return fmt.Errorf("%w: store id %x, the directory's is %x", ErrIdentity, id, want)
	}
	return nil
}

// checkFiles checks every live table and blob file, and adds any damage to the report. It returns an error only if the
// context ends.
func (v *verifier) checkFiles(name string, db *pebble.DB) error {
	dir, files := v.fs.PathJoin(v.dir, name), enginecheck.LiveFiles(db)
	blocks := v.readsBlocks(name, files)
	sound := true
	for i, f := range files {
		v.progress(Progress{Stage: "tables", Done: i, Total: len(files)})
		ok := v.try(name+"/"+f.Name, func() error {
			if err := f.CheckSize(v.fs, dir); err != nil || !blocks {
				return err
			}
			return f.CheckBlocks(v.ctx, v.fs, dir)
		})
		if err := v.ctx.Err(); err != nil {
			return err
		}
		sound = sound && ok
		if f.IsTable() {
			v.report.Tables++
		}
	}
	if sound && v.depth == depthAll {
		v.try(name, func() error { return db.CheckLevels(nil) })
	}
	return nil
}

func (v *verifier) readsBlocks(name string, files []enginecheck.File) bool {
	if v.depth != depthStart {
		return v.depth == depthAll
	}
	var size uint64
	for _, f := range files {
		size += f.Bytes
	}
	return name == logName || size <= smallState || exists(v.fs, v.fs.PathJoin(v.dir, suspectName))
}
