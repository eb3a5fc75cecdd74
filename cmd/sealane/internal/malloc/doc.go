// Package malloc configures the C allocator, from which Pebble takes its block cache and memtables in a build with cgo.
package malloc
