package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// storeOfManyFiles returns the disk of a closed store in which every flush has left a blob file.
func storeOfManyFiles(t *testing.T, flushes int) *filledStore {
	f := newSmallStore(t)
	log, err := f.store.RaftLog(1)
	must(t, err)
	for i := range flushes {
		f.change(func(b *storage.Batch) error { return b.Set(numbered('p', i), secretOf(300)) })
	}
	entries := storagetest.Entries(1, 1, f.applied, 1)
	for _, e := range entries {
		e.Data = secretOf(5000)
	}
	must(t, log.StoreLogs(entries))
	must(t, f.store.DestroyGroup(0))
	must(t, f.scrub(t.Context(), always)) // flushes the log
	must(t, f.store.Close())
	return f
}

// From some call on, the machine refuses to open a few files, as at the limit of open files.
func TestAFailureOfTheMachineIsNeverDamage(t *testing.T) {
	// A failed Open can leave goroutines of Pebble behind, so the test has a process of its own.
	const inChild = "SEALANE_TEST_IN_CHILD"
	if os.Getenv(inChild) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
		child.Env = append(os.Environ(), inChild+"=1")
		if output, err := child.CombinedOutput(); err != nil || !bytes.Contains(output, []byte("files were refused")) {
			t.Fatalf("%v: %s", err, output)
		}
		return
	}
	// The loop is on real time, because the store pauses after a background error while Pebble holds its mutex.
	const refusals = 5
	var f *filledStore
	synctest.Test(t, func(t *testing.T) { f = storeOfManyFiles(t, 3) })
	for left, refused := int64(0), true; refused; left++ {
		var opened atomic.Int64
		var armed atomic.Bool
		armed.Store(true)
		disk := vfs.NewMem()
		_, err := vfs.Clone(f.opts.FS, disk, f.opts.Dir, f.opts.Dir)
		must(t, err)
		fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind != errorfs.OpOpen || !armed.Load() {
				return nil
			}
			if n := opened.Add(1); n > left && n <= left+refusals {
				return syscall.EMFILE
			}
			return nil
		}))
		report, err := storage.VerifyFS(t.Context(), fs, f.opts.Dir, nil)
		if !errors.Is(err, syscall.EMFILE) && (err != nil || !report.OK()) {
			t.Fatalf("Verify after %d files: %v, %v", left, err, report.Problems)
		}

		opened.Store(0)
		o := f.opts
		o.FS = fs
		o.OnFatal = func(error) {}
		o.Refillable = func([]byte) bool { return false }
		s, err := storage.Open(o)
		armed.Store(false)
		refused = opened.Load() > left // a start opens more files than Verify
		if err == nil {
			err = s.Failed()
			_ = s.Close() // it repeats the failure
		}
		if err != nil && (errors.Is(err, storage.ErrCorrupt) || !errors.Is(err, syscall.EMFILE)) {
			t.Fatalf("Open after %d files: %v", left, err)
		}
	}
	fmt.Println("all files were refused in turn")
	os.Exit(0)
}

// limitedFiles refuses to have more than some files open for reading.
type limitedFiles struct {
	vfs.FS
	left atomic.Int64
}

type limitedFile struct {
	vfs.File
	of *limitedFiles
}

func (fs *limitedFiles) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	if fs.left.Load() <= 0 {
		return nil, syscall.EMFILE
	}
	f, err := fs.FS.Open(name, options...)
	if err != nil {
		return nil, err
	}
	fs.left.Add(-1)
	return limitedFile{File: f, of: fs}, nil
}

func (f limitedFile) Close() error {
	f.of.left.Add(1)
	return f.File.Close()
}

func TestVerifyNeedsFewOpenFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := storeOfManyFiles(t, 300)
		fs := &limitedFiles{FS: f.opts.FS}
		fs.left.Store(200)
		if report, err := storage.VerifyFS(t.Context(), fs, f.opts.Dir, nil); err != nil || !report.OK() {
			t.Fatal(err, report.Problems)
		}
	})
}

// tightVolume has as much free space as some bytes, however much is stored.
type tightVolume struct {
	vfs.FS
	free uint64
}

func (v tightVolume) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: v.free}, nil
}

func TestBlobFilesAreMergedWithoutRoomForASecondCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const state, flushes = 48 << 20, 400
		f := &filledStore{t: t, opts: storagetest.Options(t, tightVolume{FS: vfs.NewMem(), free: state * 3 / 4})}
		f.opts.TableBytes = 16 << 10
		f.opts.SpoolReserve = 1 << 20
		f.store = storagetest.Open(t, f.opts)
		large := secretOf(64 << 10)
		for i := range state >> 20 {
			f.change(func(b *storage.Batch) (err error) {
				for k := range 16 {
					err = errors.Join(err, b.Set(numbered('z', 16*i+k), large))
				}
				return err
			})
		}
		f.store.CompactState(t)
		blobFiles := func() (n int) {
			names, err := f.opts.FS.List(filepath.Join(f.opts.Dir, "state"))
			must(t, err)
			for _, name := range names {
				if filepath.Ext(name) == ".blob" {
					n++
				}
			}
			return n
		}
		before := blobFiles()
		for i := range flushes {
			f.change(func(b *storage.Batch) error {
				return errors.Join(b.Set(numbered('a', i), secretOf(300)), b.Set(numbered('b', i), secretOf(300)))
			})
			time.Sleep(time.Second)
		}
		if added := blobFiles() - before; added > flushes/2 {
			t.Errorf("%d flushes have left %d blob files", flushes, added)
		}
	})
}
