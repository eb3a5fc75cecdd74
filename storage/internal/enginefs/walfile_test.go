package enginefs

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Zeros stay ahead of what is written and never replace it, in a new file and in a shorter one that is reused.
func TestWriteAheadLogGrowsInSteps(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fs, dir := New(vfs.Default, nil), t.TempDir()
	first, second := filepath.Join(dir, "1.log"), filepath.Join(dir, "2.log")
	fill := func(f vfs.File, name string, record []byte, records int) (growths int) {
		size := int64(0)
		for i := range records {
			_, err := f.Write(record)
			check(errors.Join(err, f.SyncData()))
			info, err := f.Stat()
			if check(err); i > 0 && info.Size() != size {
				growths++
			}
			size = info.Size()
		}
		check(f.Close())
		f, err := fs.Open(name)
		check(err)
		got, err := io.ReadAll(f)
		check(err)
		check(f.Close())
		if !bytes.Equal(bytes.TrimRight(got, "\x00"), bytes.Repeat(record, records)) || len(got) > records*len(record)+2*walStep {
			t.Errorf("%s has %d bytes that are not its %d records and some zeros", name, len(got), records)
		}
		return growths
	}
	f, err := fs.Create(first, vfs.WriteCategoryUnspecified)
	check(err)
	if n := fill(f, first, bytes.Repeat([]byte{1}, 2000), 300); n > 300*2000/walStep {
		t.Errorf("a new file grew %d times", n)
	}
	f, err = fs.ReuseForWrite(first, second, vfs.WriteCategoryUnspecified)
	check(err)
	if n := fill(f, second, bytes.Repeat([]byte{2}, 2000), 450); n > 1+150*2000/walStep {
		t.Errorf("a reused file grew %d times", n)
	}
}
