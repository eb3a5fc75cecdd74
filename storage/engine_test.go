package storage_test

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
	"github.com/sealane/sealane/test/support/testwait"
)

// The edit reaches the disk although its sync fails, so the tables that it names must stay.
func TestFailedManifestSyncDeletesNoTable(t *testing.T) {
	var ingesting atomic.Bool
	s, armed, _, opts := faultyStore(t, func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.Contains(op.Path, "/ingest-") { // not the flush before it
			ingesting.Store(true)
		}
		if ingesting.Load() && op.Kind == errorfs.OpFileSync && strings.Contains(op.Path, "/state/MANIFEST") {
			return errInjected
		}
		return nil
	}, nil)
	from := source(t)
	must(t, receive(t, s, 1, exported(t, from, 1), mark))
	armed.Store(true)
	_, err := s.Install(1)
	wantErr(t, err, storage.ErrFailed)
	armed.Store(false)
	wantErr(t, s.Close(), storage.ErrFailed)
	sameContent(t, "after a restart", content(t, storagetest.Open(t, opts), 1), content(t, from, 1))
}

// The events are those of a compaction below the first level, which Pebble retries after 30 s.
func TestSpacedCompactionFailuresAreFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := storagetest.Options(t, vfs.NewMem())
		opts.OnFatal = func(error) {}
		s := storagetest.Open(t, opts)
		events := s.StateListener()
		for _, err := range []error{
			errInjected, errInjected, nil, errInjected, pebble.ErrCancelledCompaction, errInjected, errInjected,
		} {
			must(t, s.Failed())
			<-time.After(30 * time.Second)
			events.FlushEnd(pebble.FlushInfo{})
			if events.CompactionEnd(pebble.CompactionInfo{Err: err}); err == errInjected {
				events.BackgroundError(err)
			}
		}
		wantErr(t, s.Failed(), errInjected)
	})
}

func TestDiskBytesAreAllocatedBytes(t *testing.T) {
	dir := t.TempDir()
	s := storagetest.Open(t, storage.Options{Dir: dir})
	log, err := s.RaftLog(1)
	must(t, err)
	const entries, size = 100, 100 << 10
	for _, e := range storagetest.Entries(1, 1, entries, 1) {
		e.Data = make([]byte, size)
		must(t, log.StoreLog(e))
	}
	var allocated int
	testwait.Until(t, "du measures the log", func() bool {
		out, _ := exec.Command("du", "-sk", filepath.Join(dir, "log")).Output() // fails if a file vanishes meanwhile
		field, _, _ := strings.Cut(string(out), "\t")
		kib, err := strconv.Atoi(field)
		allocated = kib << 10
		difference := allocated - int(s.Metrics().Log.DiskBytes)
		return err == nil && max(difference, -difference) <= 64<<10
	})
	if allocated > 3*entries*size {
		t.Errorf("%d bytes of entries take %d bytes of disk", entries*size, allocated)
	}
}

func TestRewrittenBlobsCountAsCompacted(t *testing.T) {
	s := storagetest.Open(t, storagetest.Options(t, vfs.NewMem()))
	before, events := s.Metrics().State.CompactedBytes, s.StateListener()
	events.BlobFileRewriteEnd(pebble.BlobFileRewriteInfo{Output: pebble.BlobFileInfo{Size: 1000}})
	events.BlobFileRewriteEnd(pebble.BlobFileRewriteInfo{Output: pebble.BlobFileInfo{Size: 7}, Err: errInjected})
	if got := s.Metrics().State.CompactedBytes - before; got != 1000 {
		t.Errorf("%d bytes were compacted, want 1000", got)
	}
}
