// Package host is the runtime of a shard on its leader. It stamps the time, and turns the decisions of the log into
// requests.
//
// A Host finds due work by index and claims it: it reserves permits, a rate token and a connection, and renders the
// request. It proposes the admissions of one pass as one vector of commands, sends what was admitted, and proposes the
// outcomes. It also expires and trims messages, recovers attempts that an earlier leader left open, probes UNKNOWN
// attempts, and checks targets whose circuit is open. The Host decides what to propose; the log decides what happens.
//
// A Host sends only for an admission that is applied, is its own and is inside its send window, and never twice for
// one admission. It counts no attempts and chooses no retry time: package shard does. It does not know Raft, Pebble or
// HTTP; package server supplies the Log, Store and Carrier. The tests of these rules are listed in docs/internals/invariants.md,
// under "Admission and sending".
//
// One loop goroutine owns all of a Host's state, and ends with Close. Each request in flight and each connection being
// made has a goroutine, bounded by Options, whose call returns once its context is cancelled. Effects and the
// callbacks given to the Log only append to the inbox, so the apply goroutine never waits.
//
// Start with ports.go (what a Host needs), options.go (every limit) and loop.go (one turn of the loop). claims.go,
// send.go and settle.go are the life of an attempt, window.go and wake.go find the work, and recover.go is what a new
// leader does first.
package host
