// Package streams applies the commands of streams and subscriptions: publishing, leasing to consumer groups, relaying
// to destinations, owning an event_store position, and trimming.
//
// A stream is divided into partitions. A partition is a sequence of entries with dense offsets: those after Trimmed and
// through Head are kept. A subscription has one cursor in each partition, and one of three types:
//
//   - A consumer group has a lane per partition. Lease makes a message of each selected entry that the cursor passes.
//     A lease is an attempt of that message, so retries, ordering keys and dead letters follow package message.
//   - A push subscription makes messages in the lane of a destination, which may be in another shard.
//   - An event_store subscription makes no messages. The shard stores only its owner and that owner's position.
//
// In this package "entry" alone means an entry of a stream, and an entry of the replicated log is a "log entry".
//
// The package is deterministic, like all of package shard. It builds on package message, and does not import package
// control, which seeks, erases and deletes through the methods exported here. These invariants hold, with the others
// in docs/internals/invariants.md:
//
//   - An idempotency key gives the first answer within its window, even after its entry was trimmed or erased.
//   - An ordering key has at most one open lease in a group, and a receipt acts only on its own attempt.
//   - A lane takes each relayed entry once per seek. A restore may repeat entries, and loses none.
//   - Trimming removes no more than retention allows, and counts the entries that were unread.
//   - From apply version 11, trimming stores no more payload bytes than it frees.
//   - The writes of a log entry fit one storage batch. A small command can copy many payloads, so commands charge
//     their work to txn.EntryBudget and stop early when it is used up.
//
// Start with Publish in publish.go, then follow the entry through lease.go, settle.go and trim.go.
//
// # Files
//
//	tx.go, install.go   the transaction; creating partitions and cursors from definitions
//	publish.go          appending and deduplicating entries
//	delayed.go          publishes that wait as scheduled messages
//	message.go          the message that a subscription makes of an entry
//	lease.go, queues.go granting leases, and the order in which a read takes messages
//	lease_rows.go       first deliveries as rows of a lease record
//	lifetime.go         the time that an entry has waited unread, and the expiry of such entries
//	solitary.go         leasing a message alone
//	settle.go           acks, nacks and extensions
//	expire.go           deadlines of leases, and of every other generation
//	consumers.go        the consumers that were seen lately
//	relay.go            push subscriptions and relay marks
//	relay_local.go      endpoints in the shard of their stream; a publish that relays for itself
//	spans.go            recording what a subscription has had
//	resend.go           the message that a recover makes of an entry
//	recover.go          keeping a relay behind a recover operation
//	owner.go            event_store subscriptions
//	trim.go, unread.go  applying retention; counting unread entries that it removes
//	full.go             making room in a partition that has reached max_bytes
//	shared.go           payloads that messages share with entries, and freeing them
//	shared_move.go      keeping the payload of a freed entry for the messages that need it
//	erase.go            what an erasure leaves for later relays and publishes
//
// # Tests
//
// The package has no test files. Its tests are the files shard/stream_*test.go, which apply whole entries to a Machine.
// The broadest of them compare random histories with shardtest.StreamModel. From the repository's root, the first
// command runs all tests of package shard, and the second only the random histories of streams:
//
//	go test -short ./shard
//	go test -short ./shard -run 'TestStreamModel|TestWildStreamTraffic'
package streams
