package backup

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"regexp"

	"github.com/sealane/sealane/internal/base/location"
)

// folder is the location of a backup or of a series of backups: a directory (folder_dir.go) or a prefix in a bucket
// (folder_s3.go). Its Remove also deletes any remains of an interrupted write of the file.
type folder interface {
	location.Folder
	// child is like Child, but returns this package's folder type.
	child(name string) folder

	// claim reserves the folder for one backup. It creates the manifest under a temporary name (the unfinished
	// manifest), whose presence keeps other writers out. Errors: fs.ErrExist.
	claim(ctx context.Context, id string) error
	// create starts writing a file of about size bytes or less. again must be set to replace a file that this writer
	// has created before.
	create(ctx context.Context, name string, size int64, again bool) (newFile, error)
	// publish turns the unfinished manifest into the manifest, in one step.
	publish(ctx context.Context, id string, manifest []byte) error
	// mayAbandon returns an error if removing this writer's files could damage a finished backup or another writer's.
	mayAbandon(ctx context.Context, id string) error
}

// entry is a file, or a further folder if IsPrefix is set.
type entry = location.Entry

// newFile is a file that is being written. The caller must always close it, and only Commit makes it durable.
type newFile interface {
	io.WriteCloser
	Commit() error
}

// openFolder returns the folder for a location, which is a directory or s3://bucket/prefix.
func openFolder(at string) (folder, error) {
	f, err := location.Open(at)
	if err != nil {
		return nil, err
	}
	return folderOf(f), nil
}

func folderOf(f location.Folder) folder {
	if d, local := f.(location.Directory); local {
		return directory{d}
	}
	return &prefix{Prefix: f.(location.Prefix)}
}

var stateName = regexp.MustCompile(`^(control|shard-\d{5})\.state$`)

// checkFiles checks that a folder's listing has every state file of the manifest, with the right size.
func checkFiles(f folder, entries []entry, m *Manifest) error {
	sizes := map[string]int64{}
	for _, e := range entries {
		sizes[e.Name] = e.Size
	}
	for _, s := range m.States {
		size, ok := sizes[s.File]
		if !ok {
			return fmt.Errorf("%w: %s: %w", ErrDamaged, f.Path(s.File), fs.ErrNotExist)
		}
		if size != s.Bytes {
			return fmt.Errorf("%w: %s has %d bytes, want %d", ErrDamaged, f.Path(s.File), size, s.Bytes)
		}
	}
	return nil
}

// checkLocalFiles is checkFiles for a directory that can be listed. A bucket's listing may be out of date, which must
// not prevent a restore.
func checkLocalFiles(ctx context.Context, f folder, m *Manifest) error {
	if _, local := f.(directory); !local {
		return nil
	}
	entries, err := f.List(ctx)
	if err != nil {
		return nil
	}
	return checkFiles(f, entries, m)
}

// watchedReader is a reader that reports its progress, and fails once its context has ended.
type watchedReader struct {
	ctx      context.Context
	in       io.Reader
	at       Progress
	progress Reporter
}

func (w *watchedReader) Read(p []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := w.in.Read(p)
	w.at.Done += int64(n)
	w.progress.Report(w.at)
	return n, err
}
