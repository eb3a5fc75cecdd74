package storage_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// Entries 1 to 3 are durable, and the sync of entries 4 and 5 takes a second. Each case acts, and then the power is cut.
func TestWhatMakesStartedEntriesDurable(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(*storage.RaftLog) error
		last uint64
	}{
		"a wait for earlier entries": {func(l *storage.RaftLog) error { return l.AwaitSynced(3) }, 3},
		"a wait for the first":       {func(l *storage.RaftLog) error { return l.AwaitSynced(4) }, 5},
		"a new term":                 {func(l *storage.RaftLog) error { return l.SetUint64([]byte("CurrentTerm"), 2) }, 5},
		"a vote":                     {func(l *storage.RaftLog) error { return l.Set([]byte("LastVoteCand"), nil) }, 5},
		"a later append":             {func(l *storage.RaftLog) error { return l.StoreLog(storagetest.Entry(1, 6, 1)) }, 6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var nextSync atomic.Int64
				disk := storagetest.NewDisk(t, 1)
				disk.Change = func(o *storage.Options) {
					o.BeforeEntrySync = func() { time.Sleep(time.Duration(nextSync.Swap(0))) }
				}
				l, err := disk.MustOpen().RaftLog(1)
				must(t, err)
				must(t, l.StoreLogs(storagetest.Entries(1, 1, 3, 1)))
				nextSync.Store(int64(time.Second))
				must(t, l.StartStoring(storagetest.Entries(1, 4, 5, 1)))
				synctest.Wait()
				storagetest.CheckEntries(t, l, 1, 1, 5, storagetest.Always(1))

				must(t, c.act(l))
				disk.Crash(0)

				l, err = disk.MustOpen().RaftLog(1)
				must(t, err)
				if last := storagetest.Bounds(t, l)[1]; last != c.last {
					t.Fatalf("the log ends at %d, want %d", last, c.last)
				}
				storagetest.CheckEntries(t, l, 1, 1, c.last, storagetest.Always(1))
			})
		})
	}
}

func writesLog(op errorfs.Op) bool {
	return strings.HasSuffix(op.Path, ".log") && op.Kind.ReadOrWrite() == errorfs.OpIsWrite
}

func TestFailedSyncOfStartedEntries(t *testing.T) {
	release := make(chan struct{})
	s, armed, fatal, _ := faultyStore(t, func(op errorfs.Op) error {
		if !writesLog(op) {
			return nil
		}
		<-release
		return errInjected
	}, nil)
	l, err := s.RaftLog(1)
	must(t, err)
	armed.Store(true)
	must(t, l.StartStoring(storagetest.Entries(1, 1, 1, 1)))
	close(release)
	wantErr(t, l.AwaitSynced(1), errInjected)
	wantErr(t, received(t, fatal), errInjected)

	armed.Store(false)
	wantErr(t, s.Close(), storage.ErrFailed)
	wantErr(t, l.AwaitSynced(1), errInjected) // also when the sync has long ended
}

func TestHangingSyncOfStartedEntries(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	s, armed, fatal := hangingStore(t, release)
	l, err := s.RaftLog(1)
	must(t, err)
	armed.Store(true)
	must(t, l.StartStoring(storagetest.Entries(1, 1, 1, 1)))
	wantErr(t, l.AwaitSynced(1), storage.ErrLogWriteDeadline)
	wantErr(t, received(t, fatal), storage.ErrLogWriteDeadline)
	if s.LogStalled() == 0 {
		t.Error("the log does not count as stalled")
	}
}
