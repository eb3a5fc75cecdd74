package storage

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/test/support/testscale"
)

type rangeReader interface {
	Get(key []byte) ([]byte, bool, error)
	Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error
}

// sharedRun drives a group whose commits share writes, beside a map of its state at every index.
type sharedRun struct {
	*testing.T
	random  *rand.Rand
	disk    *vfs.MemFS
	store   *Store
	state   *State
	history []map[string]string
}

func (r *sharedRun) check(err error) {
	r.Helper()
	must(r, err)
}

func (r *sharedRun) open() {
	var err error
	r.store, err = Open(Options{Dir: "d", FS: r.disk, MemTableBytes: 1 << 20, GroupCacheBytes: 24 << 10, Logger: slog.New(slog.DiscardHandler)})
	r.check(err)
	r.state = r.store.State(1)
	r.state.KeepRecent('a')
	r.state.KeepLasting('b')
	r.check(r.state.ExpectAbsent('b'))
}

func newSharedRun(t *testing.T, seed uint64) *sharedRun {
	r := &sharedRun{T: t, random: rand.New(rand.NewPCG(seed, 0)), disk: vfs.NewCrashableMem(), history: []map[string]string{{}}}
	r.open()
	t.Cleanup(func() { r.check(r.store.Close()) })
	return r
}

func (r *sharedRun) key() string {
	return fmt.Sprintf("%c%02d", 'a'+r.random.IntN(4), r.random.IntN(25))[:1+r.random.IntN(3)]
}

func (r *sharedRun) compareRange(from rangeReader, state map[string]string, lower, upper string) {
	r.Helper()
	got, want := map[string]string{}, maps.Clone(state)
	maps.DeleteFunc(want, func(k, _ string) bool { return k < lower || upper != "" && k >= upper })
	reverse, last := r.random.IntN(2) == 0, ""
	r.check(from.Scan([]byte(lower), []byte(upper), reverse, func(k, v []byte) (bool, error) {
		if string(k) == last || last != "" && string(k) < last != reverse {
			r.Errorf("%s follows %s", k, last)
		}
		last = string(k)
		got[string(k)] = string(v)
		return true, nil
	}))
	if !maps.Equal(got, want) {
		r.Fatalf("%T at %d, [%s, %s):\n got %.9v\nwant %.9v", from, len(r.history), lower, upper, got, want)
	}
}

func (r *sharedRun) read(from rangeReader, state map[string]string) {
	r.Helper()
	key := r.key()
	got, found, err := from.Get([]byte(key))
	if want, ok := state[key]; err != nil || found != ok || string(got) != want {
		r.Fatalf("%T at %d, %s: %.9q %v %v, want %.9q %v", from, len(r.history), key, got, found, err, want, ok)
	}
	if _, ok := from.(*Batch); ok {
		r.compareRange(from, state, key, []string{string(key[0] + 1), key[:1] + r.key()[1:]}[r.random.IntN(2)])
	}
	if r.random.IntN(25) == 0 {
		r.compareRange(from, state, key, r.key())
	}
}

func (r *sharedRun) batch() {
	before := r.history[len(r.history)-1]
	b, next := r.state.NewBatch(), maps.Clone(before)
	defer b.Close()
	for range 1 + r.random.IntN(4) {
		key, value := r.key(), strings.Repeat(fmt.Sprint(len(r.history), " "), r.random.IntN(1<<r.random.IntN(12)))
		_, exists := next[key]
		next[key] = value
		switch choice := r.random.IntN(5); {
		case choice < 2:
			delete(next, key)
			r.check(b.Delete([]byte(key)))
		case choice < 4 && !exists:
			r.check(cmp.Or(b.NoteAbsent([]byte(key)), b.Set([]byte(key), []byte(value))))
		default:
			r.check(cmp.Or(b.Fetch([][]byte{[]byte(r.key())}), b.Set([]byte(key), []byte(value))))
		}
		r.read(b, next)
		r.read(r.state, before)
	}
	if r.random.IntN(10) > 0 {
		b.SetApplied(uint64(len(r.history)))
		r.check(b.Commit())
		r.history = append(r.history, next)
	}
}

// crash loses power after Pebble has flushed by itself, as it does when a memtable is full.
func (r *sharedRun) crash() {
	r.check(cmp.Or(engineOf(r.store).state.Flush(), r.store.refreshDurable()))
	durable := r.state.DurableApplied()
	r.disk = r.disk.CrashClone(vfs.CrashCloneCfg{})
	r.check(r.store.Close())
	r.open()
	applied, err := r.state.Applied()
	if err != nil || applied < durable {
		r.Fatalf("at %d after a crash, %d was durable: %v", applied, durable, err)
	}
	r.history = r.history[:applied+1]
	r.compareRange(r.state, r.history[applied], "", "")
}

func TestSharedCommitsAgainstAModel(t *testing.T) {
	testscale.Check(t)
	seeds, batches := uint64(4), 3000
	if testing.Short() {
		seeds, batches = 1, 250
	}
	for seed := range seeds {
		r := newSharedRun(t, seed)
		for range batches {
			r.batch()
			switch applied := uint64(len(r.history) - 1); r.random.IntN(150) {
			case 0:
				r.crash()
			case 1:
				if r.check(r.store.Flush(t.Context())); r.state.DurableApplied() != applied {
					t.Fatalf("%d is durable after a flush at %d", r.state.DurableApplied(), applied)
				}
			case 2:
				s := r.state.NewSnapshot()
				r.batch()
				r.compareRange(s, r.history[applied], "", "")
				r.check(s.Close())
			case 3:
				e, err := r.store.Export(t.Context(), 1, nil, nil)
				if r.check(err); e.Applied() != applied {
					t.Fatalf("an export at %d has %d", applied, e.Applied())
				}
				r.check(e.Close())
			}
		}
	}
}

// Readers write the commits out at any moment, also in the middle of a batch.
func TestSharedCommitsBesideReaders(t *testing.T) {
	r := newSharedRun(t, 1)
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	reader.Go(func() {
		for ctx.Err() == nil {
			known, _ := r.state.Applied()
			_, _, errGet := r.state.Get([]byte("a"))
			s := r.state.NewSnapshot()
			if applied, err := s.Applied(); cmp.Or(errGet, err, s.Close()) != nil || applied < known {
				t.Errorf("a snapshot after %d is at %d: %v", known, applied, err)
			}
		}
	})
	batches := 3000
	if testing.Short() {
		batches = 300
	}
	for range batches {
		r.batch()
	}
}
