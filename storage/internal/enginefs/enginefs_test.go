package enginefs

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestFreeze(t *testing.T) {
	errFrozen := errors.New("frozen")
	fs := New(vfs.NewMem(), errFrozen)
	create := func(name string) error {
		f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		return f.Close()
	}
	expect := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("%s: %v, want %v", what, err, want)
		}
	}
	manifest, err := fs.Create("MANIFEST-1", vfs.WriteCategoryUnspecified)
	expect("create the manifest", err, nil)
	_, err = manifest.Write([]byte("edit"))
	expect("write the manifest", err, nil)
	expect("create a table", create("2.sst"), nil)

	fs.Freeze()
	_, err = manifest.Write([]byte("edit"))
	expect("write the frozen manifest", err, errFrozen)
	expect("remove a frozen table", fs.Remove("2.sst"), errFrozen)
	expect("create a table while frozen", create("3.sst"), errFrozen)
	expect("create a write-ahead log while frozen", create("4.log"), nil)
	_, err = fs.Stat("2.sst")
	expect("find the table", err, nil)
}
