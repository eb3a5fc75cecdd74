// Package control applies the commands that manage a shard's contents, as opposed to those that deliver messages:
// operators' control operations, the installation of definitions, retention and cleanup.
//
// It is the top layer of apply. Its Tx embeds streams.Tx, and it changes the state of a generation through the methods
// of package message, which keep indexes and counters in step. Every replica must compute the same bytes, so the
// package reads no clock, does no I/O other than through the State, starts no goroutine and never ranges over a map. A
// change to what it computes must be gated by a rule of internal/rules. The package does not decide when anything runs:
// it only applies what a coordinator or a leader has proposed.
//
// # Control operations
//
// An operation applies one action, such as a replay or a purge, to a selection of lanes or messages. It runs as
// numbered pages, each a command.ControlStep. A record.OperationRecord holds its progress in this shard: the operation
// is running until it is Done, and a step with End cancels it. Retention removes the record some time after it is Done.
//
//   - A page is executed at most once, and only after the page before it.
//   - The work of a log entry is bounded. Its pages share a budget of record.MaxControlPage items.
//   - A filter is frozen at the first page. What fails later is not selected.
//   - Every item is counted as applied, skipped or failed. The refusal of one item does not end the operation.
//   - A dry run counts and changes no lane or message. It does write the operation's record, and a recover's queue.
//
// An error stops the entry, and nothing is committed. A *record.Rejection is an ordinary result.
//
// Start with step.go and the table in action.go, then read purge.go, a simple action.
//
// # Files
//
//	step.go, page.go, action.go   executing a page, counting its items, and the table of actions
//	select.go, total.go           finding an operation's messages, and estimating their number
//	lane.go                       pausing and resuming lanes, and resetting circuits
//	close*.go                     closing lanes, also to remove a destination or a stream
//	repin.go, resolve.go          moving messages to another version; verdicts on UNKNOWN attempts
//	replay*.go                    replaying terminal messages, in the order of their ordering keys
//	recover*.go                   sending a destination what it missed during an outage
//	purge.go, abandon_export.go   removing terminal messages; giving up the export of dead letters
//	seek.go                       moving the cursors of a subscription
//	erase*.go                     erasing the content of entries and messages
//	namespace*.go                 deleting a namespace
//
// The other commands are not operations, and have no pages:
//
//	clock_reset.go                setting the shard clock back
//	history.go                    removing hourly and daily counts, and moving them after a clock reset
//	install.go                    installing a version of a definition
//	trim*.go, remove.go           retention, and the removal of a message's records
//	cleanup_*.go                  removing delivered payloads, old fates, unused versions and deleted definitions
//
// # Tests
//
// The package has no test files. Its tests are in package shard, where they apply whole entries to a Machine: the
// scenarios in shard/testdata/script, the comparison of random histories with shardtest.Model, and the test files named
// after a subject, such as cleanup_test.go, erase_test.go, namespace_test.go, recover_test.go and replay_queue_test.go.
// From the repository's root, the first command runs them all, and the second only the scenarios and the models:
//
//	go test -short ./shard
//	go test -short ./shard -run 'TestScripts|TestModel|TestCleanupModel'
package control
