package storage_test

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

func always() bool { return true }

// scrub scrubs group 1, and the log.
func (f *filledStore) scrub(ctx context.Context, hurry func() bool) error {
	u := storage.Urgency{Hurry: hurry, OutOfTime: hurry}
	if err := f.store.ScrubState(ctx, []uint32{1}, u); err != nil {
		return err
	}
	return f.store.ScrubLog(ctx, u)
}

// secretOf returns bytes that do not compress, so that a file holds them as they are.
func secretOf(size int) []byte {
	secret := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(secret)
	return secret
}

// change commits one batch to group 1, and flushes it.
func (f *filledStore) change(write func(b *storage.Batch) error) {
	f.applied++
	b := f.store.State(1).NewBatch()
	defer b.Close()
	must(f.t, write(b))
	b.SetApplied(f.applied)
	must(f.t, b.Commit())
	must(f.t, f.store.Flush(f.t.Context()))
}

func (f *filledStore) filesWith(secret []byte) []string {
	return storagetest.FilesWith(f.t, f.opts.FS, f.opts.Dir, secret[:32])
}

// Each case leaves a value in another kind of place, where no ordinary compaction would remove it soon.
func TestScrubRemovesWhatWasDeleted(t *testing.T) {
	key := numbered('q', 1)
	remove := func(f *filledStore) { f.change(func(b *storage.Batch) error { return b.Delete(key) }) }
	for name, erase := range map[string]func(f *filledStore){
		"deleted":     remove,
		"overwritten": func(f *filledStore) { f.change(func(b *storage.Batch) error { return b.Set(key, []byte{1}) }) },
		"kept by a snapshot through a compaction": func(f *filledStore) {
			snapshot := f.store.State(1).NewSnapshot()
			remove(f)
			f.store.CompactState(f.t)
			time.AfterFunc(time.Minute, func() { _ = snapshot.Close() })
		},
		"pinned by an export": func(f *filledStore) {
			e, err := f.store.Export(f.t.Context(), 0, nil, nil)
			must(f.t, err)
			f.t.Cleanup(func() {
				_, err := io.ReadAll(e)
				wantErr(f.t, err, storage.ErrBusy)
				must(f.t, e.Close())
			})
			remove(f)
		},
		"replaced by an install": func(f *filledStore) {
			f.store.CompactState(f.t)
			other := storagetest.Open(f.t, storagetest.Options(f.t, vfs.NewMem()))
			fill(f.t, other, 1, 3, "new", 9000)
			must(f.t, receive(f.t, f.store, 1, exported(f.t, other, 1), storage.SnapshotMarker{Index: 9000, Term: 1}))
			_, err := f.store.Install(1)
			must(f.t, err)
		},
	} {
		for _, size := range []int{100, 5000} { // in a table, and in a blob file
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f, secret := newSmallStore(t), secretOf(size)
					f.change(func(b *storage.Batch) error { return b.Set(key, secret) })
					kept := content(t, f.store, 0)
					erase(f)
					if len(f.filesWith(secret)) == 0 {
						t.Fatal("the value is gone without a scrub")
					}
					must(t, f.scrub(t.Context(), always))
					if files := f.filesWith(secret); len(files) > 0 {
						t.Errorf("%v hold the value of %d bytes", files, size)
					}
					sameContent(t, "the other group", content(t, f.store, 0), kept)
				})
			})
		}
	}
}

// newSmallStore has two groups whose values share a blob file with whatever is committed next.
func newSmallStore(t *testing.T) *filledStore {
	f := &filledStore{t: t, opts: storagetest.Options(t, vfs.NewMem()), applied: 1}
	f.store = storagetest.Open(t, f.opts)
	fill(t, f.store, 0, 200, "zero", 1)
	fill(t, f.store, 1, 200, "one", 1)
	return f
}

// A write-ahead log that Pebble has reused keeps its old tail.
func TestScrubRemovesTruncatedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, secret := newSmallStore(t), secretOf(5000)
		log, err := f.store.RaftLog(1)
		must(t, err)
		for index, data := range [][]byte{make([]byte, 50_000), secret, secretOf(4000)} {
			must(t, log.StoreLog(&raft.Log{Index: uint64(index + 1), Term: 1, Data: data}))
		}
		f.applied = 2
		f.change(func(*storage.Batch) error { return nil })
		must(t, log.DeleteRange(1, 2))
		if f.after(time.Minute); len(f.filesWith(secret)) == 0 {
			t.Fatal("the entry is gone without a scrub")
		}
		must(t, f.scrub(t.Context(), always))
		if files := f.filesWith(secret); len(files) > 0 {
			t.Errorf("%v hold the entry", files)
		}
		must(t, f.store.Close())
		f.opts.Refillable = func([]byte) bool { return false } // so that Open checks everything
		log, err = storagetest.Open(t, f.opts).RaftLog(1)
		must(t, err)
		var last raft.Log
		if must(t, log.GetLog(3, &last)); !bytes.Equal(last.Data, secretOf(4000)) {
			t.Error("the entry that was to stay has changed")
		}
	})
}

