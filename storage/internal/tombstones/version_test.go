package tombstones

import (
	"fmt"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestCurrentIsWholeBesideFlushes(t *testing.T) {
	const blobs, flushes = 200, 200
	o := &pebble.Options{
		FS: vfs.NewMem(), FormatMajorVersion: pebble.FormatValueSeparation, DisableWAL: true,
		DisableAutomaticCompactions: true, L0StopWritesThreshold: math.MaxInt32, MemTableSize: 64 << 10,
	}
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: 256, MaxBlobReferenceDepth: 100}
	}
	db, err := pebble.Open("", o)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	flushEach := func(prefix string, count, size int) error {
		for n := range count {
			if err := db.Set(fmt.Append(nil, prefix, n), make([]byte, size), pebble.NoSync); err != nil {
				return err
			}
			if err := db.Flush(); err != nil {
				return err
			}
		}
		return nil
	}
	if err := flushEach("large", blobs, 1000); err != nil {
		t.Fatal(err)
	}
	flushed := make(chan error, 1)
	go func() { flushed <- flushEach("small", flushes, 1) }()
	for len(flushed) == 0 && !t.Failed() {
		v, err := Current(db)
		if dirty := FindDirtyBlobs(v); err != nil || len(v.Blobs) != blobs || len(dirty) != 0 {
			t.Errorf("%d blob files, %d with unused values, error %v; want %d", len(v.Blobs), len(dirty), err, blobs)
		}
	}
	if err := <-flushed; err != nil {
		t.Fatal(err)
	}
}

func TestDirtyBlobs(t *testing.T) {
	for name, c := range map[string]struct {
		later []Blob // one for each look
		clean bool
	}{
		"unchanged":                     {[]Blob{{Number: 1, Values: 100, Used: 60}}, false},
		"rewritten":                     {[]Blob{{Number: 2, Values: 60, Used: 60}}, true},
		"rewritten, with new garbage":   {[]Blob{{Number: 2, Values: 60, Used: 10}}, true},
		"rewritten before the deletion": {[]Blob{{Number: 2, Values: 80, Used: 60}}, false},
		"rewritten twice":               {[]Blob{{Number: 2, Values: 80}, {Number: 3, Values: 61}}, true},
	} {
		dirty := FindDirtyBlobs(Version{Blobs: map[uint64]Blob{7: {Number: 1, Values: 100, Used: 60}}})
		for _, b := range c.later {
			dirty.Update(Version{Blobs: map[uint64]Blob{7: b}})
		}
		if clean := len(dirty) == 0; clean != c.clean {
			t.Errorf("%s: clean is %t", name, clean)
		}
	}
}
