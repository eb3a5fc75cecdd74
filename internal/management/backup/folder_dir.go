package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/location"
)

// directory is a folder of the file system.
type directory struct{ location.Directory }

func (d directory) child(name string) folder { return folderOf(d.Child(name)) }

func (d directory) claim(context.Context, string) error {
	if err := os.MkdirAll(d.Dir, 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(d.Path(unfinishedName), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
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
	file, err := os.OpenFile(d.Path(name), how|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	return &localFile{File: file}, nil
}

// localFile sends its bytes to the disk as they are written. Otherwise all of them would go at the final sync, and a
// node on the same disk could not sync its log meanwhile. It does not sync repeatedly, because a mounted bucket may
// upload the whole file for each sync.
type localFile struct {
	*os.File
	waiting int // bytes that the disk has not been asked to write
}

const writeBackBytes = 1 << 20

func (f *localFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.waiting += n
	if err != nil || f.waiting < writeBackBytes {
		return n, err
	}
	f.waiting = 0
	return n, durable.WriteBack(f.File)
}

func (f *localFile) Commit() error { return f.Sync() }

func (d directory) publish(_ context.Context, _ string, manifest []byte) error {
	temp, final := d.Path(unfinishedName), d.Path(ManifestName)
	file, err := os.OpenFile(temp, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(manifest)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	// The names of the state files must be durable before the manifest's name is.
	if err := durable.SyncDir(d.Dir); err != nil {
		return err
	}
	// The directory's own name must be durable before an older backup is removed in its favour. A parent directory that
	// this process may not read is tolerated.
	parent := filepath.Dir(filepath.Clean(d.Dir))
	if err := durable.SyncDir(parent); err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err := os.Rename(temp, final); err != nil {
		return err
	}
	if err := durable.SyncDir(d.Dir); err != nil {
		// The manifest might not survive a crash, so the directory must not count as a backup. Undo the rename.
		return errors.Join(err, os.Rename(final, temp))
	}
	return nil
}

// mayAbandon always allows a writer to remove its files from a directory. No other writer can have claimed the
// directory, and a failed publish leaves no manifest, so the files cannot belong to a finished backup.
func (d directory) mayAbandon(context.Context, string) error { return nil }
