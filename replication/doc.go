// Package replication orders commands with Raft. A Group is one replica of one Raft group, and hands every committed
// entry to a StateMachine. Shards and the control group use the same type. A node runs many on one storage.Store.
//
// This package therefore replicates the shard's log, and provides its read barriers: [Group.WaitApplied] waits for a
// position, and [Group.ReadIndex] makes a read linearizable.
//
// A Group takes opaque commands from callers, packs those that are waiting into one log entry, proposes it, and gives
// each caller its own result once the entry is applied and committed to the state. It wraps hashicorp/raft. Package
// peer carries Raft's messages between nodes, and package storage implements Raft's log and stable store.
//
// The package never looks inside a command and never retries a proposal for a caller. The state machine sees no clock
// except Options.Stamp, which is read when an entry is packed. Everything that the package persists is in the store:
// the log, the vote, the snapshot marker, the commit index, the applied index and the result of the last digest check
// (Check).
//
// Terms:
//   - The state is the group's data in the store, which the StateMachine computes from the log.
//   - A snapshot marker is a Raft snapshot without data. It records the index up to which the state is durable.
//   - A digest mark is a log entry at which every replica hashes its state, so that replicas can be compared.
//   - A quarantined replica has a state that is known to be wrong. A lost replica has had its log and state set aside
//     after damage. To refill either is to give it a correct state from another replica.
//   - A beat is a moment at which all leaders on a node send their heartbeats (see Beat).
//
// Invariants:
//   - No entry is committed before a majority that includes the leader has synced it.
//   - State and applied index move in one batch. Entries at or below the stored applied index change nothing.
//   - StateMachine.Committed runs after a batch is committed and before any caller of that batch is answered.
//   - A callback given to Propose runs exactly once if Propose returned nil, and never otherwise.
//   - An error for which NotAccepted is true means that the command is not in the log and never will be. After any
//     other error the command may be in the log.
//   - An entry that cannot be decoded, or that the state machine refuses, stops the group. It is never skipped.
//   - A snapshot marker is written only for an index that the state has durably flushed.
//   - StateMachine.Led(term) is called only after this replica has applied an entry of that term. Calls of Led and
//     Deposed alternate.
//   - A configuration change is a compare-and-set on the newest committed configuration. It never takes the vote of
//     the leader or of the last voter.
//   - An index from ReadIndex covers everything that was acknowledged anywhere before the call.
//   - A digest covers the state exactly as it is at the digest mark, or else the digest is skipped.
//   - A quarantined replica stores entries and votes, but announces no leadership and sends its state to nobody.
//   - A replica whose data was set aside never leads, and casts no vote that its old data would not have cast.
//   - A replica whose leader lacks an entry that it knows to be committed stops with storage.ErrContradicted.
//
// Besides Raft's goroutines, a Group runs five of its own until Close. The proposer packs entries. The answerer waits
// for Raft's futures in order and runs callbacks. The supervisor follows leadership and handles restarts and failure. A
// fourth goroutine takes snapshots, and a fifth computes digests. Timers flush LowPriority commands and tell followers
// about commits.
//
// Where to start:
//   - group.go opens and closes a group. options.go has its limits and timings.
//   - propose.go, queue.go and proposer.go take a command to Raft. fairqueue.go shares entries among tenants, and
//     compress.go shrinks large entries.
//   - leaderlog.go lets a leader send entries while it syncs them. overlap.go decides when several entries are in
//     flight, and early.go sends them without waiting for earlier responses.
//   - fsm.go and apply.go take an entry to the state. notice.go and lag.go decide when followers learn of a commit,
//     and spare.go when a follower that is not needed for the majority gets its entries.
//   - supervisor.go and leader.go follow leadership. transfer.go moves the leadership, failover.go speeds up elections,
//     and members.go changes the set of replicas.
//   - snapshot.go truncates the log and sends the state to replicas that are too far behind. resend.go backs off from a
//     replica that keeps refusing the state.
//   - digest.go, quarantine.go and refill.go find and repair a replica whose state differs.
//   - lost.go restricts a replica after damage until it is filled again. hang.go notices a state machine that hangs.
//   - history.go lets a replica compare what it has committed with its leader.
//   - offline.go and found.go work on a store that no node is running. archive.go reads and applies an archived log.
//   - hazards_test.go lists the known hazards of hashicorp/raft, each with its remedy and its test.
//
// This package is a part of the engine, and its API may change in any release.
package replication
