package storage_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/test/support/storagetest"
)

// Pebble charges every memtable to the block cache. Unless the cache has extra room for them, every read of a table
// goes to the disk and is decompressed again.
func TestMemtablesLeaveTheCache(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		const size, keys = 4 << 20, 8_000 // the keys of one group fill half of the cache
		opts := storagetest.Options(t, vfs.NewMem())
		opts.CacheBytes, opts.MemTableBytes = size, size
		s := storagetest.Open(t, opts)
		var groups uint32
		addGroups := func(n int) {
			for range n {
				groups++
				b := s.State(groups).NewBatch()
				for i := range keys {
					must(t, b.Set(fmt.Appendf(nil, "key-%06d", i), make([]byte, 200)))
				}
				commitAt(t, b, 1)
			}
			must(t, s.Flush(t.Context()))
			synctest.Wait()
		}
		wantCached := func(when string) {
			content(t, s, 1)
			before := s.Metrics().CacheMisses
			content(t, s, 1)
			if missed := s.Metrics().CacheMisses - before; missed > 10 {
				t.Errorf("%s: %d misses when a group was read again", when, missed)
			}
		}
		addGroups(12) // memtables reach their full size gradually
		wantCached("at first")

		endScans := make(chan struct{})
		for range 5 {
			go func() {
				if err := s.State(1).Scan(nil, nil, false, func(_, _ []byte) (bool, error) { <-endScans; return false, nil }); err != nil {
					t.Error(err)
				}
			}()
			synctest.Wait()
			addGroups(1)
		}
		wantCached("while scans pin flushed memtables")

		close(endScans)
		synctest.Wait()
		addGroups(1)
		for g := range groups {
			content(t, s, g+1)
		}
		if got := s.Metrics().CacheBytes; got > 3*size { // it may use the room of the log's memtable, which is still small
			t.Errorf("the cache holds %d bytes after the scans, want at most %d", got, 3*size)
		}
	})
}
