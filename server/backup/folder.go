package backup

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"regexp"

	"github.com/sealane/sealane/server/internal/base/s3"
)

// folder is the location of a backup or of a series of backups: a directory (folder_dir.go) or a prefix in a bucket
// (folder_s3.go). A missing file gives fs.ErrNotExist, but a missing folder is listed as empty.
type folder interface {
	// path returns the location of a name in the folder, or of the folder itself for "".
	path(name string) string
	child(name string) folder
	list(ctx context.Context) ([]entry, error)
	open(ctx context.Context, name string) (_ io.ReadCloser, size int64, _ error)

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
	// remove deletes a file, and any remains of an interrupted write of the file. A missing file is not an error.
	remove(ctx context.Context, name string) error
	// removeIfEmpty removes the folder itself if it is an empty directory. A prefix in a bucket needs no removal.
	removeIfEmpty()

	close()
}

// entry is a file, or a further folder if IsPrefix is set.
type entry = s3.Entry

// newFile is a file that is being written. The caller must always close it, and only Commit makes it durable.
type newFile interface {
	io.WriteCloser
	Commit() error
}

// openFolder returns the folder for a location, which is a directory or s3://bucket/prefix.
func openFolder(location string) (folder, error) {
	if !s3.IsURL(location) {
		return directory(location), nil
	}
	at, err := s3.Parse(location)
	if err != nil {
		return nil, fmt.Errorf("%w: it %w", ErrLocation, err)
	}
	client, err := s3.Connect()
	if err != nil {
		return nil, err
	}
	return &prefix{client: client, at: at}, nil
}

var stateName = regexp.MustCompile(`^(control|shard-\d{5})\.state$`)

// readAll returns the content of a file. A file larger than limit bytes gives ErrDamaged, and is not read.
func readAll(ctx context.Context, f folder, name string, limit int64) ([]byte, error) {
	file, size, err := f.open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // nothing was written
	if size < 0 || size > limit {
		return nil, fmt.Errorf("%w: %s has %d bytes, the limit is %d", ErrDamaged, f.path(name), size, limit)
	}
	data := make([]byte, size)
	_, err = io.ReadFull(file, data)
	return data, err
}

// checkFiles checks that a folder's listing has every state file of the manifest, with the right size.
func checkFiles(f folder, entries []entry, m *Manifest) error {
	sizes := map[string]int64{}
	for _, e := range entries {
		sizes[e.Name] = e.Size
	}
	for _, s := range m.States {
		size, ok := sizes[s.File]
		if !ok {
			return fmt.Errorf("%w: %s: %w", ErrDamaged, f.path(s.File), fs.ErrNotExist)
		}
		if size != s.Bytes {
			return fmt.Errorf("%w: %s has %d bytes, want %d", ErrDamaged, f.path(s.File), size, s.Bytes)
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
	entries, err := f.list(ctx)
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
	progress func(Progress) // may be nil
}

func (w *watchedReader) Read(p []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := w.in.Read(p)
	w.at.Done += int64(n)
	if w.progress != nil {
		w.progress(w.at)
	}
	return n, err
}
