// Package controlops describes control operations: which kinds there are, and when two requests are the same. For those
// on lanes and messages it also says what may be requested, which shards an operation works on, what its next step in
// a shard is, and how the shards' stages combine.
//
// A control operation is a recorded request of an operator, for example to replay dead letters, to resolve an UNCERTAIN
// message or to pause a lane.
//
// A Work is a kind with its parameters. Package catalog registers it in the control group, package coordinator drives
// it, and package shard executes each step and so defines what the action means. A step works on one page, which is a
// bounded number of the operation's items. Like shard, this package is pure: no clock, I/O, goroutine, randomness,
// floating point or map order.
//
// It guarantees that:
//   - equal requests have equal hashes, and every parameter is part of the hash;
//   - targets depend only on the request and on the placement of lanes, which never changes;
//   - an operation is done exactly when each of its targets is.
//
// Start with kind.go (the table of kinds), work.go (parameters), stages.go (stages), step.go (what is proposed to a
// shard) and result.go (what a shard's answer means).
//
// This package is a part of the engine, and its API may change in any release.
package controlops
