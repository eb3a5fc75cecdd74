// Package enginefs wraps the file system of one Pebble instance. It freezes the instance's files after a fatal error,
// makes syncs of the write-ahead log cheaper (walfile.go), and measures the disk space that the files take.
package enginefs

import (
	"errors"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is the file system as one Pebble instance sees it.
//
// Pebble expects its logger's Fatalf to end the process. A library cannot do that, so the instance is frozen instead.
// After a failed sync of the MANIFEST the disk may name tables that Pebble believes unused, and it would delete them or
// append edits that contradict the last one.
type FS struct {
	vfs.FS
	frozen    atomic.Bool
	errFrozen error
}

// New wraps fs. Calls that are refused after Freeze return errFrozen.
func New(fs vfs.FS, errFrozen error) *FS { return &FS{FS: fs, errFrozen: errFrozen} }

// Freeze refuses, from now on, to remove files, to create any but write-ahead logs, and to write to the MANIFEST.
func (fs *FS) Freeze() { fs.frozen.Store(true) }

// Unwrap is part of vfs.FS.
func (fs *FS) Unwrap() vfs.FS { return fs.FS }

// Remove is part of vfs.FS.
func (fs *FS) Remove(name string) error {
	if fs.frozen.Load() {
		return fs.errFrozen
	}
	return fs.FS.Remove(name)
}

// Create is part of vfs.FS.
func (fs *FS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	wal := strings.HasSuffix(name, ".log")
	if fs.frozen.Load() && !wal { // Pebble panics if it gets no write-ahead log, and a new one harms nothing
		return nil, fs.errFrozen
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

// ReuseForWrite is part of vfs.FS. Pebble reuses only write-ahead logs.
func (fs *FS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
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
	fs *FS
}

func (f *manifestFile) Write(p []byte) (int, error) {
	if f.fs.frozen.Load() {
		return 0, f.fs.errFrozen
	}
	return f.File.Write(p)
}

// AllocatedBytes returns the disk space of the files in dir, including what is preallocated or waits for deletion.
func AllocatedBytes(fs vfs.FS, dir string) (total uint64, err error) {
	names, err := fs.List(dir)
	for _, name := range names {
		if info, err := fs.Stat(fs.PathJoin(dir, name)); err == nil { // else it was deleted meanwhile
			total += allocatedSize(info)
		}
	}
	return total, err
}
