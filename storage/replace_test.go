package storage_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// A loss of power at any write of ReplaceState leaves the old or the new state, and always the same log.
func TestCrashDuringReplaceState(t *testing.T) {
	from := source(t)
	c, fs := newCutter(vfs.NewCrashableMem(), 40)
	s, opts := target(t, fs)
	e := newInstallExpectation(t, s)
	byApplied := map[string]map[string]string{"5": e.old, "6": e.newer, "30": content(t, from, 1)}
	r, err := s.Receive(t.Context(), 1)
	must(t, err)
	_, err = r.Write(exported(t, from, 1))
	must(t, err)
	c.arm(true)
	_, err = r.ReplaceState()
	must(t, err)
	c.passed(installed)
	c.arm(false)
	for i := len(c.points) - 1; i >= 0; i -= unlessShort(crashStride, 8) {
		opts.FS = c.points[i].fs
		crashed, err := storage.Open(opts)
		must(t, err)
		got := content(t, crashed, 1)
		want := byApplied[got[""]]
		if c.points[i].phase == installed {
			want = byApplied["30"]
		}
		sameContent(t, fmt.Sprint("point ", i), got, want)
		l, err := crashed.RaftLog(1)
		must(t, err)
		_, marked, err := crashed.LoadSnapshotMarker(1)
		if b := storagetest.Bounds(t, l); b != [2]uint64{1, 20} || marked || err != nil {
			t.Errorf("point %d: log %v, marker %t, %v", i, b, marked, err)
		}
		must(t, crashed.Close())
	}
}
