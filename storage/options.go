package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Limits of what the store takes. Larger input is refused with an error that names the limit.
const (
	// MaxKeyBytes bounds a key of the state, without its group prefix, and a key of the stable store.
	MaxKeyBytes = 8 << 10
	// MaxBatchBytes bounds keys plus values of one Batch, unless Batch.AllowLarge was called. It stays below half of
	// the default memtable: larger batches would make Pebble rotate the memtable for each.
	MaxBatchBytes = 24 << 20
	// MaxEntryBytes bounds data plus extensions of one log entry. An entry that carries the largest payload (16 MiB)
	// fits.
	MaxEntryBytes = 24 << 20
)

const (
	defaultOpenTables       = 1000
	defaultCacheBytes       = 128 << 20
	defaultFlushedTable     = 2 << 20
	defaultMemTableBytes    = 64 << 20
	defaultLogWriteDeadline = 20 * time.Second
	defaultBackgroundLimit  = 10 * time.Second
	flushInterval           = 30 * time.Second
	defaultRingEntries      = 1024
	ringBytes               = 4 << 20
	minMemTableBytes        = 64 << 10
	maxMemTableBytes        = 1 << 30
	// logBatchBytes splits a long StoreLogs, so that no Pebble batch nears half a memtable.
	logBatchBytes   = 8 << 20
	fileCacheShards = 2
)

// Options configures a Store. Zero means default.
type Options struct {
	// Dir is the store's directory; created if missing. Required.
	Dir string
	// FS is the file system; nil is the disk. A given one is used as it is, without Pebble's slow-disk reports.
	FS vfs.FS
	// CacheBytes bounds the block cache that log and state share. Default 128 MiB; 1 MiB or more.
	CacheBytes int64
	// OpenTables bounds the table files that log and state together keep open between reads. Default 1000.
	OpenTables int
	// MemTableBytes is the size at which a memtable is flushed, in each of the two instances: it bounds what must be
	// replayed after a crash. Default 64 MiB; 64 KiB to 1 GiB, and at most 8 MiB in the log. Up to four exist per
	// instance while the disk is slow.
	MemTableBytes uint64
	// TableBytes is the size of the tables that a flush of the state writes, from which the sizes of all levels follow.
	// Default 2 MiB.
	TableBytes int64
	// NoSync leaves out every fsync of the log. A crash of the machine then loses acknowledged writes. Only for tests,
	// and for a development node without a data directory.
	NoSync bool
	// AfterLogSync, if set, is called as part of each synced write of the log, so that a test on fake time can simulate
	// a slow disk. Sleeping inside FS instead would stop fake time for good, because Pebble holds a mutex while it
	// closes a write-ahead log.
	AfterLogSync func()
	// BeforeEntrySync, if set, is called between the write of log entries and their sync, with no lock held. A test can
	// pause in it, and cut the power while the entries are not durable.
	BeforeEntrySync func()
	// GroupCacheBytes bounds the memory of all groups together for recent log entries, including the newest, and for
	// recently written state. The groups get equal shares. By default only the per-group limits apply.
	GroupCacheBytes int
	// SpoolReserve is the disk space that must stay free when a group's state is received from another store. If the
	// received state is less than half as large as the state that it replaces, half of SpoolReserve is enough. Default
	// 256 MiB, or a quarter of a smaller volume.
	SpoolReserve uint64
	// OnFatal is called once, on its own goroutine, with the reason why the store has failed. The process must then
	// stop, because no later write is kept. Default: panic.
	OnFatal func(error)
	// Logger receives Pebble's errors and the store's own lines. Default: slog.Default().
	Logger *slog.Logger
	// Restoring opens the store to be filled from a backup. The directory must be empty or hold an unfinished restore,
	// which is then cleared. Until FinishRestore, Open refuses the directory unless Restoring is set.
	Restoring bool
	// MustExist makes Open fail with ErrNoStore, and create nothing, where it would begin a new store.
	MustExist bool
	// Refillable, if set, makes Open also check every log entry, that each log meets its state, and the blocks of a
	// small or suspect state. If Open finds damage in a directory that is bound to a node, it calls Refillable with
	// what Store.Membership would return. True means that every group can be refilled from other nodes: Open then sets
	// the damaged instances aside and starts empty ones (see Store.Refill).
	Refillable func(membership []byte) bool
	// CreatedBy names the program and version that creates the directory; kept for support. At most 255 bytes of
	// printable ASCII. Default "sealane".
	CreatedBy string

	// Only tests change the remaining limits, in order to reach them quickly.

	// logWriteDeadline bounds the duration of one write of the log. A write that takes longer fails the store, because
	// a leader whose disk hangs would otherwise stay leader.
	logWriteDeadline time.Duration
	// backgroundErrorLimit is how long flushes or compactions may fail without one success in between. After that it is
	// fatal.
	backgroundErrorLimit time.Duration
	// ringEntries bounds the recent entries that each group keeps in memory for replication and apply, as ringBytes
	// does. Entries that are applied leave earlier.
	ringEntries int
}

