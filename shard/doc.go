// Package shard is the replicated state machine of one shard: it defines what each command in the log does to
// messages, lanes, dead letters, streams and subscriptions.
//
// A Machine applies one log entry to a State and returns a result per command and a list of effects. Effects are data:
// the leader (package shard/host) carries them out, and other replicas drop them. Nothing else in Sealane counts
// attempts, chooses a retry time or declares a dead letter.
//
// Every replica must compute the same bytes. So the state machine reads no clock, does no I/O, starts no goroutine,
// takes no lock, uses no randomness or floating point, and never ranges over a map. Times, IDs and the proposer's
// process and term (Epoch) arrive inside the entry. A change to what apply computes must be gated by a rule of
// internal/rules. The invariants and their tests are listed in docs/internals/invariants.md.
//
// # Concepts
//
// These concepts are implemented here, and each has an example. The files in parentheses are in internal/message.
//   - The shard's log is a sequence of [command.Entry] values, which [Machine.ApplyEntry] applies. Package replication
//     orders the entries with Raft, and package storage keeps them.
//   - A [record.Generation] is one delivery of a message, and a retry is its next attempt (generation.go, outcome.go).
//     Package policy computes the wait.
//   - A generation is UNCERTAIN while nobody knows whether one of its attempts took effect (uncertain.go, evidence.go).
//   - A [record.DeadLetter] records a failed generation. Its export holds the evidence of whether a copy has reached
//     another destination (dead_letter.go, export.go, export_attempt.go).
//
// A shard also stores lanes and circuits, whose rules are in package lane, and executes the steps of the control
// operations that package controlops describes.
//
// # Parts
//
// The work is done by ten packages. Each imports only packages above it in this list, and the comment of each says
// what the package owns and how it is tested. Those under internal change the state, so only a Machine may call them.
//
//	record             every stored record, key, tag and codec
//	hold               how long a lane has been held, and the deadlines that follow from it
//	errortext          why a generation has failed, read from the answers of receivers
//	command            commands, results and effects
//	query              reads, listings and the plans of retention
//	internal/txn       the transaction of one entry: loading, saving and effects
//	internal/message   submit, admit and outcome; ordering keys, circuits, exports and the retries of consumer groups
//	internal/streams   publish, lease, settle, relay and trim
//	internal/control   control operations, installs, retention and cleanup
//	check              verification of counters and indexes, and the digest of the state
//
// Start with machine.go and dispatch.go here, then follow a message through package message.
//
// # Files
//
//	machine.go, dispatch.go   the Machine, and the method that applies each command
//	restore*.go               adapting a backup's state to a new cluster
//	rehearse.go               applying an entry without keeping the result
//
// Most tests of the parts are in this directory, because they apply whole entries to a Machine and so cross packages.
// Unit tests of one part are beside it. This command runs both:
//
//	go test -short ./shard/...
//
// This package is a part of the engine, and its API may change in any release.
package shard
