package replication

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// Errors that mean that the command is not in the log and never will be. The caller may report NOT_ACCEPTED to its
// client, or propose the command again on this or another replica.
var (
	// ErrNotLeader: this replica does not lead, or leads but has not yet applied an entry of its own term. Go to the
	// leader (Status().LeaderID), or wait for Led.
	ErrNotLeader = errors.New("replication: not the leader")
	// ErrQueueFull: the proposal queue of the command's class is full. Slow down and try again.
	ErrQueueFull = errors.New("replication: proposal queue is full")
	// ErrStopped: the group was closed before the command was handed to Raft. Use another node.
	ErrStopped = errors.New("replication: group is stopped")
	// ErrTransferring: leadership is being moved to another replica. Try again there in a moment.
	ErrTransferring = errors.New("replication: leadership transfer in progress")
	// ErrFailed: the group stopped at an entry it could not apply; the cause is wrapped. Nothing will be accepted until
	// an operator acts (usually: a newer binary).
	ErrFailed = errors.New("replication: group has failed")
	// ErrInvalid: the command or vector is empty or exceeds a limit, which the error's text names. Do not propose it
	// again unchanged.
	ErrInvalid = errors.New("replication: invalid command")
	// ErrContext: the caller's context had ended before the command was queued; the context's error is wrapped.
	ErrContext = errors.New("replication: context ended before the command was queued")
	// ErrChangeInProgress: another change of the configuration is not yet committed. Try again in a moment.
	ErrChangeInProgress = errors.New("replication: another membership change is in progress")
	// ErrConfigurationChanged: the group's membership has changed since the caller read it. Call Members and decide
	// again.
	ErrConfigurationChanged = errors.New("replication: the configuration changed meanwhile")
	// ErrNotMember: the replica that should be promoted or demoted is not in the configuration. Add it first.
	ErrNotMember = errors.New("replication: no such member")
	// ErrLastVoter: the change would leave the group without a voter. Promote another replica first.
	ErrLastVoter = errors.New("replication: the last voter must stay")
	// ErrLeaderStays: the leader would lose its vote. Transfer leadership, then ask the new leader.
	ErrLeaderStays = errors.New("replication: the leader must hand leadership over first")
)

// ErrMaybeAccepted means that the command was handed to Raft and its outcome is unknown here: it may be applied now,
// later or never. The cause is wrapped. Propose the same command again under the same idempotency key; only a result
// from apply settles the question.
var ErrMaybeAccepted = errors.New("replication: command may have been accepted")

// Errors of starting, running and reading a group.
var (
	// ErrEntry: a log entry cannot be decoded: damaged, or written by a newer version. The group stops at that index.
	ErrEntry = errors.New("replication: unreadable log entry")
	// ErrSnapshotNewer: the snapshot marker names an index that the durable state has not reached, so state is missing.
	// The group refuses to start. Wipe the replica and let it rejoin, or restore a backup if it is the only replica.
	ErrSnapshotNewer = errors.New("replication: snapshot is newer than the durable state")
	// ErrStateAhead: the state holds an index that the only voter's own log never reached, so the log lost its tail.
	// The group refuses to start, since new entries would reuse indexes already applied. Restore a backup.
	ErrStateAhead = errors.New("replication: state is ahead of the log")
	// ErrSnapshotStreaming: a snapshot from a peer came without its state, or the state to send does not reach its
	// snapshot. Nothing was changed; Raft tries again.
	ErrSnapshotStreaming = errors.New("replication: snapshot and streamed state do not belong together")
	// ErrReplicaBusy: the receiving replica has too much other work to take a request now. If the transport passes this
	// error on to the leader, the leader sends the state again without backing off.
	ErrReplicaBusy = errors.New("replication: replica is busy")
	// ErrNoTransferTarget: there is no other voter that could lead.
	ErrNoTransferTarget = errors.New("replication: no other voter to transfer leadership to")
	// ErrTransferFailed: the transfer did not happen; this replica may still lead. Try again.
	ErrTransferFailed = errors.New("replication: leadership transfer failed")
	// ErrBarrier: leadership could not be confirmed for the read; the cause is wrapped. Read again, at the leader.
	ErrBarrier = errors.New("replication: read barrier not confirmed")
	// ErrOptions: a field of Options is missing or out of bounds; the text names each one and its limit.
	ErrOptions = errors.New("replication: invalid options")
)

// errAlreadyApplied is the result of an entry that the state already holds. No proposer can receive it unless the log
// and the state are inconsistent.
var errAlreadyApplied = errors.New("replication: entry was applied before it was proposed")

var notAccepted = []error{ErrNotLeader, ErrQueueFull, ErrStopped, ErrTransferring, ErrFailed, ErrInvalid, ErrContext,
	ErrChangeInProgress, ErrConfigurationChanged, ErrNotMember, ErrLastVoter, ErrLeaderStays}

// NotAccepted reports whether err proves that the command is not in the log and never will be. False for nil, for
// ErrMaybeAccepted whatever it wraps, and for every error that does not come from proposing.
func NotAccepted(err error) bool {
	if err == nil || errors.Is(err, ErrMaybeAccepted) {
		return false
	}
	return slices.ContainsFunc(notAccepted, func(sentinel error) bool { return errors.Is(err, sentinel) })
}

func maybeAccepted(cause error) error {
	return fmt.Errorf("%w: %w", ErrMaybeAccepted, cause)
}

// fromRaft translates the error of Raft's future for an entry into "not accepted" or "maybe accepted". Raft returns
// ErrNotLeader, ErrLeadershipTransferInProgress and ErrEnqueueTimeout only for an entry that never reached its log.
// ErrRaftShutdown is ambiguous, because Raft returns it both before and after it has taken an entry.
func fromRaft(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader):
		return ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrTransferring
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return ErrQueueFull
	default:
		return maybeAccepted(err)
	}
}