// ErrOptions means that the Options are invalid. Every error that Options.Validate returns wraps ErrOptions, and names
// the fields to correct.
var ErrOptions = errors.New("storage: invalid options")

// Validate reports every problem at once, each naming the field and its limit; the result matches ErrOptions.
func (o Options) Validate() error {
	var bad []error
	addProblem := func(format string, args ...any) { bad = append(bad, fmt.Errorf(format, args...)) }
	if o.Dir == "" {
		addProblem("Dir is empty")
	}
	if o.CacheBytes != 0 && o.CacheBytes < 1<<20 {
		addProblem("CacheBytes is %d, want at least %d", o.CacheBytes, 1<<20)
	}
	if o.MemTableBytes != 0 && (o.MemTableBytes < minMemTableBytes || o.MemTableBytes > maxMemTableBytes) {
		addProblem("MemTableBytes is %d, want %d to %d", o.MemTableBytes, minMemTableBytes, maxMemTableBytes)
	}
	if o.OpenTables != 0 && o.OpenTables < fileCacheShards {
		addProblem("OpenTables is %d, want 0 (default) or at least %d", o.OpenTables, fileCacheShards)
	}
	if o.GroupCacheBytes < 0 {
		addProblem("GroupCacheBytes is %d, want 0 (default) or more", o.GroupCacheBytes)
	}
	if len(o.CreatedBy) > 255 || strings.ContainsFunc(o.CreatedBy, unprintable) {
		addProblem("CreatedBy is %q, want at most 255 bytes of printable ASCII", o.CreatedBy)
	}
	if len(bad) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrOptions, errors.Join(bad...))
}

// withDefaults returns the options with defaults in place of zero values.
func (o Options) withDefaults() Options {
	o.CacheBytes = cmp.Or(o.CacheBytes, defaultCacheBytes)
	o.OpenTables = cmp.Or(o.OpenTables, defaultOpenTables)
	o.MemTableBytes = cmp.Or(o.MemTableBytes, defaultMemTableBytes)
	o.TableBytes = cmp.Or(o.TableBytes, defaultFlushedTable)
	o.logWriteDeadline = cmp.Or(o.logWriteDeadline, defaultLogWriteDeadline)
	o.backgroundErrorLimit = cmp.Or(o.backgroundErrorLimit, defaultBackgroundLimit)
	o.ringEntries = cmp.Or(o.ringEntries, defaultRingEntries)
	if o.OnFatal == nil {
		o.OnFatal = func(err error) { panic(fmt.Sprintf("storage failed, the process must stop: %v", err)) }
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.CreatedBy = cmp.Or(o.CreatedBy, "sealane")
	return o
}

// fs gives the file system for the store's own files.
func (o Options) fs() vfs.FS {
	return cmp.Or(o.FS, vfs.Default)
}

func unprintable(r rune) bool { return r < 0x20 || r > 0x7e }
