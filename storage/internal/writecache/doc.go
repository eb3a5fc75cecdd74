// Package writecache keeps one group's newest writes in memory, in front of the Pebble instance that holds its state.
//
// A read passes through three layers, and the first that knows the key decides:
//
//  1. The overlay holds what one Batch has read and written (overlay.go).
//  2. The recent tables hold the group's last commits, so that many commits share one write to Pebble (recent.go).
//  3. Pebble holds the rest. For keys that are expected not to exist, absence.go avoids most of the search. Scans skip
//     the long runs of deleted keys that gaps.go knows.
//
// Batch.Get and Batch.Scan read through all three (merge.go walks them together). Batch.Commit moves the overlay into
// the recent tables, and Cache.WriteOut moves those into Pebble. All layers find keys with the hash index of index.go.
//
// The package does not sync or flush, does not check the sizes of keys or the order of applied indexes, and knows
// nothing of a key but its first byte, called its kind. Package storage does the rest.
//
// Invariants:
//   - Pebble always holds the group's exact state at one applied index: keys and index are written in one batch.
//   - KeepRecent, ExpectAbsent and Fetch change the speed of reads and writes, never an answer.
//   - Whoever reads Pebble directly calls WriteOut first. Whoever changes it directly calls Forget first.
//
// One goroutine at a time uses a group's batches. Cache.Get, WriteOut, WriteOutRange and DropViews may run beside it.
// The caller keeps Pebble open during each call, except for Cache.Get, Batch.Get, Batch.Reset and
// Batch.ReleaseIterator.
//
// Start reading at cache.go, then batch.go.
package writecache
