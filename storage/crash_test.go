package storage_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
	"github.com/sealane/sealane/test/support/testscale"

	"github.com/sealane/sealane/test/support/testcheck"
)

const crashGroups = 3

// crashPoint is a disk as a loss of power leaves it, and what must be found on it.
type crashPoint struct {
	fs   *vfs.MemFS
	want [crashGroups]expectation
}

// TestCrashAtEveryWrite runs three groups through a fixed sequence, takes the disk as a crash would leave it before each write of any
// file, with none, some or all of the unsynced data, and opens each. Checked without the remedies: with NoSync (acknowledged entries
// lost), with the vote written in two steps (candidate of another term), with the applied index in a batch of its own (state ahead of its
// index), with truncation not cut at the durable index (ErrLogGap), each fails here.
func TestCrashAtEveryWrite(t *testing.T) {
	testscale.Check(t)
	for _, unsynced := range []int{0, 40, 100} {
		t.Run(fmt.Sprint(unsynced), func(t *testing.T) { crashAtEveryWrite(t, unsynced) })
	}
}

func crashAtEveryWrite(t *testing.T, unsynced int) {
	disk := vfs.NewCrashableMem()
	var models [crashGroups]*groupModel
	for g := range models {
		models[g] = newGroupModel(uint32(g))
	}
	var mu sync.Mutex
	var points []crashPoint
	rng := rand.New(rand.NewPCG(uint64(unsynced), 2))
	armed := true
	fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if !armed {
			return nil
		}
		p := crashPoint{}
		for g, m := range models {
			m.mu.Lock()
			p.want[g] = m.frozenLocked()
		}
		p.fs = disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: unsynced, RNG: rng})
		for _, m := range models {
			m.mu.Unlock()
		}
		points = append(points, p)
		return nil
	}))
	opts := storagetest.Options(t, fs)
	opts.MemTableBytes = 64 << 10
	opts.SetRingEntries(4)
	runModels(t, opts, models[:], 130)
	mu.Lock()
	armed = false
	mu.Unlock()
	if len(points) < 200 {
		t.Fatalf("only %d writes", len(points))
	}
	for i := 0; i < len(points); i += crashStride {
		opts.FS = points[i].fs
		checkPoint(t, i, opts, points[i])
	}
	t.Logf("%d crash points", len(points))
}

