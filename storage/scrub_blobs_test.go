package storage_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
	"github.com/sealane/sealane/test/support/testscale"
)

// storeBeside commits a secret under a key, in one blob file with a value that stays.
func (f *filledStore) storeBeside(key, secret []byte) {
	f.change(func(b *storage.Batch) error {
		must(f.t, b.Set(append(bytes.Clone(key), '+'), secretOf(4000)))
		return b.Set(key, secret)
	})
}

// lowSpaceFS has too little room for the compactions that gather scattered values, which would do the scrub's work.
type lowSpaceFS struct{ vfs.FS }

func (lowSpaceFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 100 << 20, TotalBytes: 1 << 30}, nil
}

// Each flush replaces Pebble's version, and empties the old one under a scrub that reads it without a reference. The
// flushes must fall into the scrub's walks, which take no fake time.
func TestScrubBesideFlushes(t *testing.T) {
	testscale.OnlyFull(t, "it waits in real time for the age of a blob file")
	t.Parallel()
	f, secret := &filledStore{t: t, opts: storagetest.Options(t, lowSpaceFS{vfs.NewMem()})}, secretOf(5000)
	f.store = storagetest.Open(t, f.opts)
	for n := range 300 {
		f.storeBeside(numbered('p', n), secretOf(1000))
	}
	f.storeBeside(numbered('q', 1), secret)
	f.change(func(b *storage.Batch) error { return b.Delete(numbered('q', 1)) })
	scrubbed := make(chan error)
	go func() { scrubbed <- f.scrub(t.Context(), always) }()
	for {
		select {
		case <-time.After(time.Millisecond):
			f.change(func(b *storage.Batch) error { return b.Set([]byte("busy"), []byte{1}) })
		case err := <-scrubbed:
			must(t, err)
			if files := f.filesWith(secret); len(files) > 0 {
				t.Errorf("%v hold the value after a scrub that succeeded", files)
			}
			return
		}
	}
}

// Pebble rewrites no blob file that is younger than a minute by the wall clock.
func TestScrubOfAFileFromTheFuture(t *testing.T) {
	key, secret, disk := numbered('q', 1), secretOf(5000), vfs.NewMem()
	open := func(t *testing.T, applied uint64) *filledStore {
		f := &filledStore{t: t, opts: storagetest.Options(t, disk), applied: applied}
		f.store = storagetest.Open(t, f.opts)
		return f
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(40 * 24 * time.Hour)
		open(t, 0).storeBeside(key, secret)
	})
	synctest.Test(t, func(t *testing.T) { // every bubble begins at the same time
		f := open(t, 1)
		f.change(func(b *storage.Batch) error { return b.Delete(key) })
		kept := content(t, f.store, 1)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		must(t, f.scrub(ctx, always))
		if files := f.filesWith(secret); len(files) > 0 {
			t.Errorf("%v hold the value", files)
		}
		sameContent(t, "the other value", content(t, f.store, 1), kept)
	})
}

// lowBaseFS makes the base level small, so that a few megabytes have a level between the newest tables and the last.
type lowBaseFS struct{ vfs.FS }

func (lowBaseFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 64 << 20}, nil
}

// An erasure changes keys before and behind a long history, whose tables need not be rewritten for that.
func TestScrubLeavesUnchangedTablesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, secret := &filledStore{t: t, opts: storagetest.Options(t, lowBaseFS{vfs.NewMem()})}, secretOf(100)
		f.store = storagetest.Open(t, f.opts)
		noise, value := rand.NewChaCha8([32]byte{1}), make([]byte, 250) // too short for a blob file
		for part := range 10 {
			f.change(func(b *storage.Batch) (err error) {
				for n := range 12_000 {
					_, _ = noise.Read(value)
					err = errors.Join(err, b.Set(numbered('m', 12_000*part+n), value))
				}
				return err
			})
		}
		first, last := numbered('a', 1), numbered('z', 1)
		f.change(func(b *storage.Batch) error { return errors.Join(b.Set(first, secret), b.Set(last, secret)) })
		must(t, f.scrub(t.Context(), always)) // moves everything to the last level
		tables := func() []string {
			names, err := f.opts.FS.List(f.opts.FS.PathJoin(f.opts.Dir, "state"))
			must(t, err)
			return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") })
		}
		before := tables()
		f.change(func(b *storage.Batch) error { return errors.Join(b.Delete(first), b.Delete(last)) })
		must(t, f.scrub(t.Context(), always))
		if files := f.filesWith(secret); len(files) > 0 {
			t.Errorf("%v hold the deleted value", files)
		}
		kept := slices.DeleteFunc(tables(), func(name string) bool { return !slices.Contains(before, name) })
		if len(before) < 3 || len(kept) < len(before)-2 {
			t.Errorf("of the tables %v, only %v are unchanged", before, kept)
		}
	})
}
