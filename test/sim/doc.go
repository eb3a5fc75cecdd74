// Package sim runs several replicas of one shard on one agreed log, each with its own store on a disk that can lose
// power.
//
// A Cluster generates a log from a seed. Its members apply it at their own pace, with varying batch sizes, flushes,
// clean restarts, crashes that lose unsynced writes, dropped caches, wiped disks, and snapshots that are installed
// later. After every step, each member's digest must equal the reference's at that index, the counters must match a
// recount, and the model must agree with the reference. This checks invariants 1 to 5, I1, I2, I8 and I9 of
// docs/internals/invariants.md, and those of the model.
//
// There is no Raft, network or clock here. The code under test is shard, shard/logcodec and storage.
//
// Start at cluster.go. A failing seed prints the command that repeats it. Everything follows from the seed, except that
// the unsynced bytes that survive a crash also depend on Pebble's background flushes.
package sim
