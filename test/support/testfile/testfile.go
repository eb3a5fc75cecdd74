// Package testfile reads and writes the real files of tests. Its functions fail the test on an error.
package testfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/sealane/sealane/test/support/testcheck"
)

// Read returns the contents of a file.
func Read(t testing.TB, path string) []byte {
	t.Helper()
	contents, err := os.ReadFile(path)
	testcheck.NoError(t, err)
	return contents
}

// Write creates or replaces a file, and creates its directory if necessary. Only the owner may read them.
func Write[C string | []byte](t testing.TB, path string, contents C) {
	t.Helper()
	testcheck.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	testcheck.NoError(t, os.WriteFile(path, []byte(contents), 0o600))
}

// ReadAll returns the contents of the files below a directory by their relative paths, except those with certain names.
func ReadAll(t testing.TB, dir string, except ...string) map[string]string {
	t.Helper()
	all := map[string]string{}
	testcheck.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !slices.Contains(except, entry.Name()) {
			all[path] = string(Read(t, filepath.Join(dir, path)))
		}
		return err
	}))
	return all
}
