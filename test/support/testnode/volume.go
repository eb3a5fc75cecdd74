package testnode

import (
	"io/fs"
	"path"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/server"
)

// UseVolume gives the machine's Disk a size, and makes its node treat the Disk as a real one: a write that does not fit
// fails with ENOSPC, and the node watches the free space with the default min-free-bytes. Calling it again resizes the
// volume for the next start.
func (m *Machine) UseVolume(bytes int64) {
	if m.volumeBytes == 0 {
		m.Config.InMemory = false
		m.Config.DataDir = DataDir
		m.Config.MinFreeBytes = server.DefaultConfig().MinFreeBytes
	}
	m.volumeBytes = bytes
}

// SetFreeSpace resizes the volume of the running node, as when another program takes or returns space.
func (m *Machine) SetFreeSpace(bytes int64) {
	v := m.volume.Load()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.size = v.usage.Used + bytes
}

// VolumeUsage describes a volume. Peak and Refused cover all processes of the machine.
type VolumeUsage struct {
	Used    int64 // bytes
	Peak    int64 // the most that Used has been
	Refused int   // writes that failed with ENOSPC
}

// VolumeUsage returns the usage of the machine's volume. It may be called from any goroutine, once a node has been
// started after UseVolume.
func (m *Machine) VolumeUsage() VolumeUsage {
	v := m.volume.Load()
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.usage
}

// mount returns the file system of a new process.
func (m *Machine) mount() vfs.FS {
	v, err := mountVolume(m.Disk, m.volumeBytes)
	if err != nil {
		m.t.Errorf("mount the volume of %s: %v", m.Config.NodeID, err)
	}
	if m.volume.Load() != nil {
		before := m.VolumeUsage()
		v.usage.Peak = max(v.usage.Peak, before.Peak)
		v.usage.Refused = before.Refused
	}
	m.volume.Store(v)
	return v
}

// volume is one process's view of a file system with a limited size. As on Linux, a file occupies whole blocks until
// its last name is removed and its last handle is closed. Directories take no space.
type volume struct {
	vfs.FS
	size int64

	// mu is held whenever a file is created, renamed or removed, so that files always matches the file system. Nothing
	// sleeps while holding it.
	mu    sync.Mutex
	files map[string]*inode // by cleaned path
	usage VolumeUsage
}

const blockBytes = 4096

// inode is the space of one file.
type inode struct {
	bytes      int64 // in whole blocks
	references int   // names and handles
}

// mountVolume returns a volume whose usage starts with the files already on the disk. Nothing else may be writing to
// the disk.
func mountVolume(disk vfs.FS, size int64) (*volume, error) {
	v := &volume{FS: disk, size: size, files: map[string]*inode{}}
	err := v.count("/")
	v.usage.Peak = v.usage.Used
	return v, err
}

func (v *volume) count(dir string) error {
	names, err := v.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := v.Stat(name)
		if err != nil {
			return err
		}
		if info.IsDir() {
			if err := v.count(name); err != nil {
				return err
			}
			continue
		}
		n := &inode{bytes: inBlocks(info.Size())}
		v.usage.Used += n.bytes
		v.bind(name, n)
	}
	return nil
}

func inBlocks(bytes int64) int64 { return (bytes + blockBytes - 1) / blockBytes * blockBytes }

// rooted cleans a path. The file system in memory has no working directory.
func rooted(name string) string { return path.Join("/", name) }

// bind makes name refer to the inode n, and releases any inode that had the name before.
func (v *volume) bind(name string, n *inode) {
	n.references++
	v.release(v.files[rooted(name)])
	v.files[rooted(name)] = n
}

func (v *volume) release(n *inode) {
	if n == nil {
		return
	}
	n.references--
	if n.references == 0 {
		v.usage.Used -= n.bytes
	}
}

