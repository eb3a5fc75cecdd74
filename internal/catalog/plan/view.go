package plan

import (
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
)

// View is the planner's whole input: the recorded state, the nodes' reports, and the steps that are being executed.
type View struct {
	Cluster    catalog.Cluster
	Nodes      []catalog.Node      // all nodes, REMOVED ones included, sorted by ID
	Placements []catalog.Placement // where each group's replicas belong, sorted by group number
	Operations []catalog.Operation // the unfinished operations that catalog.OpenOperations lists, oldest first
	// Observed holds one entry per node that was asked, by node id.
	Observed []NodeView
	// Now is the current time, on the same clock as every other time in the View.
	Now policy.Time
	// Running lists the steps that are being executed. Nothing is planned for their groups, and their effects are
	// counted as if they were complete. A comparison of digests holds up only other comparisons and repairs.
	Running []Step
	// Failing lists the steps of operations that have failed several times in a row.
	Failing []Step
	// Transfers holds the last attempted leadership transfer of each group, whether or not it succeeded.
	Transfers []Transfer
}

// NodeView is one node's report about itself.
type NodeView struct {
	Node    string
	Replica string // the replica ID that the node reported; empty if the node did not answer
	// Reachable reports whether the node answered when it was last asked. Since is the time at which Reachable got its
	// current value.
	Reachable bool
	Since     policy.Time
	// Draining means that the node's process is about to stop, and wants other nodes to take over its leaderships. It
	// is independent of the node's recorded state.
	Draining bool
	// DiskLow means that only the reserve of the node's disk is free. The node should not lead a shard whose other
	// voters have enough space.
	DiskLow bool
	// Unfit names a fault that makes the node a worse leader than other nodes. It is empty if the node has no such
	// fault.
	Unfit string
	// Resting means that the node was Unfit a short while ago, or may be about to become Unfit. The node keeps the
	// leaderships that it has, but is given no new leaderships.
	Resting  bool
	Groups   []GroupView // the node's replicas, sorted by group number
	Contacts []Contact   // whether the other nodes answer this node's calls
}

// Contact reports whether another replica answers the reporting node.
type Contact struct {
	Replica  string
	Answered bool          // the replica has answered at some time
	Silent   time.Duration // how long the replica has not answered; 0 if it answered the last call
}

// GroupView is a node's report about its replica of one Raft group.
type GroupView struct {
	Group     uint32
	Term      uint64
	Leads     bool     // this replica is the leader and accepts proposals
	Members   []Member // the newest Raft configuration that this replica knows, sorted by replica ID
	MembersAt uint64   // log index of the configuration in Members
	Commit    uint64
	Applied   uint64
	Failure   string // why the group stopped by itself; empty where it did not
	Damaged   bool   // a damaged file is the cause of Failure
	FailedAt  uint64 // the index of the entry that cannot be applied, if that is the cause of Failure
	// CommitAsked is the commit index that a leader gave in its previous report, or 0 if that is not known. A follower
	// counts as caught up once it has applied this index.
	CommitAsked uint64
	Check       Check  // the newest comparison of digests that this replica has received
	Hashed      uint64 // the bytes that the replica has hashed for digests
	Bytes       uint64 // about the size of its state on disk
}

// Member is one member of a Raft configuration.
type Member struct {
	Replica string
	Voter   bool
}

// Transfer is a leadership transfer that was tried.
type Transfer struct {
	Group uint32
	At    policy.Time
}
