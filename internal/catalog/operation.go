package catalog

import (
	"errors"
	"fmt"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Errors of the commands about operations.
var (
	// ErrOperationNotFound means that no operation with the ID is stored. The operation may have been evicted: only
	// MaxOperations are kept for a namespace, and MaxOperationsTogether in total.
	ErrOperationNotFound = errors.New("catalog: operation not found")
	// ErrOperationConflict means that the operation ID is already used by an operation with a different canonical hash.
	// Use a new ID.
	ErrOperationConflict = errors.New("catalog: operation id belongs to another operation")
	// ErrTooManyOperations means that the namespace or the cluster has reached its limit of open operations. Wait for
	// one to finish, or cancel one.
	ErrTooManyOperations = errors.New("catalog: too many open operations")
	// ErrAddressConflict means that the node to be added is already registered at another address, or that another node
	// has its peer address. The text says which.
	ErrAddressConflict = errors.New("catalog: node id and peer address do not fit the cluster")
	// ErrIllegalTransition means that an operation, or one of its targets, cannot go from its current state to the
	// requested state.
	ErrIllegalTransition = errors.New("catalog: illegal transition of an operation")
)

// Bounds of the register, which stores the open operations and a history of finished operations. The owner of an
// operation is its namespace, or the cluster for a cluster operation.
const (
	// MaxOperations is how many operations are kept for each owner. At the limit, a finished operation of the same
	// owner is evicted: dry runs first, then the oldest. Repeating an operation ID has no second effect as long as the
	// operation is kept.
	MaxOperations = 1000
	// MaxOperationsTogether is how many operations are kept in total. At the limit, a finished operation is evicted
	// from the owner that has the most, so an owner with less than an even share loses nothing.
	MaxOperationsTogether = 5000
	// MaxOpenOperations bounds the operations that are open, which means not yet done.
	MaxOpenOperations = 128
	// MaxOpenWork bounds the open operations on lanes and messages together. It is below MaxOpenOperations, so that
	// operations which wait for a leaderless shard leave capacity for the cluster operation that brings the shard back.
	MaxOpenWork = 112
	// MaxOpenOnMessages bounds the open operations on messages, which may wait indefinitely. It leaves capacity for the
	// operations that pause, resume, reset and close lanes.
	MaxOpenOnMessages = 64
	// MaxOpenOfNamespace bounds the open operations of one namespace. Operations on messages and operations on lanes
	// are counted separately.
	MaxOpenOfNamespace = 16
	// MaxOperationIDBytes, MaxReasonBytes, MaxActorBytes and MaxDetailBytes bound an operation's strings; a longer
	// detail is truncated. An ID is prefixed with its namespace and a slash.
	MaxOperationIDBytes = MaxNameBytes + 1 + 255
	MaxReasonBytes      = 1024
	MaxActorBytes       = 255
	MaxDetailBytes      = 512
)

// OperationKind says what an operation does. See [controlops.Kind] for the kinds.
type OperationKind = controlops.Kind

// OperationState says how far an operation has progressed. See [controlops.State] for its methods.
type OperationState = controlops.State

// The states of an operation.
const (
	OperationRegistered  = controlops.Registered
	OperationApplying    = controlops.Applying
	OperationCompleted   = controlops.Completed
	OperationOutstanding = controlops.Outstanding
	OperationRejected    = controlops.Rejected
	OperationCancelled   = controlops.Cancelled
)

// TargetState says how far an operation has progressed in one Raft group. See [controlops.TargetState] for its methods.
type TargetState = controlops.TargetState

// The states of an operation's target.
const (
	TargetPending   = controlops.TargetPending
	TargetApplying  = controlops.TargetApplying
	TargetCompleted = controlops.TargetCompleted
	TargetRejected  = controlops.TargetRejected
	TargetCancelled = controlops.TargetCancelled
)

// OperationParams holds the parameters of all kinds of cluster operation. A field that an operation's kind does not use
// is zero. As in controlops.Work, the fields are copied from and to the log and the public API by their names.
type OperationParams struct {
	// Node is the ID of the node that add_node, remove_node, drain_node or activate_node works on.
	Node string `json:"node,omitempty"`
	// PeerAddress, for add_node, is the address with which the new node is expected to register itself.
	PeerAddress string `json:"peer_address,omitempty"`
	// Gone, for remove_node, is the operator's declaration that the node will never come back.
	Gone bool `json:"gone,omitempty"`
	// Group is the Raft group that move_replica and transfer_leadership work on, as do snapshot, verify_digests and
	// repair_replicas unless AllShards is set. Shard i is group i+1.
	Group uint32 `json:"group,omitempty"`
	// AllShards makes snapshot and verify_digests work on every shard, and repair_replicas on every group.
	AllShards bool `json:"all_shards,omitempty"`
	// From, for move_replica, is the node that holds the replica now. For repair_replicas it is the node to trust if
	// no majority of the replicas agrees.
	From string `json:"from,omitempty"`
	// To is the destination node of move_replica and transfer_leadership. If empty, a transfer picks the most advanced
	// voter.
	To string `json:"to,omitempty"`
	// Operation, for cancel_operation, is the ID of the operation to cancel.
	Operation string `json:"operation,omitempty"`
	// Authority makes rotate_keys replace the certificate authority too.
	Authority bool `json:"authority,omitempty"`
	// Namespace is the namespace that is paused, resumed, suspended or restored. It also limits a sweep or
	// apply_endpoint_defaults, which otherwise cover all namespaces.
	Namespace string `json:"namespace,omitempty"`
	// DryRun makes apply_endpoint_defaults count the endpoints that it would change, without changing them.
	DryRun bool `json:"dry_run,omitempty"`
	// Count is the number of shards for add_shards, and the number of replicas for set_replicas.
	Count uint32 `json:"count,omitempty"`
	// Grace is how long a suspended namespace waits for its deletion.
	Grace time.Duration `json:"grace,omitempty"`
	// Each is the work of a sweep's parts, without a destination.
	Each *controlops.Work `json:"each,omitempty"`
	// DryRunIndex is the RegisteredIndex of the dry run that a sweep confirms, which identifies that run's parts.
	DryRunIndex uint64 `json:"dry_run_index,omitempty"`
	// Force lets apply_endpoint_defaults shorten the retention of stored dead letters. It needs apply version 14.
	Force bool `json:"force,omitempty"`
	// LeaveOut has the numbers of the changes that repeat_changes leaves out, such as 3,7-9.
	LeaveOut string `json:"leave_out,omitempty"`
}

// OperationTarget is an operation's progress in one Raft group. The set of groups is fixed when the operation is
// registered.
type OperationTarget struct {
	Group uint32      `json:"group"`
	State TargetState `json:"state"`
	// FirstIndex and LastIndex are the group's log indexes of the operation's first and newest step. They are 0 if
	// there was no step yet, or if the steps are not log entries.
	FirstIndex uint64 `json:"first_index,omitempty"`
	LastIndex  uint64 `json:"last_index,omitempty"`
	// Matched counts the items, such as messages or lanes, that the operation selected in this group. Once the target
	// is done, it is the sum of Applied, Skipped and Failed.
	Matched uint64 `json:"matched,omitempty"`
	Applied uint64 `json:"applied,omitempty"`
	Skipped uint64 `json:"skipped,omitempty"`
	Failed  uint64 `json:"failed,omitempty"`
	// Node is the node that the target concerns: the intended leader for transfer_leadership, and the node's replica ID
	// for remove_node, drain_node and activate_node.
	Node string `json:"node,omitempty"`
	// Detail is human-readable: what the target is waiting for, or why it failed. Up to MaxDetailBytes.
	Detail string `json:"detail,omitempty"`
	// Reason is the stable code with which a shard refused the operation, or empty.
	Reason string `json:"reason,omitempty"`
	// Replicas holds the result of verify_digests for each replica, sorted by replica ID.
	Replicas []ReplicaResult `json:"replicas,omitempty"`
	// Sweep is how far a sweep has come. The counts above are the sums over its parts.
	Sweep `json:"sweep,omitzero"`
	// Remainder is set from rules.Remainders. Read it through Result, which also knows older records.
	Remainder controlops.Remainder `json:"remainder,omitzero"`
}

// Result returns how far an operation on lanes or messages is in the target's shard.
func (t *OperationTarget) Result() controlops.TargetResult {
	return controlops.TargetResult{
		State:     t.State,
		Detail:    t.Detail,
		Reason:    record.Reason(t.Reason),
		Failed:    t.Failed,
		Remainder: t.Remainder,
	}
}

// SameProgress reports whether two targets of an operation on lanes or messages are equal.
func (t OperationTarget) SameProgress(u OperationTarget) bool {
	samePlace := t.Group == u.Group && t.Node == u.Node && t.FirstIndex == u.FirstIndex && t.LastIndex == u.LastIndex
	sameCounts := t.Matched == u.Matched && t.Applied == u.Applied && t.Skipped == u.Skipped
	return samePlace && sameCounts && t.Result() == u.Result()
}

// Sweep is the progress from which the next leader continues a sweep.
type Sweep struct {
	Through      string `json:"through,omitempty"`      // the last definition visited, as namespace/name
	Destinations uint64 `json:"destinations,omitempty"` // destinations in which a part found something
	Incomplete   uint64 `json:"incomplete,omitempty"`   // destinations in which a part left work undone
	Left         string `json:"left,omitempty"`         // describes the undone work of the first few
}

// ReplicaResult is what verify_digests found at one replica.
type ReplicaResult struct {
	Replica string `json:"replica"`
	// Result is EQUAL, DIFFERENT, or the reason why there is no digest: SKIPPED (an installed snapshot jumped over the
	// log index of the comparison), PENDING (the replica did not reach that index in time), UNKNOWN (its process
	// started after that index was applied) or UNREACHABLE.
	Result string `json:"result"`
	// Digest is the hash of the replica's state in lower-case hex, or empty if the replica gave none.
	Digest string `json:"digest,omitempty"`
}

// Results of one replica in verify_digests.
const (
	ResultEqual       = "EQUAL"
	ResultDifferent   = "DIFFERENT"
	ResultSkipped     = "SKIPPED"
	ResultPending     = "PENDING"
	ResultUnknown     = "UNKNOWN"
	ResultUnreachable = "UNREACHABLE"
)

// Operation is one operation in the register.
type Operation struct {
	ID     string          `json:"id"` // chosen by the caller
	Hash   string          `json:"hash"`
	Kind   OperationKind   `json:"kind"`
	Params OperationParams `json:"params"`
	// Work describes an operation on lanes or messages, for which Params is zero. The message IDs are stored
	// separately; GetWork returns the Work with them.
	Work   *controlops.Work `json:"work,omitempty"`
	Actor  string           `json:"actor,omitempty"`
	Reason string           `json:"reason,omitempty"`
	State  OperationState   `json:"state"`
	// Sequence numbers the operations in the order of registration, from 1.
	Sequence uint64 `json:"sequence"`
	// Version counts the changes of this record, starting at 1. A command that changes the record names the version
	// that it expects (compare-and-set).
	Version uint64 `json:"version"`
	// RegisteredIndex is the control group's log index at which the operation was registered.
	RegisteredIndex uint64            `json:"registered_index"`
	RegisteredAt    policy.Time       `json:"registered_at"`
	UpdatedAt       policy.Time       `json:"updated_at"`
	CompletedAt     policy.Time       `json:"completed_at,omitempty"`
	Targets         []OperationTarget `json:"targets,omitempty"` // the progress in each Raft group acted on
	// Detail says why the operation was REJECTED or CANCELLED, or what is outstanding.
	Detail string `json:"detail,omitempty"`
	// Stopping means that an operation with Work was cancelled and some of its shards have not been notified yet.
	Stopping bool `json:"stopping,omitempty"`
	// StoppedBy is the ID of the cancel_operation that waits for this operation to stop.
	StoppedBy string `json:"stopped_by,omitempty"`
	// Owner is the namespace in whose history a cancellation is kept. It is empty for all other kinds of operation, for
	// the cancellation of a cluster operation, and for a cancellation that was registered at apply version 7.
	Owner string `json:"owner,omitempty"`
	// Queued means that the operation is in its namespace's queue; see QueuedOperations. It is set from apply version
	// 9.
	Queued bool `json:"queued,omitempty"`
	// ErasedIndex is the control group's log index at which an erase operation ended; see Erased. It is set from apply
	// version 10.
	ErasedIndex uint64 `json:"erased_index,omitempty"`
	// ChangesPause means that the operation has changed a Pause, and is done when every shard has that change. It is
	// set from apply version 13.
	ChangesPause bool `json:"changes_pause,omitempty"`
}

// Target returns the operation's progress in one Raft group, or nil if the operation does not work on that group.
func (o *Operation) Target(group uint32) *OperationTarget {
	for i := range o.Targets {
		if o.Targets[i].Group == group {
			return &o.Targets[i]
		}
	}
	return nil
}

// targetTransitions lists, for each state of a cluster operation's target, the states that may follow it. A transition
// to the same state updates the progress.
var targetTransitions = [...][]TargetState{
	TargetPending:   {TargetPending, TargetApplying, TargetCompleted, TargetRejected},
	TargetApplying:  {TargetApplying, TargetCompleted},
	TargetCompleted: {},
	TargetRejected:  {},
	TargetCancelled: {},
}

// whyNotFinish returns the reason why the operation may not end in the given state, or "" if it may.
func (o *Operation) whyNotFinish(state OperationState) string {
	open, worked, unfinished := 0, 0, 0
	for _, t := range o.Targets {
		if !t.State.Done() {
			open++
		}
		if t.State == TargetApplying || t.State == TargetCompleted {
			worked++
		}
		if t.State != TargetCompleted {
			unfinished++
		}
	}
	switch {
	case o.State.Done():
		return "it is " + o.State.String() + " already"
	case state == OperationCompleted && (unfinished > 0 || o.State != OperationApplying):
		return fmt.Sprintf("%d of its targets are not COMPLETED, or it was never APPLYING", unfinished)
	case state == OperationOutstanding && (open > 0 || o.State != OperationApplying):
		return fmt.Sprintf("%d of its targets are open, or it was never APPLYING", open)
	case state == OperationRejected && worked > 0:
		return fmt.Sprintf("it has taken effect in %d targets", worked)
	}
	return ""
}
