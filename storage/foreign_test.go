package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testfile"
)

// TestForeignDirectoryIsRefused: a mistyped path must not create a store among unrelated files.
func TestForeignDirectoryIsRefused(t *testing.T) {
	dir := t.TempDir()
	testfile.Write(t, filepath.Join(dir, "file"), "hi")
	if s, err := storage.Open(storage.Options{Dir: dir}); !errors.Is(err, storage.ErrNotEmpty) {
		t.Errorf("Open = %v, %v", s, err)
	}
	names, err := os.ReadDir(dir)
	must(t, err)
	for _, n := range names {
		if n.Name() != "file" && n.Name() != "LOCK" {
			t.Errorf("%s was written", n.Name())
		}
	}
}
