package tombstones

import "slices"

// DirtyBlobs follows the blob files that held unused values at one moment, until those values are gone. What becomes
// unused later does not count, so the set only shrinks.
type DirtyBlobs map[uint64]*dirtyBlob

type dirtyBlob struct {
	used     uint64 // at the start
	number   uint64 // of the file when it was last seen
	rewrites int
}

// FindDirtyBlobs returns the blob files of a version that hold values which no table refers to.
func FindDirtyBlobs(v Version) DirtyBlobs {
	dirty := DirtyBlobs{}
	for id, b := range v.Blobs {
		if b.Used < b.Values {
			dirty[id] = &dirtyBlob{used: b.Used, number: b.Number}
		}
	}
	return dirty
}

// Update drops the files that are clean or gone in a later version.
//
// One rewrite is no proof: it may have been under way at the start, and then keeps the values that were in use when it
// began. The size of its result shows that. Two rewrites are a proof, because Pebble runs one at a time. They end the
// wait where the size cannot, since the references of a virtual table are only estimates.
func (d DirtyBlobs) Update(v Version) {
	for id, dirty := range d {
		now, exists := v.Blobs[id]
		if now.Number != dirty.number {
			dirty.number = now.Number
			dirty.rewrites++
		}
		if !exists || now.Values <= dirty.used || dirty.rewrites >= 2 {
			delete(d, id)
		}
	}
}

// Largest returns the size of the largest file.
func (d DirtyBlobs) Largest(v Version) (bytes uint64) {
	for id := range d {
		bytes = max(bytes, v.Blobs[id].Bytes)
	}
	return bytes
}

// Next chooses a table that refers to one of the files. If its compaction copies the values that it refers to, the
// table that results needs that file no more.
func (d DirtyBlobs) Next(v Version) (Step, bool) {
	for _, t := range v.tables {
		if slices.ContainsFunc(t.blobs, func(id uint64) bool { return d[id] != nil }) {
			from, to := inside(&t.info)
			return Step{From: from, To: to, Touch: true, Bytes: t.bytes}, true
		}
	}
	return Step{}, false
}
