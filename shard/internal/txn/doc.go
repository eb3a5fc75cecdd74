// Package txn is the transaction in which a shard applies one log entry. It loads the records that commands work on,
// holds those that the commands of an entry share, writes them back, and collects the entry's effects.
//
// The package does not decide what happens to a message or a stream. The packages above it do, and each adds its rules
// as methods of a type that embeds the one below:
//
//	txn.Tx < message.Tx < streams.Tx < control.Tx
//
// Go allows methods on a type only in the type's own package. With embedding, all layers are still one value, allocated
// once per entry and called without an interface, and the compiler keeps a lower layer from calling a higher one. The
// layers add no fields, so Tx also has fields that only a higher layer uses.
//
// Every replica must compute the same bytes. So the package reads no clock, does no I/O except through record.State,
// and never ranges over a map: each map of held records has a slice beside it that gives the order of writing.
//
// # The life of a transaction
//
// Machine.ApplyEntry in package shard drives it:
//
//  1. Begin loads the shard's own record and advances the shard clock.
//  2. The commands run in order. Each sees what the earlier ones have changed.
//  3. WriteLeaseRecords, FinishStreams and WriteLanes write back the held records, and the caller writes Tx.Meta.
//
// There is no rollback. An error stops the shard, and the caller discards all that the entry wrote. A command that is
// merely refused returns a rejection in its result, and the entry goes on.
//
// # Files
//
// Start with Tx in tx.go, which says which records are held and which must be saved.
//
//	tx.go          Tx, its buffers and effects
//	workspace.go   what outlives an entry: identity, caches and recycled buffers
//	scratch.go     reusable memory for decoded records
//	version.go     the apply version, and the check of every write against it
//	lanes.go       loading and creating lanes
//	target.go      destination versions; the targets of a lane and their use counts
//	messages.go    loading and saving messages, generations and attempts
//	streams.go     partitions, cursors and their definitions
//	lease_rows.go  lease records, and expanding one of their rows into a message
//	ages.go        the index of a consumer group's messages by age
//	history*.go    counting outcomes and usage, and saving their periods
//
// # Tests
//
// The test beside the package covers the check of writes against the apply version. The rest is tested in package
// shard, where every entry that a test applies goes through a Tx. From the repository's root:
//
//	go test -short ./shard/internal/txn ./shard
package txn
