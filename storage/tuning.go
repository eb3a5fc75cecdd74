package storage

import (
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
)

// formatMajor pins Pebble's on-disk format. A newer Pebble must not raise the format silently, since an older release
// could then not open the directory; raising it requires a new FormatVersion. This is the lowest format that supports
// value separation.
const formatMajor = pebble.FormatValueSeparation

const (
	// Values from this size go to blob files, so that compactions do not rewrite log entries and messages. Some records
	// that change have that size too, so a scrub rewrites most blob files once. A limit of 1 KiB would avoid that, but
	// small webhooks would cost a tenth more.
	separateFrom = 256
	// blobDepth is how many blob files a table's values may be spread over before a compaction gathers them. A flush
	// writes the values of all customers to one file, so the table of a small customer soon refers to that many.
	blobDepth = 100
	// Pebble rewrites a blob file with unused values once the file has the given age, provided that the unused share of
	// all blob files exceeds the given ratio. An erasure waits for stateBlobAge. logBlobAge is even shorter, because
	// the log's files become obsolete within seconds and a quiet group must not keep them all alive.
	stateBlobAge, stateBlobGarbage = 10 * time.Second, 0.20
	logBlobAge, logBlobGarbage     = 2 * time.Second, 0.30
	urgentBlobGarbage              = 0.05

	// baseLevelTables bounds Pebble's base level, the first below L0. A compaction rewrites that level as a whole, so
	// it must fit into the free space of a small volume.
	baseLevelTables      = 32
	baseLevelVolumeShare = 32

	stateCompactions = 2    // at a time
	stopWritesTables = 1000 // so high that L0 never stops writes; Metrics.ReadAmp shows its growth
	// maxLogMemTable caps the log's memtable. Entries are written once and in order, so a larger memtable saves no
	// work, and with a small one Pebble starts reusing write-ahead logs early.
	maxLogMemTable    = 8 << 20
	truncateFlushWait = 10 * time.Second
)

func (s *Store) baseLevelBytes() uint64 {
	return s.volumeShare(baseLevelTables*uint64(s.opts.TableBytes), baseLevelVolumeShare)
}

// commonOptions holds what log and state share. Chosen for two cores and many small writes.
func commonOptions(s *Store, name string) *pebble.Options {
	o := &pebble.Options{
		FS:                          s.opts.FS,
		FormatMajorVersion:          formatMajor,
		Cache:                       engineOf(s).cache.Cache,
		FileCache:                   engineOf(s).files,
		MemTableSize:                s.opts.MemTableBytes,
		MemTableStopWritesThreshold: 4,
		L0StopWritesThreshold:       stopWritesTables,
		LBaseMaxBytes:               int64(s.baseLevelBytes()),
		ErrorIfNotExists:            s.identity.ready,
	}
	listener := newListener(s, name)
	o.EventListener = &listener
	if o.FS == nil {
		o.WithFSDefaults()
	}
	fs := s.engineFS(o.FS, name)
	o.FS = fs
	o.Logger = &engineLogger{store: s, instance: name, fs: fs}
	return o
}

// logOptions returns the Pebble options of the log instance. Entries are short-lived, are mostly read from memory (see
// ring), and arrive compressed if they are large. So the instance uses no compression or filters, and delays the
// compaction of L0.
func logOptions(s *Store) *pebble.Options {
	o := commonOptions(s, logName)
	o.MemTableSize = min(o.MemTableSize, maxLogMemTable)
	o.L0CompactionThreshold = 8
	o.CompactionConcurrencyRange = func() (int, int) { return 1, 1 }
	o.FlushDelayDeleteRange = truncateFlushWait
	if s.opts.FS == nil { // syncs are spaced out only on a real disk; in memory they cost nothing
		o.WALMinSyncInterval = syncPause
	}
	o.Experimental.ValueSeparationPolicy = blobPolicy(s, &s.reclaim.log, logBlobAge, logBlobGarbage)
	for i := range o.Levels {
		o.Levels[i].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }
	}
	return o
}

// stateOptions returns the Pebble options of the state instance. It has no write-ahead log, and uses Bloom filters
// because many reads are for keys that do not exist.
func stateOptions(s *Store) *pebble.Options {
	o := commonOptions(s, stateName)
	o.DisableWAL = true
	o.TargetFileSizes[0] = s.opts.TableBytes
	// A flush overlaps every group's newest tables, so each compaction of L0 rewrites those tables, and should be rare.
	// Pebble counts each sublevel of L0 twice, so with a threshold of 16 a compaction waits for eight flushes.
	o.L0CompactionThreshold = 16
	// Deliveries alone leave tombstones in a tenth of a table's blocks, which is Pebble's default threshold, so every
	// flush would be compacted down to the last level at once. With the higher threshold that happens only to the
	// tables with the many tombstones that retention writes.
	o.Experimental.TombstoneDenseCompactionThreshold = 0.5
	o.Experimental.ValueSeparationPolicy = blobPolicy(s, &s.reclaim.state, stateBlobAge, stateBlobGarbage)
	o.CompactionConcurrencyRange = func() (int, int) { return 1, stateCompactions }
	o.Experimental.SpanPolicyFunc = engineOf(s).cuts.Policy
	o.Experimental.IngestSplit = func() bool { return true }
	tuneStateTables(o)
	return o
}

// tuneStateTables sets the block sizes, filters and compression of the state's tables, including exported ones.
func tuneStateTables(o *pebble.Options) {
	for i := range o.Levels {
		o.Levels[i].BlockSize = 16 << 10
		o.Levels[i].IndexBlockSize = 256 << 10
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		o.Levels[i].Compression = func() *sstable.CompressionProfile { return payloadCompression }
	}
	// Blob files take their block size from the level for which they are written. Payloads compress better when more of
	// them share a block, at the price of a slower single read.
	o.Levels[0].BlockSize = 32 << 10
	o.Levels[len(o.Levels)-1].Compression = func() *sstable.CompressionProfile { return block.BalancedCompression }
}

// payloadCompression compresses values with Zstandard wherever samples show that it saves a fifth more than MinLZ.
// Values need that on the first flush, because compactions leave blob files as they are. Keys are rewritten on their
// way down, so they get Zstandard only in the last level.
var payloadCompression = func() *sstable.CompressionProfile {
	p := *block.BalancedCompression
	p.Name = "Payloads"
	p.DataBlocks = p.OtherBlocks
	return &p
}()
