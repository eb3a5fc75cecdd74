package storage_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
	"github.com/sealane/sealane/test/support/testscale"
)

// exportFile writes a group's stream into a file.
func exportFile(t testing.TB, s *storage.Store, fs vfs.FS, path string, group uint32) (stream []byte, digest [32]byte) {
	t.Helper()
	digester := storage.NewDigester()
	e, err := s.Export(t.Context(), group, digester.Add, nil)
	digest = digester.Sum()
	must(t, err)
	stream, err = io.ReadAll(e)
	must(t, err)
	must(t, e.Close())
	writeFile(t, fs, path, stream)
	return stream, digest
}

type reader interface {
	Get(key []byte) ([]byte, bool, error)
	Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error
}

// walked lists what a scan finds, with a second scan and a read inside each step.
func walked(t testing.TB, r reader, lower, upper string, reverse bool) []string {
	t.Helper()
	var got []string
	must(t, r.Scan([]byte(lower), []byte(upper), reverse, func(k, v []byte) (bool, error) {
		inside, ok, err := r.Get(k)
		if err != nil || !ok || !bytes.Equal(inside, v) {
			return false, fmt.Errorf("get %q inside a scan: found %t, %w", k, ok, err)
		}
		next := ""
		err = r.Scan(append(bytes.Clone(k), 0), nil, false, func(k, _ []byte) (bool, error) { next = string(k); return false, nil })
		got = append(got, fmt.Sprintf("%s %x %s", k, v[:min(8, len(v))], next))
		return true, err
	}))
	return got
}

// An ExportFile reads like the state that it was made of.
func TestExportFileReadsLikeTheState(t *testing.T) {
	skipIfShort(t)
	fs := vfs.NewMem()
	s := storagetest.Open(t, storagetest.Options(t, fs))
	s.SetTableBytes(20 << 10)
	for _, group := range spoolGroups {
		fill(t, s, group, 300, "k", 7)
	}
	_, digest := exportFile(t, s, fs, "/backup", 1)
	a, err := storage.OpenExportFile(t.Context(), fs, "/backup", 1)
	must(t, err)
	defer func() { must(t, a.Close()) }()
	if got := a.Digest(); got != digest || a.Applied() != 7 {
		t.Errorf("digest %x (%v) at %d, want %x at 7", got, err, a.Applied(), digest)
	}
	state := s.State(1)
	for _, r := range [][2]string{{"", ""}, {"k/000050", "k/000250"}, {"k/000050x", ""}, {"", "a"}, {"z", ""}, {"", "k/000000"}, {"k/2", "k/1"}} {
		for _, reverse := range []bool{false, true} {
			got, want := walked(t, a, r[0], r[1], reverse), walked(t, state, r[0], r[1], reverse)
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("scan %q reverse=%t: %d keys, want %d", r, reverse, len(got), len(want))
			}
		}
	}
	for _, key := range []string{"k/000299", "k/000299x", "a", "z"} {
		got, ok, err := a.Get([]byte(key))
		want, wantOK, _ := state.Get([]byte(key))
		if err != nil || ok != wantOK || !bytes.Equal(got, want) {
			t.Errorf("get %q: %t %v, want %t", key, ok, err, wantOK)
		}
	}
}

// An ExportFile with any byte changed, or cut at any length, is refused.
func TestExportFileDamage(t *testing.T) {
	testscale.Check(t)
	fs := vfs.NewMem()
	s := storagetest.Open(t, storagetest.Options(t, fs))
	s.SetTableBytes(1 << 10)
	b := s.State(1).NewBatch()
	for i := range 60 {
		must(t, b.Set(fmt.Appendf(nil, "k%03d", i), bytes.Repeat([]byte{byte(i)}, 50)))
	}
	commitAt(t, b, 9)
	stream, _ := exportFile(t, s, fs, "/whole", 1)
	open := func(b []byte) error {
		writeFile(t, fs, "/damaged", b)
		a, err := storage.OpenExportFile(context.Background(), fs, "/damaged", 1)
		if err == nil {
			must(t, a.Close())
		}
		return err
	}
	must(t, open(stream))
	for i := 0; i < len(stream); i += unlessShort(1, 97) {
		damaged := bytes.Clone(stream)
		damaged[i] ^= 1 << (i % 8)
		if err := open(damaged); !errors.Is(err, storage.ErrStream) {
			t.Fatalf("byte %d of %d changed: %v", i, len(stream), err)
		}
		if err := open(stream[:i]); !errors.Is(err, storage.ErrStream) {
			t.Fatalf("cut at %d of %d: %v", i, len(stream), err)
		}
	}
	if err := open(append(bytes.Clone(stream), 0)); !errors.Is(err, storage.ErrStream) {
		t.Errorf("one byte more: %v", err)
	}
}

// A directory with an unfinished restore can only be restored again, from the beginning; a finished one is like any
// other and is not overwritten.
func TestRestoringDirectory(t *testing.T) {
	fs := vfs.NewMem()
	restoring := storagetest.Options(t, fs)
	restoring.Restoring = true
	for round := range 2 {
		s, err := storage.Open(restoring)
		must(t, err)
		if applied, err := s.State(1).Applied(); err != nil || applied != 0 {
			t.Fatalf("round %d begins at %d (%v), want an empty store", round, applied, err)
		}
		fill(t, s, 1, 10, "k", 7)
		must(t, s.Close())
		if _, err := storage.Open(storagetest.Options(t, fs)); !errors.Is(err, storage.ErrRestoring) {
			t.Fatalf("opened an unfinished restore: %v", err)
		}
	}
	s, err := storage.Open(restoring)
	must(t, err)
	fill(t, s, 1, 10, "k", 7)
	must(t, s.FinishRestore(t.Context()))
	must(t, s.Close())
	if _, err := storage.Open(restoring); !errors.Is(err, storage.ErrNotEmpty) {
		t.Errorf("restored over a store: %v", err)
	}
	s = storagetest.Open(t, storagetest.Options(t, fs))
	if applied, err := s.State(1).Applied(); err != nil || applied != 7 {
		t.Errorf("restored state is at %d (%v), want 7", applied, err)
	}
}
