package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Clone copies the data directory of a stopped node to a new directory, so that the copy can be opened and changed
// while the original stays as it is. Tables and blob files are immutable, so they are hard-linked where the file system
// allows it. progress is called with the size of each finished file. Errors: ErrLocked, ErrFormatVersion, and errors of
// the disk and the context.
func Clone(ctx context.Context, from, to string, progress func(bytes int64)) (err error) {
	identity, found, err := readIdentity(vfs.Default, from)
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("%s is not a data directory: it has no %s file", from, identityName)
	}
	if identity.refill.aside != 0 {
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, from, identity.refill.unfinished())
	}
	source := newStore(Options{Dir: from})
	if err := source.takeLock(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.lock.Close()) }()
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, name := range []string{identityName, restoringName, logName, stateName, spoolName} {
		err := fs.WalkDir(os.DirFS(from), name, func(path string, entry fs.DirEntry, err error) error {
			if path == name && isNotExist(err) {
				return nil // some parts are optional; Open reports a required part that is missing
			}
			if err != nil || ctx.Err() != nil {
				return errors.Join(err, ctx.Err())
			}
			return cloneEntry(filepath.Join(from, path), filepath.Join(to, path), entry, progress)
		})
		if err != nil {
			return fmt.Errorf("copy %s: %w", from, err)
		}
	}
	return nil
}

func cloneEntry(from, to string, entry fs.DirEntry, progress func(int64)) error {
	if entry.IsDir() {
		return os.Mkdir(to, 0o700)
	}
	info, err := entry.Info()
	if err != nil {
		return err
	}
	defer progress(info.Size())
	if ext := filepath.Ext(from); (ext == ".sst" || ext == ".blob") && os.Link(from, to) == nil {
		return nil
	}
	return vfs.Copy(vfs.Default, from, to)
}
