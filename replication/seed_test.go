package replication

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testwait"
)

const seedIndex = 1000

func seedGroup(t *testing.T, store *storage.Store, voters []string) {
	t.Helper()
	err := Seed(t.Context(), store, options(store, nil).Group, voters, seedIndex, func(b *storage.Batch) error {
		return b.Set([]byte("first"), []byte("state"))
	})
	noError(t, err)
}

func TestSeededGroupBeginsAfterItsIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClusterWith(t, 3, 3, func(c *cluster) {
			for _, r := range c.replicas {
				r.store = openStore(t, "data", vfs.NewMem())
				seedGroup(t, r.store, c.founders)
			}
		})
		acked := doMany(t, c.replicas[c.leader(t, -1)].group, 0, 5)
		for i, r := range c.replicas {
			closeGroup(t, r.group)
			seedGroup(t, r.store, c.founders) // a node does this at each start
			c.open(t, i)
		}
		c.same(t, c.leader(t, -1), acked)
		for _, r := range c.replicas {
			testwait.Until(t, "the entries follow the seed", func() bool { return r.group.Applied() > seedIndex+5 })
			if _, ok, err := r.store.State(r.group.opts.Group).Get([]byte("first")); !ok || err != nil {
				t.Errorf("%s lacks the first state: %v", r.id, err)
			}
		}
	})
}

// The founders of a shard seed it at the same moment. If one power cut made their directories look damaged, all of
// them would set every group aside, and none could be refilled.
func TestSeedSurvivesACutAtEveryWrite(t *testing.T) {
	voters := []string{"a", "b", "c"}
	cuts := cutsDuring(t, func(store *storage.Store) { seedGroup(t, store, voters) })
	if len(cuts) < 20 {
		t.Fatalf("only %d cuts", len(cuts))
	}
	for i, disk := range cuts {
		// A node may start once without seeding, because it is cut again.
		noError(t, openAsNode(t, disk).Close())
		store := openAsNode(t, disk)
		seedGroup(t, store, voters)
		group := options(store, nil).Group
		_, hasState, errState := store.State(group).Get([]byte("first"))
		marker, _, errMarker := store.LoadSnapshotMarker(group)
		if err := errors.Join(errState, errMarker, store.Close()); err != nil || !hasState || marker.Index != seedIndex {
			t.Errorf("after cut %d: state %t, marker at %d, error %v", i, hasState, marker.Index, err)
		}
	}
}

// openAsNode opens a store with the checks of a node's start.
func openAsNode(t *testing.T, fs vfs.FS) *storage.Store {
	t.Helper()
	store, err := storage.Open(storage.Options{
		Dir: "data", FS: fs, Logger: discard(), CacheBytes: 8 << 20,
		Refillable: func([]byte) bool { return false },
	})
	if err == nil {
		err = store.SetNode("a", 1)
	}
	noError(t, err)
	return store
}

// cutsDuring returns the disks that a power cut leaves before each write of some work, with and without what was not
// synced.
func cutsDuring(t *testing.T, work func(*storage.Store)) (cuts []vfs.FS) {
	disk, random := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 1))
	var mu sync.Mutex
	working := false
	setWorking := func(to bool) {
		mu.Lock()
		defer mu.Unlock()
		working = to
	}
	store := openAsNode(t, errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if working && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			for _, kept := range []int{0, 100} {
				cuts = append(cuts, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: random}))
			}
		}
		return nil
	})))
	setWorking(true)
	work(store)
	setWorking(false)
	noError(t, store.Close())
	return cuts
}
