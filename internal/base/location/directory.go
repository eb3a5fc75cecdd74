package location

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Directory is a Folder of a file system.
type Directory struct {
	FS  vfs.FS
	Dir string
}

// Path implements Folder.
func (d Directory) Path(name string) string {
	if name == "" {
		return d.Dir
	}
	return filepath.Join(d.Dir, name)
}

// Child implements Folder.
func (d Directory) Child(name string) Folder { return Directory{FS: d.FS, Dir: d.Path(name)} }

// List implements Folder.
func (d Directory) List(ctx context.Context) ([]Entry, error) { return d.ListFrom(ctx, "") }

// ListFrom implements Folder.
func (d Directory) ListFrom(_ context.Context, first string) (entries []Entry, err error) {
	names, err := d.FS.List(d.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	slices.Sort(names)
	for _, name := range names {
		if name < first {
			continue
		}
		one := Entry{Name: name}
		// Stat can fail for a file that was just removed, or for a dangling link. Such an entry is listed without a
		// size.
		if info, err := d.FS.Stat(d.Path(name)); err == nil {
			one.IsPrefix = info.IsDir() && !isLink(d.Path(name))
			one.Size = info.Size()
			one.Modified = info.ModTime()
		}
		entries = append(entries, one)
	}
	return entries, err
}

// isLink recognizes a symbolic link, such as one named "latest", so that the backup behind it does not count twice.
func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// Open implements Folder.
func (d Directory) Open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	file, err := d.FS.Open(d.Path(name))
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), nil
}

// Put implements Folder.
func (d Directory) Put(_ context.Context, name string, data []byte) error {
	return d.put(name, data, d.FS.Rename)
}

// PutNew implements Folder.
func (d Directory) PutNew(_ context.Context, name string, data []byte) error {
	return d.put(name, data, func(temporary, final string) error {
		err := d.FS.Link(temporary, final)
		if err == nil || errors.Is(err, fs.ErrExist) {
			return err
		}
		// Some network file systems have no hard links, and so no way to refuse an existing name in one step.
		if _, err := d.FS.Stat(final); err == nil {
			return fmt.Errorf("%s: %w", final, fs.ErrExist)
		}
		return d.FS.Rename(temporary, final)
	})
}

// put writes a temporary file, and has publish give it the final name. A crash may leave the temporary file, whose name
// begins with the final one.
func (d Directory) put(name string, data []byte, publish func(temporary, final string) error) error {
	if err := d.create(); err != nil {
		return err
	}
	temporary := d.Path(name + "." + rand.Text()[:8] + ".tmp")
	file, err := d.FS.Create(temporary, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
		err = publish(temporary, d.Path(name))
	}
	_ = d.FS.Remove(temporary) // a rename has removed it already
	if err != nil {
		return err
	}
	return d.sync()
}

// create makes the directory, and its missing parents, durably.
func (d Directory) create() error {
	if _, err := d.FS.Stat(d.Dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := Directory{FS: d.FS, Dir: filepath.Dir(filepath.Clean(d.Dir))}
	if parent.Dir != d.Dir {
		if err := parent.create(); err != nil {
			return err
		}
	}
	if err := d.FS.MkdirAll(d.Dir, 0o700); err != nil {
		return err
	}
	if err := parent.sync(); err != nil {
		d.RemoveIfEmpty() // otherwise the next write would find the directory and skip the sync
		return err
	}
	return nil
}

// sync makes the names in the directory durable. A directory that this process may not read is tolerated.
func (d Directory) sync() error {
	dir, err := d.FS.OpenDir(d.Dir)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Remove implements Folder.
func (d Directory) Remove(_ context.Context, name string) error {
	if err := d.FS.Remove(d.Path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveIfEmpty implements Folder. It ignores the error, which is expected if the directory holds other files.
func (d Directory) RemoveIfEmpty() { _ = d.FS.Remove(d.Dir) }

// Close implements Folder.
func (Directory) Close() {}
