package storage_test

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// filledStore is a store whose groups hold values that do not compress, beside many small keys.
type filledStore struct {
	t       *testing.T
	opts    storage.Options
	store   *storage.Store
	applied uint64
}

const (
	filledGroups = 2
	filledValues = 192
	filledValue  = 64 << 10
	filledBytes  = filledGroups * filledValues * filledValue
)

func numbered(kind byte, n int) []byte { return binary.BigEndian.AppendUint32([]byte{kind}, uint32(n)) }

func newFilledStore(t *testing.T) *filledStore {
	f := &filledStore{t: t, opts: storagetest.Options(t, vfs.NewMem())}
	f.store = storagetest.Open(t, f.opts)
	noise := rand.NewChaCha8([32]byte{})
	value := make([]byte, filledValue)
	f.each(func(b *storage.Batch, n int) {
		_, _ = noise.Read(value)
		must(t, b.Set(numbered('p', n), value))
		for i := range 50 {
			must(t, b.Set(numbered('i', 50*n+i), []byte{1}))
		}
	})
	f.after(time.Minute)
	return f
}

// each commits one batch for every value of every group.
func (f *filledStore) each(write func(b *storage.Batch, n int)) {
	for n := range filledValues {
		f.applied++
		for group := range uint32(filledGroups) {
			b := f.store.State(group).NewBatch()
			write(b, n)
			commitAt(f.t, b, f.applied)
		}
	}
}

// deleteAllBut keeps one value in every so many.
func (f *filledStore) deleteAllBut(every int) {
	f.each(func(b *storage.Batch, n int) {
		if n%every != 0 {
			must(f.t, b.Delete(numbered('p', n)))
		}
	})
}

// after lets time pass, and returns the store's figures.
func (f *filledStore) after(d time.Duration) storage.Metrics {
	<-time.After(d)
	synctest.Wait()
	return f.store.Metrics()
}

func (f *filledStore) wantKept(every int) {
	for n := range filledValues {
		_, ok, err := f.store.State(1).Get(numbered('p', n))
		if must(f.t, err); ok != (n%every == 0) {
			f.t.Fatalf("value %d is there: %v", n, ok)
		}
	}
}

// Every blob file keeps some of its values here, so the files have to be rewritten too.
func TestDeletedStateIsReclaimedWithoutWrites(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFilledStore(t)
			f.deleteAllBut(4)
			if restart {
				must(t, f.store.Close())
				f.store = storagetest.Open(t, f.opts)
			}
			if got := f.after(2 * time.Minute).State.DiskBytes; got > filledBytes*2/5 {
				t.Errorf("restart %v: %d bytes are left of %d, of which a quarter is kept", restart, got, filledBytes)
			}
			f.wantKept(4)
			settled := f.after(time.Minute).State
			if idle := f.after(10 * time.Minute).State; idle.Compactions != settled.Compactions || idle.Flushes != settled.Flushes {
				t.Errorf("an idle store went from %+v to %+v", settled, idle)
			}
		})
	}
}

func TestSlowScanOfASnapshotLetsOldFilesGo(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFilledStore(t)
			f.deleteAllBut(4)
			snap := f.store.State(1).NewSnapshot()
			defer func() { must(t, snap.Close()) }()
			f.change(func(b *storage.Batch) error { return b.Set(numbered('p', filledValues/2+1), []byte("later")) })

			var values int
			var used uint64
			must(t, snap.Scan([]byte("p"), nil, reverse, func(_, _ []byte) (bool, error) {
				values++
				used = f.after(5 * time.Second).State.DiskBytes
				return true, nil
			}))
			if values != filledValues/4 || used > filledBytes*2/5 {
				t.Errorf("reverse %v: the scan saw %d values, and kept %d bytes of %d", reverse, values, used, filledBytes)
			}
		})
	}
}

func TestScanOfASnapshotRunsToItsEnd(t *testing.T) {
	for _, event := range []string{"destroy", "install", "close"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFilledStore(t)
			snap := f.store.State(1).NewSnapshot()
			var values int
			must(t, snap.Scan([]byte("p"), nil, false, func(_, _ []byte) (more bool, err error) {
				values++
				if values != filledValues/2 {
					return true, nil
				}
				switch event {
				case "destroy":
					err = f.store.DestroyGroup(1)
				case "install":
					other := newFilledStore(t)
					other.deleteAllBut(4)
					marker := storage.SnapshotMarker{Index: other.applied, Term: 1}
					must(t, receive(t, f.store, 1, exported(t, other.store, 1), marker))
					_, err = f.store.Install(1)
				case "close":
					err = snap.Close()
				}
				return true, err
			}))
			if values != filledValues {
				t.Errorf("%s: the scan saw %d values of %d", event, values, filledValues)
			}
			if event != "close" {
				must(t, snap.Close())
			}
		})
	}
}

