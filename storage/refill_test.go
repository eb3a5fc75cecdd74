package storage_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

func alone([]byte) bool     { return false }
func inCluster([]byte) bool { return true }

// lastFile returns the path of the file of an instance that has part in its name and the highest number.
func lastFile(t *testing.T, fs vfs.FS, dir, instance, part string) string {
	t.Helper()
	names, err := fs.List(fs.PathJoin(dir, instance))
	must(t, err)
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.Contains(name, part) || strings.HasPrefix(name, "marker")
	})
	if len(names) == 0 {
		t.Fatalf("%s has no %s file", instance, part)
	}
	return fs.PathJoin(dir, instance, slices.Max(names))
}

func flipAt(t *testing.T, fs vfs.FS, path string, at int) {
	t.Helper()
	b := readFile(t, fs, path)
	b[(at+len(b))%len(b)] ^= 4
	writeFile(t, fs, path, b)
}

// writtenStore makes a closed store whose second run wrote 20 entries, a vote and a state that has applied some.
func writtenStore(t *testing.T, fs vfs.FS, dir string, applied uint64) storage.Options {
	t.Helper()
	opts := storagetest.Options(t, fs)
	opts.Dir, opts.Refillable = dir, alone
	must(t, storagetest.Open(t, opts).Close())
	s := storagetest.Open(t, opts)
	must(t, s.SetNode("n1", 9))
	must(t, s.SetNote("start", 7))
	l, err := s.RaftLog(1)
	must(t, err)
	must(t, l.SetUint64([]byte("CurrentTerm"), 3))
	for i := uint64(1); i <= 20; i++ {
		must(t, l.StoreLog(storagetest.Entry(1, i, 2)))
	}
	if applied > 0 {
		b := s.State(1).NewBatch()
		must(t, b.Set([]byte("key"), make([]byte, 1000)))
		commitAt(t, b, applied)
	}
	must(t, s.Close())
	return opts
}

// Each proof of damage works without the others, names the file, and leaves the directory as it is.
func TestDamageIsRefused(t *testing.T) {
	fs := vfs.Default
	noMark := func(t *testing.T, dir string) { must(t, fs.Remove(filepath.Join(dir, "log", "SYNCED"))) }
	for _, c := range []struct {
		name, instance, file string
		applied              uint64
		damage               func(t *testing.T, dir, path string)
		want                 string // the file if empty
	}{
		{"the mark shows a lost last write", "log", ".log", 0, func(t *testing.T, _, path string) {
			b := readFile(t, fs, path)
			flipAt(t, fs, path, len(strings.TrimRight(string(b), "\x00"))-15)
		}, ""},
		{"later records show a sync", "log", ".log", 0, func(t *testing.T, dir, path string) {
			noMark(t, dir)
			flipAt(t, fs, path, 300)
		}, ""},
		{"the state is ahead", "log", ".log", 20, func(t *testing.T, dir, path string) {
			noMark(t, dir)
			writeFile(t, fs, path, readFile(t, fs, path)[:600])
		}, "its state has applied 20"},
		{"a write-ahead log is missing", "log", ".log", 0, func(t *testing.T, _, path string) { must(t, fs.Remove(path)) }, ""},
		{"the last edit", "state", "MANIFEST", 20, func(t *testing.T, _, path string) { flipAt(t, fs, path, -3) }, ""},
		{"a bit in a blob file", "state", ".blob", 20, func(t *testing.T, _, path string) { flipAt(t, fs, path, 9) }, ""},
		{"a blob file is missing", "state", ".blob", 20, func(t *testing.T, _, path string) { must(t, fs.Remove(path)) }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			opts := writtenStore(t, nil, dir, c.applied)
			path := lastFile(t, fs, dir, c.instance, c.file)
			c.damage(t, dir, path)
			want := c.want
			if want == "" {
				want = c.instance + "/" + filepath.Base(path)
			}
			before := contents(t, dir)
			_, err := storage.Open(opts)
			var damage *storage.DamageError
			if !errors.As(err, &damage) || !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), want) {
				t.Fatalf("Open: %v, want damage with %q", err, want)
			}
			report, err := storage.Verify(t.Context(), dir, nil)
			must(t, err)
			if !strings.Contains(fmt.Sprint(report.Problems), want) {
				t.Errorf("Verify found %v, want %q", report.Problems, want)
			}
			if after := contents(t, dir); !slices.Equal(before, after) {
				t.Errorf("the directory was changed:\n%v\n%v", before, after)
			}
		})
	}
}

