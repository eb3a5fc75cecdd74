package storage_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// randomReads makes the same reads of any state, in no order and inside one another, and returns all that they found.
func randomReads(s *storage.Snapshot) (found []string, err error) {
	random := rand.New(rand.NewPCG(3, 4))
	key := func() []byte { return numbered("abc"[random.IntN(3)], random.IntN(600)) }
	var read func(depth int) error
	read = func(depth int) error {
		if depth == 2 || random.IntN(2) == 0 {
			value, ok, err := s.Get(key())
			found = append(found, fmt.Sprint(ok, value == nil, value))
			return err
		}
		return s.Scan(key(), key(), random.IntN(2) == 0, func(k, v []byte) (bool, error) {
			found = append(found, fmt.Sprint(k, v))
			return random.IntN(5) > 0, read(depth + 1)
		})
	}
	for range 500 {
		err = errors.Join(err, read(0))
	}
	return found, err
}

// The iterators that Verify keeps between reads give the answers of an ordinary snapshot.
func TestChecksOfVerifyReadWhatTheStoreReads(t *testing.T) {
	f := &filledStore{t: t, opts: storagetest.Options(t, vfs.NewMem())}
	f.store = storagetest.Open(t, f.opts)
	random := rand.New(rand.NewPCG(1, 2))
	for range 6 { // each flush is a level of its own
		f.change(func(b *storage.Batch) (err error) {
			for range 300 {
				key := numbered("ab"[random.IntN(2)], random.IntN(500))
				if random.IntN(3) == 0 {
					err = errors.Join(err, b.Delete(key))
				} else {
					err = errors.Join(err, b.Set(key, secretOf(100*random.IntN(5))))
				}
			}
			return err
		})
	}
	snapshot := f.store.State(1).NewSnapshot()
	want, err := randomReads(snapshot)
	must(t, errors.Join(err, snapshot.Close(), f.store.Close()))
	var got []string
	report, err := storage.VerifyFS(t.Context(), f.opts.FS, f.opts.Dir, nil,
		func(_ context.Context, _ uint32, state *storage.Snapshot) []error {
			got, err = randomReads(state)
			must(t, err)
			return nil
		})
	must(t, err)
	if !report.OK() || !slices.Equal(got, want) {
		t.Errorf("%d reads differ from the store's %d; problems: %v", len(got), len(want), report.Problems)
	}
}