// unbind removes the name of a file, or of all files under a directory. If to is not empty, the files are renamed to it
// instead.
func (v *volume) unbind(name, to string) {
	name = rooted(name)
	found := map[string]*inode{}
	for file, n := range v.files {
		if rest, ok := strings.CutPrefix(file, name); ok && (rest == "" || rest[0] == '/') {
			found[rest] = n
			delete(v.files, file)
		}
	}
	for rest, n := range found {
		if to != "" {
			v.bind(to+rest, n)
		}
		v.release(n)
	}
}

// opened wraps the result of opening a file on the underlying disk, and counts the handle as a reference to the file.
func (v *volume) opened(name string, f vfs.File, err error) (vfs.File, error) {
	n := v.files[rooted(name)]
	if err != nil || n == nil { // a directory has no inode
		return f, err
	}
	n.references++
	return &volumeFile{File: f, volume: v, inode: n, name: name}, nil
}

func (v *volume) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f, err := v.FS.Create(name, category)
	if err == nil {
		v.bind(name, &inode{})
	}
	return v.opened(name, f, err)
}

func (v *volume) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f, err := v.FS.Open(name, options...)
	return v.opened(name, f, err)
}

func (v *volume) OpenReadWrite(
	name string, category vfs.DiskWriteCategory, options ...vfs.OpenOption,
) (vfs.File, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f, err := v.FS.OpenReadWrite(name, category, options...)
	if err == nil && v.files[rooted(name)] == nil {
		v.bind(name, &inode{})
	}
	return v.opened(name, f, err)
}

func (v *volume) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f, err := v.FS.ReuseForWrite(from, to, category)
	if err == nil {
		v.unbind(from, to)
	}
	return v.opened(to, f, err)
}

func (v *volume) Link(from, to string) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	err := v.FS.Link(from, to)
	if n := v.files[rooted(from)]; err == nil && n != nil {
		v.bind(to, n)
	}
	return err
}

func (v *volume) Rename(from, to string) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	err := v.FS.Rename(from, to)
	if err == nil {
		v.unbind(from, to)
	}
	return err
}

func (v *volume) Remove(name string) error { return v.remove(name, v.FS.Remove) }

func (v *volume) RemoveAll(name string) error { return v.remove(name, v.FS.RemoveAll) }

func (v *volume) remove(name string, remove func(string) error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	err := remove(name)
	if err == nil {
		v.unbind(name, "")
	}
	return err
}

func (v *volume) GetDiskUsage(string) (vfs.DiskUsage, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return vfs.DiskUsage{TotalBytes: uint64(v.size), AvailBytes: uint64(max(v.size-v.usage.Used, 0))}, nil
}

func (v *volume) Unwrap() vfs.FS { return v.FS }

// volumeFile is a handle of a file on a volume.
type volumeFile struct {
	vfs.File
	volume   *volume
	inode    *inode
	name     string
	position int64 // offset of the next Read or Write
}

// grow allocates blocks so that the file can extend to the offset end, or fails with ENOSPC.
func (f *volumeFile) grow(end int64) error {
	v := f.volume
	v.mu.Lock()
	defer v.mu.Unlock()
	more := inBlocks(end) - f.inode.bytes
	if more <= 0 {
		return nil
	}
	if v.usage.Used+more > v.size {
		v.usage.Refused++
		return &fs.PathError{Op: "write", Path: f.name, Err: syscall.ENOSPC}
	}
	f.inode.bytes += more
	v.usage.Used += more
	v.usage.Peak = max(v.usage.Peak, v.usage.Used)
	return nil
}

func (f *volumeFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	f.position += int64(n)
	return n, err
}

func (f *volumeFile) Write(p []byte) (int, error) {
	if err := f.grow(f.position + int64(len(p))); err != nil {
		return 0, err
	}
	n, err := f.File.Write(p)
	f.position += int64(n)
	return n, err
}

func (f *volumeFile) WriteAt(p []byte, offset int64) (int, error) {
	if err := f.grow(offset + int64(len(p))); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, offset)
}

func (f *volumeFile) Preallocate(offset, length int64) error { return f.grow(offset + length) }

func (f *volumeFile) Close() error {
	f.volume.mu.Lock()
	defer f.volume.mu.Unlock()
	f.volume.release(f.inode)
	return f.File.Close()
}
