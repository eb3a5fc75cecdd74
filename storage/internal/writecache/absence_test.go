package writecache

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
)

// Two groups get the same random writes, and only one expects keys to be absent. Some keys are random and some rise.
// Memtables are small, so views come and go. Some batches are dropped, and ExpectAbsent is called again while writes
// are not flushed.
func TestExpectAbsentChangesNoAnswer(t *testing.T) {
	s := newTestStore(t)
	expecting, plain := s.group(1), s.group(2)
	must(t, expecting.ExpectAbsent(0, 'a', 'r', 0xff))
	applied := uint64(0)
	random := rand.New(rand.NewPCG(1, 2))
	rising, proven := 0, uint64(0)
	rounds := uint64(1500)
	if testing.Short() {
		rounds = 300
	}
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
	for round := uint64(1); round <= rounds; round++ {
		x, y := newBatch(expecting), newBatch(plain)
		for range 40 {
			k := key()
			if expecting.ProvesAbsent(k) {
				proven++
			}
			same(t, k, x, y)
			if random.IntN(4) == 0 {
				x.Delete(k)
				y.Delete(k)
			} else {
				v := bytes.Repeat([]byte{byte(random.IntN(256))}, random.IntN(300))
				x.Set(k, v)
				y.Set(k, v)
			}
			same(t, k, x, y)
		}
		if random.IntN(10) > 0 {
			must(t, x.Commit(round))
			must(t, y.Commit(round))
			applied = round
		}
		must(t, x.Reset())
		must(t, y.Reset())
		switch choice := random.IntN(100); {
		case choice == 0:
			s.flush()
		case choice == 1:
			must(t, expecting.ExpectAbsent(applied, 'a', 'r', 0xff))
		case choice < 20:
			must(t, expecting.DropViews())
		}
	}
	if proven < rounds*20/3 {
		t.Errorf("only %d absent keys were proven", proven)
	}
}

// A key that nobody wrote is proven absent, wherever the others are. One that was written is not, until it has been
// deleted and that is flushed.
func TestAbsence(t *testing.T) {
	s := newTestStore(t)
	c := s.group(1)
	proven := func(when, key string, want bool) {
		t.Helper()
		if got := c.ProvesAbsent([]byte(key)); got != want {
			t.Errorf("%s: %s is proven absent: %v, want %v", when, key, got, want)
		}
	}
	commit(t, c, 1, func(b *Batch) { b.Set([]byte("k5"), []byte("v")) })
	must(t, c.ExpectAbsent(1, 'k'))
	proven("while older batches are not flushed", "k6", false)
	s.flush()
	for _, k := range []string{"k4", "k6"} {
		proven("flushed", k, true)
	}
	proven("flushed", "k5", false)
	proven("of another kind", "l", false)
	commit(t, c, 2, func(b *Batch) { b.Set([]byte("k6"), nil) })
	proven("written", "k6", false)
	proven("written", "k7", true)
	s.flush()
	proven("written and flushed", "k6", false)
	commit(t, c, 3, func(b *Batch) { b.Delete([]byte("k6")) })
	s.flush()
	s.flush()
	proven("deleted and flushed", "k6", true)
	proven("deleted and flushed", "k5", false)
}

// The flush loop drops the views of every group at any moment, also while a group is being set up. Only the race
// detector makes this test fail.
func TestExpectAbsentBesideTheFlushLoop(t *testing.T) {
	c := newTestStore(t).group(1)
	var loop sync.WaitGroup
	loop.Go(func() {
		for range 100 {
			if err := c.DropViews(); err != nil {
				t.Error(err)
			}
		}
	})
	for range 100 {
		must(t, c.ExpectAbsent(0, 'a', 'b'))
	}
	loop.Wait()
	if !c.ProvesAbsent([]byte("b1")) {
		t.Error("a key that was never written is not proven absent")
	}
}
