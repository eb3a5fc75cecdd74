package storage

import (
	"errors"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// engineFS is the file system as one Pebble instance sees it.
//
// Pebble expects its logger's Fatalf to end the process. A library cannot do that, so the instance is frozen instead.
// After a failed sync of the MANIFEST the disk may name tables that Pebble believes unused, and it would delete them or
// append edits that contradict the last one.
type engineFS struct {
	vfs.FS
	frozen atomic.Bool
}

func (fs *engineFS) Unwrap() vfs.FS { return fs.FS }

func (fs *engineFS) Remove(name string) error {
	if fs.frozen.Load() {
		return ErrFailed
	}
	return fs.FS.Remove(name)
}

func (fs *engineFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	wal := strings.HasSuffix(name, ".log")
	if fs.frozen.Load() && !wal { // Pebble panics if it gets no write-ahead log, and a new one harms nothing
		return nil, ErrFailed
	}
	f, err := fs.FS.Create(name, category)
	switch {
	case err != nil:
		return nil, err
	case wal:
		return &walFile{File: f}, nil
	case strings.HasPrefix(fs.PathBase(name), "MANIFEST"):
		return &manifestFile{File: f, fs: fs}, nil
	}
	return f, nil
}

func (fs *engineFS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(from, to, category)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &walFile{File: f, size: info.Size()}, nil
}

type manifestFile struct {
	vfs.File
	fs *engineFS
}

func (f *manifestFile) Write(p []byte) (int, error) {
	if f.fs.frozen.Load() {
		return 0, ErrFailed
	}
	return f.File.Write(p)
}

// allocatedBytes is the disk space of an instance's files, including what is preallocated or waits for deletion.
func (s *Store) allocatedBytes(instance string) (total uint64, err error) {
	fs := s.opts.fs()
	dir := fs.PathJoin(s.opts.Dir, instance)
	names, err := fs.List(dir)
	for _, name := range names {
		if info, err := fs.Stat(fs.PathJoin(dir, name)); err == nil { // else it was deleted meanwhile
			total += allocatedSize(info)
		}
	}
	return total, err
}
