package testnode

import (
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestVolumeCountsSpaceAsLinuxDoes(test *testing.T) {
	t := &T{TB: test}
	disk := vfs.NewMem()
	v, err := mountVolume(disk, 10*blockBytes)
	t.Must(err)
	wantFree := func(when string, blocks uint64) {
		t.Helper()
		usage, err := v.GetDiskUsage("a")
		if err != nil || usage.AvailBytes != blocks*blockBytes {
			t.Fatalf("%s: %d bytes are free, want %d blocks; error %v", when, usage.AvailBytes, blocks, err)
		}
	}
	write := func(f vfs.File, bytes int) error {
		_, err := f.Write(make([]byte, bytes))
		return err
	}

	t.Must(v.MkdirAll("a", 0o700))
	f, err := v.Create("a/first", vfs.WriteCategoryUnspecified)
	t.Must(err)
	t.Must(write(f, 3*blockBytes+1))
	wantFree("written", 6)
	if err := write(f, 7*blockBytes); !errors.Is(err, syscall.ENOSPC) || v.usage.Refused != 1 {
		t.Fatalf("a write past the size: %v, with %+v", err, v.usage)
	}
	t.Must(f.Close())

	f, err = v.ReuseForWrite("a/first", "a/second", vfs.WriteCategoryUnspecified)
	t.Must(err)
	t.Must(write(f, 5*blockBytes))
	t.Must(f.Close())
	wantFree("overwritten and extended", 5)

	again, err := mountVolume(disk, v.size)
	t.Must(err)
	if again.usage.Used != v.usage.Used {
		t.Fatalf("the next process finds %d bytes, want %d", again.usage.Used, v.usage.Used)
	}

	t.Must(v.Link("a/second", "link"))
	t.Must(v.Rename("a", "b"))
	t.Must(v.RemoveAll("b"))
	wantFree("one name is left", 5)
	f, err = v.Open("link")
	t.Must(err)
	t.Must(v.Remove("link"))
	wantFree("one handle is left", 5)
	t.Must(f.Close())
	wantFree("nothing is left", 10)
}
