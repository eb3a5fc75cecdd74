// Package reserve keeps a node from using up its disk reserve, which is the free space that the node needs to deliver
// the messages that it has already accepted. The package runs four loops:
//
//   - followers.go announces the disk level, and pauses the followers whose shards have a majority without them.
//   - logs.go truncates the Raft logs of quiet groups, and of all groups while the disk is low.
//   - backlog.go estimates the bytes that delivering the backlog will write. That estimate is part of the reserve.
//     In the same loop, growth.go refuses the namespaces that have grown most while space is short.
//   - forecast.go estimates how much the stored data will grow, so that an operator hears early of a small volume.
//
// Two other reactions to a low disk are elsewhere: package propose refuses commands, and internal/catalog/plan moves
// leaderships. docs/internals/cluster.md describes the disk levels.
package reserve
