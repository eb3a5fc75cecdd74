package storage_test

import (
	"cmp"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
	"github.com/sealane/sealane/test/support/testscale"
)

func keepScanning(_, _ []byte) (bool, error) { return true, nil }

func TestCloseWaitsForAScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storagetest.OpenMem(t)
		fill(t, s, 1, 10, "a", 1)
		closed := make(chan error, 1)
		err := s.State(1).Scan(nil, nil, false, func(k, _ []byte) (bool, error) {
			go func() { closed <- s.Close() }()
			synctest.Wait()
			if len(closed) > 0 {
				t.Fatalf("Close returned during a scan: %v", <-closed)
			}
			_, _, err := s.State(1).Get(k)
			wantErr(t, err, storage.ErrClosed)
			return true, nil
		})
		wantErr(t, err, storage.ErrClosed)
		must(t, <-closed)
	})
}

func TestHandlesOutliveClose(t *testing.T) {
	s := storagetest.OpenMem(t)
	fill(t, s, 1, 10, "a", 1)
	before, batch := s.State(1).NewSnapshot(), s.State(1).NewBatch()
	must(t, batch.Scan(nil, nil, false, keepScanning))
	must(t, s.Close())
	for _, snap := range []*storage.Snapshot{before, s.State(1).NewSnapshot()} {
		_, _, err := snap.Get([]byte("k"))
		wantErr(t, err, storage.ErrClosed)
		_, err = snap.Applied()
		wantErr(t, err, storage.ErrClosed)
		wantErr(t, snap.Scan(nil, nil, false, keepScanning), storage.ErrClosed)
		must(t, snap.Close())
	}
	wantErr(t, batch.Scan(nil, nil, false, keepScanning), storage.ErrClosed)
	batch.Close()
}

// everyUse returns one call for each way into the databases.
func everyUse(t *testing.T, s *storage.Store) []func() error {
	fill(t, s, 1, 10, "a", 1)
	st, key := s.State(1), []byte("k")
	log, err := s.RaftLog(1)
	must(t, cmp.Or(err, st.ExpectAbsent('k')))
	must(t, log.StoreLogs(storagetest.Entries(1, 1, 3, 1)))
	return []func() error{
		func() error { _, _, err := st.Get(key); return err },
		func() error { return st.Scan(nil, nil, false, keepScanning) },
		func() error { return log.GetLog(1, new(raft.Log)) },
		func() error { return s.SetNote("n", 1) },
		func() error { _, _, err := s.Note("n"); return err },
		func() error { _, _, err := s.LoadSnapshotMarker(1); return err },
		func() error { s.Metrics(); _, err := s.Groups(); return err },
		func() error { return s.Flush(t.Context()) },
		func() error {
			snap := st.NewSnapshot()
			_, err := snap.Applied()
			return cmp.Or(err, snap.Close())
		},
		func() error {
			e, err := s.Export(t.Context(), 1, nil, nil)
			if err != nil {
				return err
			}
			return e.Close()
		},
		func() error {
			b := st.NewBatch()
			defer b.Close()
			applied, err := st.Applied()
			b.SetApplied(applied + 1)
			_, _, errGet := b.Get(key)
			return cmp.Or(err, errGet, b.Fetch([][]byte{[]byte("x")}), b.Scan(nil, nil, false, keepScanning), b.Commit())
		},
	}
}

func TestCloseDuringEveryUse(t *testing.T) {
	testscale.Check(t)
	for range unlessShort(5, 1) {
		opts := storagetest.Options(t, vfs.NewMem())
		opts.SetRingEntries(1)
		s := storagetest.Open(t, opts)
		var started, ended sync.WaitGroup
		for i, use := range everyUse(t, s) {
			started.Add(1)
			ended.Go(func() {
				err := use()
				started.Done()
				for err == nil {
					err = use()
				}
				if !errors.Is(err, storage.ErrClosed) {
					t.Errorf("use %d: %v, want ErrClosed", i, err)
				}
			})
		}
		started.Wait()
		err := s.Close()
		ended.Wait()
		must(t, err)
	}
}
