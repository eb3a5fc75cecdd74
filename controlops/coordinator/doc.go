// Package coordinator carries out the operations on lanes and messages that are registered in the control group.
//
// A Coordinator runs on the leader of the control group. For each operation that is not done it proposes ControlSteps
// to the target shards, page by page, at the operation's rate. It records progress at a bounded cadence, not once per
// page.
//
// The coordinator decides nothing about a lane or a message: package shard does. It also keeps nothing that the next
// leader needs, because each shard stores its own cursor and the control group stores the stages. Pages are numbered,
// so each is executed once however often it is proposed. An operation ends only when all its shards report that it is
// done, and a cancelled operation only when each shard has been told. When leadership ends, nothing more is proposed,
// and Run returns once the calls under way have returned.
//
// Start with ports.go (what the coordinator needs), then coordinator.go (all operations), run.go (one operation) and
// target.go (one operation in one shard). pacer.go enforces an operation's rate. queue.go shares the shards fairly
// among the namespaces' queued operations, which are the recover operations, and the replays that name a single
// message. order.go keeps an earlier operation from undoing a later one.
package coordinator