func TestScrubWaitsForAnExportUnlessItHurries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSmallStore(t)
		must(t, f.store.Flush(t.Context()))
		e, err := f.store.Export(t.Context(), 0, nil, nil)
		must(t, err)
		f.change(func(b *storage.Batch) error { return b.Delete([]byte("one/000007")) })
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		never := func() bool { return false }
		wantErr(t, f.scrub(ctx, never), context.DeadlineExceeded)
		_, err = io.ReadAll(e)
		must(t, err)
		must(t, f.scrub(t.Context(), never)) // an export that was read to its end pins nothing
		must(t, e.Close())
	})
}

func TestScrubLeavesTheTablesOfOtherGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &filledStore{t: t, opts: storagetest.Options(t, vfs.NewMem()), applied: 1}
		f.opts.TableBytes = 64 << 10
		f.store = storagetest.Open(t, f.opts)
		noise := rand.NewChaCha8([32]byte{})
		// writeOther spreads small values, which stay in the tables, over the whole range of group 2.
		writeOther := func(applied uint64, count int) {
			b := f.store.State(2).NewBatch()
			for range count {
				value := make([]byte, 200)
				_, _ = noise.Read(value)
				must(t, b.Set(value[:8], value))
			}
			commitAt(t, b, applied)
		}
		writeOther(1, 40_000)
		key, secret := numbered('q', 1), secretOf(100)
		f.change(func(b *storage.Batch) error { return b.Set(key, secret) })
		f.store.CompactState(t)
		writeOther(2, 500)
		f.change(func(b *storage.Batch) error { return b.Delete(key) })

		before := f.store.Metrics().State
		must(t, f.scrub(t.Context(), always))
		if files := f.filesWith(secret); len(files) > 0 {
			t.Errorf("%v hold the value", files)
		}
		if written := f.store.Metrics().State.CompactedBytes - before.CompactedBytes; written > before.DiskBytes/2 {
			t.Errorf("the scrub wrote %d bytes of a state of %d", written, before.DiskBytes)
		}
	})
}

func TestScrubInAHurryAsksALongReadToGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSmallStore(t)
		snapshot := f.store.State(0).NewSnapshot()
		f.change(func(b *storage.Batch) error { return b.Delete([]byte("one/000007")) })
		var hurry atomic.Bool
		scrubbed := make(chan error, 1)
		go func() { scrubbed <- f.scrub(t.Context(), hurry.Load) }()
		if time.Sleep(time.Hour); snapshot.DelaysScrub() {
			t.Error("a scrub that has time asks the read to give up")
		}
		hurry.Store(true)
		if time.Sleep(time.Second); !snapshot.DelaysScrub() {
			t.Error("a scrub in a hurry does not ask the read to give up")
		}
		must(t, snapshot.Close())
		must(t, <-scrubbed)
	})
}

func TestExportThatPinsTooMuchIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFilledStore(t)
		e, err := f.store.Export(t.Context(), 1, nil, nil)
		must(t, err)
		defer func() { must(t, e.Close()) }()
		f.store.LimitPinned(0) // nothing is pinned yet
		f.deleteAllBut(filledValues)
		f.after(2 * time.Minute)
		f.store.LimitPinned(2 * filledBytes)
		_, err = io.CopyN(io.Discard, e, 1<<20)
		must(t, err)
		if got := f.after(time.Second).State.DiskBytes; got < filledBytes/2 {
			t.Fatalf("the export pins only %d bytes", got)
		}
		f.store.LimitPinned(filledBytes / 4)
		_, err = io.ReadAll(e)
		wantErr(t, err, storage.ErrBusy)
		if got := f.after(time.Minute).State.DiskBytes; got > filledBytes/4 {
			t.Errorf("%d bytes are left after the interruption", got)
		}
	})
}

// The second pass must give the bytes that the first has measured, whatever the shared compressors did in between.
// Values that compress by about a fifth are where an adaptive choice would waver.
func TestExportsOfOneStateAreEqual(t *testing.T) {
	s := storagetest.Open(t, storagetest.Options(t, vfs.NewMem()))
	random := rand.New(rand.NewPCG(1, 2))
	for group := range uint32(2) {
		b := s.State(group).NewBatch()
		for n := range 1500 {
			value, alphabet := make([]byte, 1+random.IntN(4000)), 40+n/10
			for i := range value {
				value[i] = byte(random.IntN(alphabet))
			}
			must(t, b.Set(numbered('p', n), value))
		}
		commitAt(t, b, 1)
	}
	first := exported(t, s, 1)
	exported(t, s, 0)
	if !bytes.Equal(exported(t, s, 1), first) {
		t.Error("two exports of one state differ")
	}
}
