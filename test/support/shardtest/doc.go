// Package shardtest supports tests of package shard: an in-memory state, a script language, random traffic, and a model
// that checks what a shard did. Only tests may import it.
//
// Mem is a record.State in memory. Shard applies entries to a Mem, and runs check.Check after each entry. Script runs
// the lines of testdata scripts. Traffic generates valid and invalid entries from a source of random numbers, and the
// same numbers always give the same entries.
//
// Model implements the rules of docs/internals/invariants.md independently, and reports which rules an entry broke. Its
// comments and failure messages cite the rules by number. Model never calls the state machine: it sees only commands,
// results and queries. StreamTraffic and StreamModel do the same jobs for streams and subscriptions.
//
// Start with mem.go and shard.go, then traffic.go and model.go.
package shardtest
