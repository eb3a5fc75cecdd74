package storage_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/storage/storagetest"
)

// TestExpectAbsentChangesNoAnswer: two groups get the same random writes, one expects keys to be absent and one does not. Keys are drawn at random, and rise; memtables are
// small, so that views come and go; batches are dropped, and the group is opened again with writes that are not flushed.
func TestExpectAbsentChangesNoAnswer(t *testing.T) {
	s := storagetest.Open(t, storage.Options{Dir: "absence", FS: vfs.NewMem(), NoSync: true, MemTableBytes: 256 << 10})
	expecting, plain := s.State(1), s.State(2)
	must(t, expecting.ExpectAbsent('a', 'r', 0xff))
	random := rand.New(rand.NewPCG(1, 2))
	rising, proven := 0, 0
	key := func() []byte {
		switch random.IntN(4) {
		case 0:
			return []byte(fmt.Sprintf("a%04d", random.IntN(20_000)))
		case 1:
			return []byte(fmt.Sprintf("\xff%04d", random.IntN(20_000)))
		case 2:
			return []byte(fmt.Sprintf("b%d", random.IntN(400)))
		}
		rising++
		return []byte(fmt.Sprintf("r%09d", rising-random.IntN(3)*random.IntN(2000)))
	}
	for round := uint64(1); round <= 1500; round++ {
		x, y := expecting.NewBatch(), plain.NewBatch()
		for range 40 {
			k := key()
			if x.ProvesAbsent(k) {
				proven++
			}
			same(t, k, x, y)
			if random.IntN(4) == 0 {
				must(t, x.Delete(k))
				must(t, y.Delete(k))
			} else {
				v := bytes.Repeat([]byte{byte(random.IntN(256))}, random.IntN(300))
				must(t, x.Set(k, v))
				must(t, y.Set(k, v))
			}
			same(t, k, x, y)
		}
		if random.IntN(10) > 0 {
			x.SetApplied(round)
			y.SetApplied(round)
			must(t, x.Commit())
			must(t, y.Commit())
		}
		x.Close()
		y.Close()
		switch random.IntN(100) {
		case 0:
			must(t, s.Flush(t.Context()))
		case 1:
			must(t, expecting.ExpectAbsent('a', 'r', 0xff))
		}
	}
	if proven < 10_000 {
		t.Errorf("only %d absent keys were proven", proven)
	}
}

// TestAbsence: a key that nobody wrote is proven absent, wherever the others are; one that was written never is, until it was deleted and that is flushed.
func TestAbsence(t *testing.T) {
	s := storagetest.OpenMem(t)
	st := s.State(1)
	commit := func(index uint64, change func(b *storage.Batch) error) {
		t.Helper()
		b := st.NewBatch()
		defer b.Close()
		must(t, change(b))
		b.SetApplied(index)
		must(t, b.Commit())
	}
	proven := func(when, key string, want bool) {
		t.Helper()
		b := st.NewBatch()
		defer b.Close()
		if got := b.ProvesAbsent([]byte(key)); got != want {
			t.Errorf("%s: %s is proven absent: %v, want %v", when, key, got, want)
		}
	}
	flush := func() {
		t.Helper()
		must(t, s.Flush(t.Context()))
		must(t, s.DropViews()) // the loop does it, a moment later
	}
	commit(1, func(b *storage.Batch) error { return b.Set([]byte("k5"), []byte("v")) })
	must(t, st.ExpectAbsent('k'))
	proven("while older batches are not flushed", "k6", false)
	flush()
	for _, k := range []string{"k4", "k6"} {
		proven("flushed", k, true)
	}
	proven("flushed", "k5", false)
	proven("of another kind", "l", false)
	commit(2, func(b *storage.Batch) error { return b.Set([]byte("k6"), nil) })
	proven("written", "k6", false)
	proven("written", "k7", true)
	flush()
	proven("written and flushed", "k6", false)
	commit(3, func(b *storage.Batch) error { return b.Delete([]byte("k6")) })
	flush()
	flush()
	proven("deleted and flushed", "k6", true)
	proven("deleted and flushed", "k5", false)
}

// TestAbsenceFollowsInstall: what was absent before another state was installed may be in that one.
func TestAbsenceFollowsInstall(t *testing.T) {
	from := source(t)
	s, _ := target(t, vfs.NewMem())
	st := s.State(1)
	must(t, s.Flush(t.Context()))
	must(t, st.ExpectAbsent('m', 'n', 'o'))
	want := content(t, from, 1)
	delete(want, "")
	absent := 0
	read := func(check func(k, v string, got []byte, ok bool)) {
		t.Helper()
		b := st.NewBatch()
		defer b.Close()
		for k, v := range want {
			if b.ProvesAbsent([]byte(k)) {
				absent++
			}
			got, ok, err := b.Get([]byte(k))
			must(t, err)
			check(k, v, got, ok)
		}
	}
	read(func(string, string, []byte, bool) {})
	if absent == 0 {
		t.Fatal("nothing was proven absent before the install")
	}
	must(t, receive(t, s, 1, exported(t, from, 1), mark))
	_, err := s.Install(1)
	must(t, err)
	read(func(k, v string, got []byte, ok bool) {
		if !ok || string(got) != v {
			t.Fatalf("%s: %v, %d bytes, want %d", k, ok, len(got), len(v))
		}
	})
}

// The flush loop drops the views of every group at any moment, also while a group is being set up. Only the race
// detector makes this test fail.
func TestExpectAbsentBesideTheFlushLoop(t *testing.T) {
	s := storagetest.OpenMem(t)
	st := s.State(1)
	var loop sync.WaitGroup
	loop.Go(func() {
		for range 100 {
			if err := s.DropViews(); err != nil {
				t.Error(err)
			}
		}
	})
	for range 100 {
		must(t, st.ExpectAbsent('a', 'b'))
	}
	loop.Wait()
	b := st.NewBatch()
	defer b.Close()
	if !b.ProvesAbsent([]byte("b1")) {
		t.Error("a key that was never written is not proven absent")
	}
}
