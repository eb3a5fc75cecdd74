package tombstones

import (
	"sort"

	"github.com/cockroachdb/pebble/v2"
)

// Version is a copy of a Pebble version, which is the set of an instance's tables and blob files at one moment.
type Version struct {
	// Files has the numbers of all tables and blob files.
	Files map[uint64]bool
	// Blobs has the blob files by their IDs. A rewrite keeps the ID and changes the file's number.
	Blobs map[uint64]Blob

	tables []referrer // by level, and below the top level in the order of their keys
}

// Blob describes a blob file.
type Blob struct {
	Number uint64
	Bytes  uint64 // size of the file
	Values uint64 // bytes of all its values, before compression
	Used   uint64 // the part of Values that tables refer to
}

// referrer is a table with its references to blob files.
type referrer struct {
	info  pebble.SSTableInfo
	level int
	blobs []uint64 // the IDs of the blob files that it refers to
	bytes uint64   // size of the table, including its values in those files
}

// Current describes the present version of an instance that may be flushing and compacting.
//
// Only Pebble's DebugCurrentVersion describes individual blob files. It takes no reference to the version, and Pebble
// empties a version once its last reference is gone, even while the version is being read. An iterator does hold a
// reference to the version that was current at its creation. So a version that was current both before and after an
// iterator was created is safe to read until that iterator is closed.
func Current(db *pebble.DB) (Version, error) {
	for {
		current := db.DebugCurrentVersion()
		pin, err := db.NewIter(nil)
		if err != nil {
			return Version{}, err
		}
		if db.DebugCurrentVersion() != current {
			if err := pin.Close(); err != nil {
				return Version{}, err
			}
			continue
		}
		v := Version{Files: map[uint64]bool{}, Blobs: map[uint64]Blob{}}
		used := map[uint64]uint64{}
		for level, tables := range current.Levels {
			for meta := range tables.All() {
				t := referrer{info: pebble.SSTableInfo{TableInfo: meta.TableInfo()}, level: level, bytes: meta.Size}
				for _, ref := range meta.BlobReferences {
					t.blobs = append(t.blobs, uint64(ref.FileID))
					t.bytes += ref.EstimatedPhysicalSize
					used[uint64(ref.FileID)] += ref.ValueSize
				}
				v.tables = append(v.tables, t)
				v.Files[uint64(meta.TableBacking.DiskFileNum)] = true
			}
		}
		for f := range current.BlobFiles.All() {
			id, number := uint64(f.FileID), uint64(f.Physical.FileNum)
			v.Blobs[id] = Blob{Number: number, Bytes: f.Physical.Size, Values: f.Physical.ValueSize, Used: used[id]}
			v.Files[number] = true
		}
		return v, pin.Close()
	}
}

// LargestCompaction returns the most bytes, values included, that moving a table down by one level would merge. The
// tables of the top level overlap, so they move together.
func (v Version) LargestCompaction() (most uint64) {
	var top uint64
	for i, t := range v.tables {
		rest := v.tables[i:]
		below := rest[sort.Search(len(rest), func(j int) bool { return rest[j].level > t.level }):]
		merged := t.bytes
		if t.level == 0 {
			top += t.bytes
			merged = top
		}
		for _, u := range below {
			if u.level == below[0].level && (t.level == 0 || overlap(&t.info, &u.info)) {
				merged += u.bytes
			}
		}
		most = max(most, merged)
	}
	return most
}