// A program that knows no marks may flush and remove the files that they name.
func TestOutdatedMarkProvesNothing(t *testing.T) {
	fs := vfs.NewMem()
	opts := writtenStore(t, fs, storagetest.Dir, 20)
	same := func(v []byte) []byte { return v }
	for range 2 {
		storage.OverwriteEntry(t, fs, storagetest.Dir, 1, 2, same)
		storage.Overwrite(t, fs, storagetest.Dir+"/state", storage.StateKey(1, "key"), same)
	}
	report, err := storage.VerifyFS(t.Context(), fs, storagetest.Dir, nil)
	must(t, err)
	if !report.OK() || len(report.Dropped) > 0 {
		t.Fatalf("report: %+v", report)
	}
	storagetest.Open(t, opts)
}

// Without proof that it was synced, an unreadable last write is dropped and reported as such.
func TestTornWriteIsReported(t *testing.T) {
	fs := vfs.NewMem()
	opts := writtenStore(t, fs, storagetest.Dir, 0)
	must(t, fs.Remove(storagetest.Dir+"/log/SYNCED"))
	path := lastFile(t, fs, storagetest.Dir, "log", ".log")
	written := strings.TrimRight(string(readFile(t, fs, path)), "\x00")
	writeFile(t, fs, path, []byte(written[:len(written)-15]))
	report, err := storage.VerifyFS(t.Context(), fs, storagetest.Dir, nil)
	must(t, err)
	if !report.OK() || len(report.Dropped) != 1 || report.Groups[0].LastIndex != 19 {
		t.Fatalf("report: %+v", report)
	}
	storagetest.Open(t, opts)
}

// Pebble reports a damaged blob file only to the reader, or panics.
func TestDamagedBlobFailsRunningStore(t *testing.T) {
	for name, damage := range map[string]func(vfs.FS, string){
		"block":   func(fs vfs.FS, path string) { flipAt(t, fs, path, 9) },
		"footer":  func(fs vfs.FS, path string) { flipAt(t, fs, path, -9) },
		"missing": func(fs vfs.FS, path string) { must(t, fs.Remove(path)) },
	} {
		fs := vfs.NewMem()
		opts := writtenStore(t, fs, storagetest.Dir, 20)
		fatal := make(chan error, 1)
		opts.OnFatal = func(err error) { fatal <- err }
		s := storagetest.Open(t, opts)
		path := lastFile(t, fs, storagetest.Dir, "state", ".blob")
		damage(fs, path)
		_, _, err := s.State(1).Get([]byte("key"))
		wantErr(t, err, storage.ErrCorrupt)
		if err := received(t, fatal); !strings.Contains(err.Error(), "state/"+fs.PathBase(path)) {
			t.Errorf("%s: the store failed with %v", name, err)
		}
		if _, err := fs.Stat(storagetest.Dir + "/SUSPECT"); err != nil {
			t.Errorf("%s: the next start is not told: %v", name, err)
		}
	}
}

// Whenever the power fails while damaged instances are set aside, the next start has the same loss and keeps the files.
func TestSetAsideSurvivesCrashes(t *testing.T) {
	for instance, want := range map[string]storage.Loss{"log": {}, "state": {VoteKept: true, Index: 20, Term: 2}} {
		disk := vfs.NewCrashableMem()
		opts := writtenStore(t, disk, storagetest.Dir, 20)
		must(t, disk.Remove(lastFile(t, disk, storagetest.Dir, instance, ".sst")))
		rng := rand.New(rand.NewPCG(1, 2))
		dir, err := disk.OpenDir(disk.PathJoin(storagetest.Dir, instance))
		must(t, err)
		must(t, errors.Join(dir.Sync(), dir.Close()))
		var mu sync.Mutex
		var crashed []vfs.FS
		opts.Refillable = inCluster
		opts.FS = errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			mu.Lock()
			defer mu.Unlock()
			if op.Kind == errorfs.OpFileSync {
				crashed = append(crashed, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * rng.IntN(3), RNG: rng}))
			}
			return nil
		}))
		must(t, storagetest.Open(t, opts).Close())
		for _, opts.FS = range append(crashed, disk) {
			checkRefill(t, opts, want)
		}
	}
}

