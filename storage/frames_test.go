package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// framedState returns a store whose group 1 has 20 records, and their stream of two tables.
func framedState(t testing.TB, valueBytes int) (*storage.Store, []byte) {
	t.Helper()
	s := storagetest.Open(t, storagetest.Options(t, vfs.NewMem()))
	s.SetTableBytes(uint64(15 * valueBytes))
	b := s.State(1).NewBatch()
	defer b.Close()
	noise := rand.NewChaCha8([32]byte{})
	for i := range 20 {
		value := make([]byte, valueBytes)
		_, _ = noise.Read(value) // it never fails
		must(t, b.Set(fmt.Appendf(nil, "k%02d", i), value))
	}
	b.SetApplied(9)
	must(t, b.Commit())
	visited := 0
	e, err := s.ExportFramed(t.Context(), 1, func(_, _ []byte) { visited++ })
	must(t, err)
	before := visited
	stream, err := io.ReadAll(e)
	must(t, errors.Join(err, e.Close()))
	if before != 0 || visited != 20 || e.Size() != int64(len(stream)) {
		t.Fatalf("read %d records first and %d in all; size %d of %d", before, visited, e.Size(), len(stream))
	}
	return s, stream
}

func replaceFrom(t *testing.T, s *storage.Store, stream io.Reader) error {
	t.Helper()
	r, err := s.Receive(t.Context(), 1)
	must(t, err)
	defer r.Abort()
	if _, err := io.Copy(r, stream); err != nil {
		return err
	}
	_, err = r.ReplaceState()
	return err
}

func TestFramedStateIsInstalled(t *testing.T) {
	from, stream := framedState(t, 10_000)
	to := storagetest.Open(t, storagetest.Options(t, vfs.NewMem()))
	must(t, replaceFrom(t, to, iotest.OneByteReader(bytes.NewReader(stream))))
	sameContent(t, "installed", content(t, to, 1), content(t, from, 1))
}

// meteredFS counts the bytes of ReadAt, and can pretend to be full.
type meteredFS struct {
	vfs.FS
	read atomic.Int64
	full atomic.Bool
}

func (fs *meteredFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if fs.full.Load() {
		return vfs.DiskUsage{TotalBytes: 1 << 40}, nil
	}
	return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39}, nil
}

func (fs *meteredFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.Open(name, options...)
	if err != nil {
		return nil, err
	}
	return meteredFile{file, fs}, nil
}

type meteredFile struct {
	vfs.File
	fs *meteredFS
}

func (f meteredFile) ReadAt(p []byte, at int64) (int, error) {
	f.fs.read.Add(int64(len(p)))
	return f.File.ReadAt(p, at)
}

func TestExportFileReadsItsBlocksOnce(t *testing.T) {
	from, stream := framedState(t, 10_000)
	fs := &meteredFS{FS: vfs.NewMem()}
	_, want := exportFile(t, from, fs, "/measured", 1)
	writeFile(t, fs, "/framed", stream)
	a, err := storage.OpenExportFile(t.Context(), fs, "/framed", 1)
	must(t, err)
	defer func() { must(t, a.Close()) }()
	if got := a.Digest(); got != want || a.Size() != int64(len(stream)) {
		t.Errorf("digest %x of %d bytes, want %x of %d", got, a.Size(), want, len(stream))
	}
	if got := walked(t, a, "", "", true); len(got) != 20 {
		t.Errorf("%d records, want 20", len(got))
	}
	if read := fs.read.Load(); read > a.Size()*11/10 {
		t.Errorf("read %d bytes of a file of %d", read, a.Size())
	}
}

func TestStateBeyondItsEstimateKeepsTheReserve(t *testing.T) {
	_, stream := framedState(t, 100) // not flushed, so the estimate is 0
	fs := &meteredFS{FS: vfs.NewMem()}
	r, err := storagetest.Open(t, storagetest.Options(t, fs)).Receive(t.Context(), 1)
	must(t, err)
	defer r.Abort()
	_, err = r.Write(stream[:100])
	must(t, err)
	fs.full.Store(true)
	if _, err := r.Write(stream[100:]); !errors.Is(err, storage.ErrDiskFull) {
		t.Errorf("got %v, want ErrDiskFull", err)
	}
}

func TestDamagedFramesAreRefused(t *testing.T) {
	_, stream := framedState(t, 100)
	fs := vfs.NewMem()
	to := storagetest.Open(t, storagetest.Options(t, fs))
	damaged := [][]byte{append(bytes.Clone(stream), 0)}
	for i := range stream {
		if i < 56 || i%199 == 0 || i == len(stream)-1 {
			changed := bytes.Clone(stream)
			changed[i] ^= 1 << (i % 8)
			damaged = append(damaged, changed, stream[:i])
		}
	}
	for i, b := range damaged {
		if err := replaceFrom(t, to, bytes.NewReader(b)); !errors.Is(err, storage.ErrStream) {
			t.Fatalf("receiver, case %d: %v", i, err)
		}
		writeFile(t, fs, "/damaged", b)
		if _, err := storage.OpenExportFile(t.Context(), fs, "/damaged", 1); !errors.Is(err, storage.ErrStream) {
			t.Fatalf("file, case %d: %v", i, err)
		}
	}
}
