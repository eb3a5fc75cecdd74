package storage_test

import (
	"bytes"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

func liveHeap() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// A comparison of digests, a verification and a restore each scan a whole shard, which may be larger than the memory.
func TestScanHoldsOnlyWhatItsCallerKeeps(t *testing.T) {
	const (
		values     = 3000
		valueBytes = 15 << 10 // small enough to share a chunk with other values
		keepEvery  = 100
		limit      = values * valueBytes / 4
	)
	valueOf := func(n int) []byte { return bytes.Repeat([]byte{byte(n)}, valueBytes) }
	// Files in memory would count as growth whenever a compaction writes one during a scan.
	fs, backup := vfs.Default, filepath.Join(t.TempDir(), "backup")
	options := storagetest.Options(t, fs)
	options.Dir = t.TempDir()
	store := storagetest.Open(t, options)
	state := store.State(1)
	for n := range values {
		b := state.NewBatch()
		must(t, b.Set(numbered('p', n), valueOf(n)))
		commitAt(t, b, uint64(n+1))
	}
	must(t, store.Flush(t.Context()))
	exportFile(t, store, fs, backup, 1)
	exported, err := storage.OpenExportFile(t.Context(), fs, backup, 1)
	must(t, err)
	snapshot := state.NewSnapshot()

	for name, r := range map[string]reader{"state": state, "snapshot": snapshot, "file": exported} {
		var kept [][]byte
		var seen, growth int
		before := liveHeap()
		must(t, r.Scan(nil, nil, false, func(_, v []byte) (bool, error) {
			if seen%keepEvery == 0 {
				kept = append(kept, v)
				growth = max(growth, liveHeap()-before)
			}
			seen++
			return true, nil
		}))
		if seen != values || growth > limit {
			t.Errorf("%s: %d values grew the heap by %d bytes, want %d and at most %d", name, seen, growth, values, limit)
		}
		for i, v := range kept {
			if !bytes.Equal(v, valueOf(i*keepEvery)) {
				t.Errorf("%s: value %d has changed since the scan returned it", name, i*keepEvery)
			}
		}
	}
	must(t, snapshot.Close())
	must(t, exported.Close())
}
