package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sealane/sealane/internal/durable"
)

// directory is a folder of the file system.
type directory string

func (d directory) path(name string) string {
	if name == "" {
		return string(d)
	}
	return filepath.Join(string(d), name)
}

func (d directory) child(name string) folder { return directory(d.path(name)) }

func (d directory) close() {}

func (d directory) list(context.Context) (entries []entry, err error) {
	found, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range found {
		one := entry{Name: e.Name(), IsPrefix: e.IsDir()}
		// Stat can fail for a file that was just removed, or for a dangling link. Such an entry is listed without a
		// size.
		if info, err := os.Stat(d.path(e.Name())); err == nil {
			one.Size = info.Size()
			one.Modified = info.ModTime()
		}
		entries = append(entries, one)
	}
	return entries, err
}

func (d directory) open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	file, err := os.Open(d.path(name))
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), nil
}

func (d directory) claim(context.Context, string) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(d.path(unfinishedName), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return nil
}

func (d directory) create(_ context.Context, name string, _ int64, again bool) (newFile, error) {
	how := os.O_CREATE | os.O_EXCL
	if again {
		how = os.O_TRUNC
	}
	file, err := os.OpenFile(d.path(name), how|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	return localFile{file}, nil
}

type localFile struct{ *os.File }

func (f localFile) Commit() error { return f.Sync() }

func (d directory) publish(_ context.Context, _ string, manifest []byte) error {
	temp, final := d.path(unfinishedName), d.path(ManifestName)
	file, err := os.OpenFile(temp, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(manifest)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	// The names of the state files must be durable before the manifest's name is.
	if err := durable.SyncDir(string(d)); err != nil {
		return err
	}
	// The directory's own name must be durable before an older backup is removed in its favour. A parent directory that
	// this process may not read is tolerated.
	parent := filepath.Dir(filepath.Clean(string(d)))
	if err := durable.SyncDir(parent); err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err := os.Rename(temp, final); err != nil {
		return err
	}
	if err := durable.SyncDir(string(d)); err != nil {
		// The manifest might not survive a crash, so the directory must not count as a backup. Undo the rename.
		return errors.Join(err, os.Rename(final, temp))
	}
	return nil
}

// mayAbandon always allows a writer to remove its files from a directory. No other writer can have claimed the
// directory, and a failed publish leaves no manifest, so the files cannot belong to a finished backup.
func (d directory) mayAbandon(context.Context, string) error { return nil }

func (d directory) remove(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeIfEmpty ignores the error, which is expected if the directory holds other files.
func (d directory) removeIfEmpty() { _ = os.Remove(string(d)) }