// runModels opens the store, lets the groups take steps in turn, and closes it.
func runModels(t *testing.T, opts storage.Options, models []*groupModel, steps int) {
	t.Helper()
	store := storagetest.Open(t, opts)
	for _, m := range models {
		must(t, m.attach(store))
	}
	rng := rand.New(rand.NewPCG(7, 7))
	for i := range steps {
		if err := models[i%len(models)].step(rng); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	must(t, store.Close())
}

func checkPoint(t *testing.T, number int, opts storage.Options, p crashPoint) {
	t.Helper()
	store, err := storage.Open(opts)
	if err != nil {
		t.Fatalf("crash point %d: open: %v", number, err)
	}
	defer func() {
		if err := store.Close(); err != nil {
			t.Errorf("crash point %d: close: %v", number, err)
		}
	}()
	for g := range p.want {
		m := newGroupModel(uint32(g))
		m.check(t, store, p.want[g])
		if err := m.append(2); err != nil { // the group still works
			t.Fatalf("crash point %d: %v", number, err)
		}
	}
}

// TestCrashRepeatedly runs groups concurrently, cuts the power at a random moment, reopens what is left and continues,
// many times over.
func TestCrashRepeatedly(t *testing.T) {
	disk := storagetest.NewDisk(t, 11)
	disk.Change = func(o *storage.Options) { o.MemTableBytes = 64 << 10 }
	var models [crashGroups]*groupModel
	for g := range models {
		models[g] = newGroupModel(uint32(g))
	}
	store := disk.MustOpen()
	rng := rand.New(rand.NewPCG(5, 5))
	for round := range unlessShort(25, 3) {
		for _, m := range models {
			must(t, m.attach(store))
		}
		want := runUntilCrash(t, disk, models[:], rng, round)
		store = disk.MustOpen()
		for g, m := range models {
			m.check(t, store, want[g])
		}
	}
}

// runUntilCrash runs one goroutine per group and crashes the disk after a random number of steps.
func runUntilCrash(t *testing.T, disk *storagetest.Disk, models []*groupModel, rng *rand.Rand, round int) []expectation {
	t.Helper()
	var stop atomic.Bool
	var steps atomic.Int64
	limit := int64(20 + rng.IntN(300))
	reached := make(chan struct{})
	var wg sync.WaitGroup
	for _, m := range models {
		own := rand.New(rand.NewPCG(uint64(round), uint64(m.group)))
		wg.Go(func() {
			for !stop.Load() {
				if err := m.step(own); err != nil {
					t.Errorf("group %d: %v", m.group, err)
					return
				}
				if steps.Add(1) == limit {
					close(reached)
				}
			}
		})
	}
	<-reached
	var want []expectation
	for _, m := range models {
		m.mu.Lock()
	}
	for _, m := range models {
		want = append(want, m.frozenLocked())
	}
	disk.Crash([]int{0, 0, 25, 75}[rng.IntN(4)])
	for _, m := range models {
		m.mu.Unlock()
	}
	stop.Store(true)
	wg.Wait()
	return want
}

// TestCrashWhileDestroying: after a crash at any write of DestroyGroup the group is whole or gone, its neighbour is untouched. Checked
// without the remedy: without the mark the state is gone first and the log that is left is refused.
func TestCrashWhileDestroying(t *testing.T) {
	disk := vfs.NewCrashableMem()
	var mu sync.Mutex
	var clones []*vfs.MemFS
	var armed bool
	rng := rand.New(rand.NewPCG(3, 3))
	fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if armed && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			clones = append(clones, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * (len(clones) % 2), RNG: rng}))
		}
		return nil
	}))
	arm := func(on bool) { mu.Lock(); defer mu.Unlock(); armed = on }
	opts := storagetest.Options(t, fs)
	store := storagetest.Open(t, opts)
	for g := range uint32(2) {
		l, err := store.RaftLog(g)
		must(t, err)
		must(t, l.StoreLogs(storagetest.Entries(g, 1, 10, 1)))
		for i := uint64(1); i <= 10; i++ {
			storagetest.Apply(t, store.State(g), i)
		}
		must(t, store.Flush(t.Context()))
		must(t, l.DeleteRange(1, 5)) // a gap is noticed if only the state goes
		must(t, l.SetUint64([]byte("CurrentTerm"), 1))
	}
	must(t, store.Flush(t.Context()))
	arm(true)
	must(t, store.DestroyGroup(1))
	arm(false)
	gone := 0
	for i, clone := range clones {
		opts.FS = clone
		s := storagetest.Open(t, opts)
		groups, err := s.Groups()
		must(t, err)
		for _, g := range groups {
			if _, err := s.RaftLog(g); err != nil {
				t.Fatalf("crash point %d: group %d: %v", i, g, err)
			}
		}
		switch fmt.Sprint(groups) {
		case "[0]":
			gone++
		case "[0 1]":
		default:
			t.Fatalf("crash point %d: groups %v", i, groups)
		}
		must(t, s.Close())
	}
	if gone == 0 || gone == len(clones) {
		t.Fatalf("the group was gone at %d of %d crash points; the test saw only one side", gone, len(clones))
	}
}

// TestCrashWhileCreating: a first start that was interrupted anywhere can be started again. Checked without the remedy: without
// clearing what an unfinished creation left, Pebble misses its manifest at some of these points.
func TestCrashWhileCreating(t *testing.T) {
	testscale.Check(t)
	disk := vfs.NewCrashableMem()
	var mu sync.Mutex
	var clones []*vfs.MemFS
	rng := rand.New(rand.NewPCG(4, 4))
	fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			for _, unsynced := range []int{0, 30, 50, 70, 100} {
				clones = append(clones, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: unsynced, RNG: rng}))
			}
		}
		return nil
	}))
	opts := storagetest.Options(t, fs)
	storagetest.Open(t, opts)
	mu.Lock()
	taken := clones
	mu.Unlock()
	for i := 0; i < len(taken); i += unlessShort(crashStride, 47) {
		opts.FS = taken[i]
		s, err := storage.Open(opts)
		if err != nil {
			t.Fatalf("crash point %d of %d: %v", i, len(taken), err)
		}
		must(t, s.Close())
	}
}

var must = testcheck.NoError

// commitAt commits a batch as the state at a log index, and closes it.
func commitAt(t testing.TB, b *storage.Batch, index uint64) {
	t.Helper()
	b.SetApplied(index)
	must(t, b.Commit())
	b.Close()
}

var wantErr = testcheck.ErrorIs
