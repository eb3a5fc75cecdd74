// Package check verifies the state of a shard. Check recounts one replica's records, and Digest hashes them so that
// replicas can be compared. The package only reads, and apply does not depend on it. Its Reader must not change during
// a call, or a check would compare records from different moments.
//
// # What the recount proves
//
// Apply updates counters and indexes step by step and never recomputes them, so one missed update stays wrong forever.
// Every replica makes the same mistake, so their digests still agree. Check therefore derives the same facts a second
// way, from the records alone. An empty report means that the counters equal their recount, that each record has the
// index entries that its state calls for, that the entries of those indexes have records that explain them, and that
// stored payloads match their hashes.
//
// # What it cannot prove
//
// A consistent state need not be the right state. Check does not read the log, so it cannot notice a wrong decision
// that was recorded consistently, or a message that vanished together with its index entries and counts. It cannot tell
// that a record is missing if nothing else implies that record, as with a relay mark, a backup's pin or a list of
// consumers. It does not search for the payloads, attempts and lane listings of messages that are gone. And it shares
// the decoders and the key functions with apply, so it shares their mistakes.
//
// Start with Check in check.go, which lists the steps, and then read generations.go and index.go.
//
// # Files
//
//	check.go                      Check, Digest, and the helpers that all steps use
//	expect.go, facts.go           batching random look-ups into sequential scans
//	generations.go, messages.go   generations with their attempts; messages with their payloads and keys
//	index.go, order.go            the indexes of generations and attempts; ordering keys
//	dead_letters.go, export.go    dead letters and their exports
//	operations.go                 control operations, their queues, tombstones and erasure marks
//	lanes.go                      each lane's counters, targets and health
//	history.go                    saved hours and usage
//	stream.go, stream_index.go    partitions, entries and cursors; the records that refer to them
//	groups.go, rows.go            the queues of consumer groups; lease records
//
// # Tests
//
// The package has no test files, because it needs a state that apply has built. The tests named TestCheck... in package
// shard damage such a state and expect Check to report the damage. In addition, shardtest.Shard runs Check after every
// entry, so most other tests of package shard would show a false report. From the repository's root:
//
//	go test -short ./shard -run TestCheck
package check