// The first deletion frees nothing, so the estimate of garbage skips all that follow.
func TestGarbageThatTheEstimateMissesIsReclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFilledStore(t)
		f.each(func(b *storage.Batch, n int) {
			if n == 0 {
				must(t, b.Delete(numbered('p', filledValues)))
			}
			must(t, b.Delete(numbered('p', n)))
		})
		settled := f.after(2 * time.Minute).State
		if settled.DiskBytes > filledBytes/10 {
			t.Errorf("%d bytes are left of %d, all of which were deleted", settled.DiskBytes, filledBytes)
		}
		if idle := f.after(10 * time.Minute).State; idle.Compactions != settled.Compactions {
			t.Errorf("an idle store went from %+v to %+v", settled, idle)
		}
	})
}

func TestLittleGarbageWaitsUnlessTheDiskIsLow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFilledStore(t)
		before := f.store.Metrics().State
		const deleted = filledValues / 10
		f.each(func(b *storage.Batch, n int) {
			if n < deleted {
				must(t, b.Delete(numbered('p', n)))
			}
		})
		// A pass begins with a flush. This is long enough for a look, and too short for the periodic flush.
		if got := f.after(25 * time.Second).State.Flushes; got != before.Flushes {
			t.Error("a tenth of the state was worth a pass")
		}
		f.store.ReclaimUrgently(true)
		if got := f.after(3 * time.Second).State.DiskBytes; got > before.DiskBytes-deleted*filledValue {
			t.Errorf("%d bytes are left of %d on a low disk", got, before.DiskBytes)
		}
	})
}

// A low disk has every blob file rewritten that holds a little garbage. If a read kept the old files meanwhile, the
// state would nearly double when there is the least room for it.
func TestRewrittenFilesGoAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFilledStore(t)
		f.each(func(b *storage.Batch, n int) {
			if n%6 == 0 { // enough for a pass, and too little for a rewrite while there is room
				must(t, b.Delete(numbered('p', n)))
			}
		})
		before := f.after(20 * time.Second).State.DiskBytes

		must(t, f.store.State(0).ExpectAbsent('k'))
		b := f.store.State(0).NewBatch()
		_, _, err := b.Get(numbered('k', 0))
		must(t, err)
		b.Close()

		f.store.ReclaimUrgently(true)
		if got := f.after(time.Second).State.DiskBytes; got > before*9/10 {
			t.Errorf("the state went from %d to %d bytes, of which a sixth was deleted", before, got)
		}
	})
}

func TestTruncatedLogIsReclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFilledStore(t)
		must(t, f.store.Flush(t.Context()))
		data := make([]byte, filledValue)
		var logs []*storage.RaftLog
		for group := range uint32(filledGroups) {
			l, err := f.store.RaftLog(group)
			must(t, err)
			logs = append(logs, l)
		}
		for index := range uint64(filledValues) {
			for _, l := range logs {
				must(t, l.StoreLog(&raft.Log{Index: index + 1, Term: 1, Data: data}))
			}
		}
		f.after(time.Minute)
		if got := logs[0].Bytes(filledValues); got < filledBytes/4 || got > filledBytes*3/4 {
			t.Errorf("one of two equal logs takes %d of %d bytes", got, filledBytes)
		}
		must(t, logs[0].DeleteRange(1, filledValues-1))
		if got := f.after(time.Minute).Log.BlobBytes; got > filledBytes*3/4 {
			t.Errorf("%d bytes are left of %d, of which half is kept", got, filledBytes)
		}
	})
}

// smallFS reports a volume with little free space.
type smallFS struct{ vfs.FS }

func (smallFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: 128 << 20}, nil
}

// Many small flushes scatter neighbouring values over many blob files. Gathering them takes as much space as they do.
func TestValuesAreGatheredOnlyWithRoom(t *testing.T) {
	for name, c := range map[string]struct {
		fs       vfs.FS
		gathered bool
	}{"large volume": {vfs.NewMem(), true}, "small volume": {smallFS{vfs.NewMem()}, false}} {
		synctest.Test(t, func(t *testing.T) {
			f := &filledStore{t: t, store: storagetest.Open(t, storagetest.Options(t, c.fs))}
			f.after(time.Minute)
			const flushes = 200
			for n := range flushes {
				b := f.store.State(0).NewBatch()
				must(t, b.Set(numbered('p', n), make([]byte, 1000)))
				commitAt(t, b, uint64(n+1))
				must(t, f.store.Flush(t.Context()))
				synctest.Wait()
			}
			names, err := c.fs.List(c.fs.PathJoin(storagetest.Dir, "state"))
			if must(t, err); (len(names) < flushes) != c.gathered {
				t.Errorf("%s: %d files after %d flushes", name, len(names), flushes)
			}
		})
	}
}