func checkRefill(t *testing.T, opts storage.Options, want storage.Loss) {
	t.Helper()
	s := storagetest.Open(t, opts)
	refill, _ := s.Refill()
	l, err := s.RaftLog(1)
	must(t, err)
	loss, lost := l.Loss()
	term, _ := l.GetUint64([]byte("CurrentTerm"))
	start, _, _ := s.Note("start")
	if !lost || loss != want || (term == 3) != want.VoteKept || (start == 7) != want.VoteKept {
		t.Fatalf("lost %t: %+v with term %d and start %d, want %+v", lost, loss, term, start, want)
	}
	kept, err := storage.VerifyFS(t.Context(), opts.FS, refill.Dir, nil)
	must(t, err)
	if len(kept.Problems) == 0 || !strings.Contains(refill.Detail, kept.Problems[0].Where) {
		t.Fatalf("set aside for %q: %+v", refill.Detail, kept)
	}
	lastFile(t, opts.FS, refill.Dir, "log", ".log")
	lastFile(t, opts.FS, refill.Dir, "state", ".blob")
	must(t, l.Refilled())
	if _, lost := l.Loss(); lost {
		t.Fatal("the group is still lost")
	}
	must(t, s.FinishRefill())
	if _, err := opts.FS.Stat(refill.Dir); err == nil {
		t.Fatal("the damaged files are still there")
	}
	must(t, s.Close())
}

func TestRescue(t *testing.T) {
	for _, c := range []struct {
		instance, file string
		applied, last  uint64
	}{{"log", ".log", 10, 0}, {"state", ".blob", 0, 20}, {"state", "OPTIONS", 10, 20}} {
		from, to := t.TempDir(), t.TempDir()
		opts := writtenStore(t, nil, from, 10)
		flipAt(t, vfs.Default, lastFile(t, vfs.Default, from, c.instance, c.file), 0)
		found, err := storage.Rescue(t.Context(), from, to, func(int64) {})
		must(t, err)
		opts.Dir = to
		s := storagetest.Open(t, opts)
		l, err := s.RaftLog(1)
		must(t, err)
		applied, last := s.State(1).DurableApplied(), storagetest.Bounds(t, l)[1]
		if len(found) == 0 || applied != c.applied || last != c.last {
			t.Errorf("%+v: applied %d, log ends at %d, found %v", c, applied, last, found)
		}
	}
}

// A file that is cut while it is open fails no checksum: the read just ends early.
func TestTruncatedFileFailsRunningStore(t *testing.T) {
	for _, kind := range []string{".blob", ".sst"} {
		opts := storagetest.Options(t, vfs.Default)
		fatal := make(chan error, 1)
		opts.Dir, opts.OnFatal = t.TempDir(), func(err error) { fatal <- err }
		s := storagetest.Open(t, opts)
		b := s.State(1).NewBatch()
		for n := range 2000 {
			must(t, b.Set(numbered('k', n), make([]byte, 100+n%2*200)))
		}
		commitAt(t, b, 1)
		must(t, s.Flush(t.Context()))
		_, _, err := s.State(1).Get(numbered('k', 1)) // opens both files
		must(t, err)
		path := lastFile(t, vfs.Default, opts.Dir, "state", kind)
		must(t, os.Truncate(path, 10))
		wantErr(t, s.State(1).Scan(nil, nil, false, func(_, _ []byte) (bool, error) { return true, nil }), storage.ErrCorrupt)
		if err := received(t, fatal); !strings.Contains(err.Error(), "state/"+vfs.Default.PathBase(path)) {
			t.Errorf("the store failed with %v", err)
		}
	}
}
