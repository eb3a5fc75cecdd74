package storage_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage"
)

// A note survives a loss of power, belongs to no group, and is bounded.
func TestNotes(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s, err := storage.Open(storage.Options{Dir: "data", FS: fs, OnFatal: func(err error) { t.Error(err) }})
	must(t, err)
	if _, ok, err := s.Note("start"); ok || err != nil {
		t.Errorf("before it was set: %v %v", ok, err)
	}
	for _, v := range []uint64{1, 7} {
		must(t, s.SetNote("start", v))
	}
	if err := s.SetNote(strings.Repeat("x", storage.MaxKeyBytes+1), 1); !errors.Is(err, storage.ErrTooLarge) {
		t.Errorf("a long name: %v", err)
	}
	if groups, err := s.Groups(); err != nil || len(groups) != 0 {
		t.Errorf("groups %v, %v", groups, err)
	}
	after := fs.CrashClone(vfs.CrashCloneCfg{})
	must(t, s.Close())
	s, err = storage.Open(storage.Options{Dir: "data", FS: after, OnFatal: func(err error) { t.Error(err) }})
	must(t, err)
	if v, ok, err := s.Note("start"); v != 7 || !ok || err != nil {
		t.Errorf("after a loss of power: %d %v %v", v, ok, err)
	}
	must(t, s.Close())
}
