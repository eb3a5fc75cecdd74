package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
)

// StateVersion is the version of the state that applying entries produces. It must be the same on all replicas of a
// group.
const StateVersion = storage.FormatVersion

// Limits and timings of every group. They are constants rather than options because they depend on each other;
// TestLimits checks those relations.
const (
	// MaxEntryCommands and MaxEntryBytes bound an entry into which waiting commands are packed. A larger command gets
	// an entry of its own.
	MaxEntryCommands = 256
	MaxEntryBytes    = 256 << 10
	// MaxCommandBytes is the size of the largest command: one that fills the largest log entry of package storage by
	// itself. The largest payload of a message is 16 MiB.
	MaxCommandBytes = storage.MaxEntryBytes - headerBytes - commandOverhead
	// MaxEntriesInFlight limits the entries that have been handed to Raft and not yet answered, and so the uncommitted
	// tail of a log. That tail must stay much shorter than Options.TrailingEntries, because Raft cannot send a snapshot
	// to a follower whose own uncommitted entries run past the snapshot.
	MaxEntriesInFlight = 8

	// Limits of the proposal queue of each class, in commands and bytes. Engine commands have their own, larger queue,
	// so that a flood of client commands cannot block the command that records the outcome of a delivery attempt.
	ClientQueueCommands = 8 << 10
	ClientQueueBytes    = 32 << 20
	EngineQueueCommands = 64 << 10
	EngineQueueBytes    = 128 << 20

	// DefaultElectionTimeout is how long a follower waits for a silent leader, and a leader for a majority. Processes
	// and disks may stall for almost that long without a change of leader. A leader whose process has ended is replaced
	// sooner; see ReplaceLeader.
	DefaultElectionTimeout = 10 * Beat
	// MinElectionTimeout and MaxElectionTimeout bound Options.ElectionTimeout.
	MinElectionTimeout = time.Second
	MaxElectionTimeout = 30 * time.Second
	// Beat is the interval between a leader's heartbeats. All groups of a node send their heartbeats at the same
	// moment. Raft's own heartbeat timer, which is not aligned, fires after a tenth of the election timeout or more, so
	// with the default timeout it never fires before the next beat.
	Beat = 200 * time.Millisecond
	// leaseMargin makes a leader's lease end just before a follower may stand for election, so that a leader that is
	// cut off steps down before its successor is elected.
	leaseMargin = 20 * time.Millisecond

	commitTimeout    = 500 * time.Millisecond
	maxAppendEntries = 128

	// applyBatchBytes is the size at which a state batch is committed and a new batch is begun. It is far below half a
	// memtable, because Pebble starts a new memtable, and so causes a flush, for each batch of half a memtable or more.
	applyBatchBytes = 4 << 20

	defaultTrailingEntries = 1024
	leastTrailingEntries   = 4 * MaxEntriesInFlight
	defaultSnapshotBytes   = 64 << 20
	defaultSnapshotEntries = 16 << 10

	// stuckTimeouts is the number of election timeouts for which Raft may refuse proposals with "transfer in progress"
	// before the supervisor restarts Raft (see hashicorp/raft#696). A healthy transfer lasts at most two.
	stuckTimeouts = 3
	// electionStagger separates the moments at which successive voters check for a silent leader. It is longer than an
	// election takes, so that two voters do not stand for election at the same time.
	electionStagger = 150 * time.Millisecond
	// preVoteYieldStep is how long a candidate holds back a granted pre-vote, for each voter ranked before it (see
	// rankOf). That lets such a voter win first. It covers a network round trip and a disk sync.
	preVoteYieldStep = 40 * time.Millisecond
	// preVoteRetryDelay is the pause before a refused pre-vote is repeated. In a group of three, the other voters have
	// checked for a silent leader by then.
	preVoteRetryDelay = 3 * electionStagger
	// minLeaderSilence is how long a leader must have been silent before ReplaceLeader starts an election. A replica
	// that has just been opened also waits this long to hear from a leader.
	minLeaderSilence = 5 * Beat / 2
	// changeEnqueueTimeout is how long Raft may take to accept a configuration change for processing.
	changeEnqueueTimeout = time.Second
	// pollInterval paces the supervisor's retries, such as the empty entries that start a leadership or probe a stuck
	// transfer. Rejoin polls the commit index at the same interval.
	pollInterval = 100 * time.Millisecond
	// snapshotRetry is the pause before a failed snapshot is tried again.
	snapshotRetry = time.Second
	// lowPriorityDelay is how long LowPriority commands wait to share an entry with other commands. A crash loses the
	// delivery outcomes that are still waiting like this, in addition to the entries in flight.
	lowPriorityDelay = 5 * time.Millisecond
	// deferredDelay is how long Deferred commands wait in the same way.
	deferredDelay = 50 * time.Millisecond
	// answerGrace is how long a stopping group waits for Raft's results of the entries in flight. Callers that have no
	// result by the end of the shutdown get ErrMaybeAccepted.
	answerGrace = 250 * time.Millisecond
)

// Class chooses the queue of a command.
type Class uint8

const (
	// Client is the class of commands from API clients. They are refused at once when their queue is full, so that
	// back-pressure reaches the client.
	Client Class = iota
	// Engine is the class of the system's own commands: delivery outcomes, expiry and control steps. The outcome of an
	// admitted attempt must always be recorded, so this class has a queue of its own.
	Engine
	classes // the number of queues
	// LowPriority is the class of Engine commands whose result nobody waits for. They share the Engine queue and its
	// order. They join the next entry that is proposed anyway, or get an entry of their own after 5 ms.
	LowPriority
	// Deferred is LowPriority with a wait of 50 ms, for commands whose loss in a crash is mended without a person.
	Deferred
)

// queueClass returns the class whose queue holds the commands of class c.
func (c Class) queueClass() Class {
	if c.delay() > 0 {
		return Engine
	}
	return c
}

// delay returns how long a command of class c waits for other commands before it gets an entry of its own.
func (c Class) delay() time.Duration {
	switch c {
	case LowPriority:
		return lowPriorityDelay
	case Deferred:
		return deferredDelay
	}
	return 0
}

func (c Class) String() string {
	switch c {
	case Client:
		return "client"
	case Engine, LowPriority, Deferred:
		return "engine"
	}
	return fmt.Sprintf("class(%d)", uint8(c))
}

// Transport carries Raft's messages between the replicas of one group. It must support pre-vote, and must deliver a
// heartbeat like any other append. The group never installs Raft's separate heartbeat handler, which can make replicas
// diverge (see hashicorp/raft#695), and never uses the append pipeline. The owner closes the transport after
// Group.Close.
type Transport interface {
	raftTransport

	// Interrupt ends the calls that block while a replica is unreachable. Raft waits for all its calls when it shuts
	// down.
	Interrupt()
	// Hurry says that entries are about to follow. A transport that holds back appends without new information while a
	// group is idle, in order to batch them, then sends those at once.
	Hurry()
	// StandNow makes the local Raft stand for election at once, with the message that a leader sends in a leadership
	// transfer. There is no other way to start a single election early: Raft refuses an election timeout below its
	// leader lease, and the lease cannot be changed while Raft runs.
	StandNow(context.Context)
	// StartAppend sends an append, but only if that continues the entries that it last sent to the replica, on the same
	// connection. It returns a function that waits for the response, or nil if it has sent nothing.
	StartAppend(to raft.ServerAddress, in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) func() error

	// SendHistory takes a leader's history to a replica, whose transport passes it to check; see history.go.
	SendHistory(to raft.ServerAddress, history []byte) error
	CheckHistoryWith(check func(history []byte) error)

	// AskForNotices asks the leader for prompt commit notices, and its transport calls asked; see lag.go.
	AskForNotices(leader raft.ServerAddress, through uint64) error
	OnAskedForNotices(asked func(follower raft.ServerAddress, through uint64))
	// CanAskForNotices reports whether a follower is connected.
	CanAskForNotices(follower raft.ServerAddress) bool

	// RefuseEntries and AdmitEntries refuse the leader's entries before they reach the local Raft; see space.go.
	RefuseEntries(refuse bool)
	AdmitEntries(admit func(last, bytes uint64) bool)
}

// raftTransport is the part of a Transport that Raft itself calls, and that the group wraps.
type raftTransport interface {
	raft.Transport
	raft.WithPreVote
}

// StateMachine computes a group's state from its log entries. Only the group calls its methods. Apply and Committed
// share one goroutine; Led and Deposed share another. During Group.Refill, Apply and Committed run on the goroutine
// that called Refill.
type StateMachine interface {
	// Apply applies e over b and returns one result per command. It must be deterministic, may read b (which shows the
	// state as of e.Index-1), and must not call SetApplied or Commit. An error means that the entry is not understood
	// or the state is not what it must be: the batch is discarded and the group stops below e.Index. The list of
	// commands is valid only during the call; their bytes never change.
	Apply(b *storage.Batch, e Entry) (results []any, err error)
	// Committed reports that all entries up to applied are visible in the state. It is called before any proposer of
	// those entries gets a result, and must not block.
	Committed(applied uint64)
	// Led reports that this replica leads in term, and has applied everything that earlier leaders acknowledged. The
	// group starts to accept proposals shortly before the call. Led must return promptly, because the group notices no
	// change of leadership while it runs.
	Led(term uint64)
	// Deposed reports the end of the leadership that Led last announced. The leadership was lost or transferred, or the
	// group is closing or has failed.
	Deposed()
	// Installed reports that the whole state was replaced by a copy from another replica, which is already visible and
	// has the given applied index. The machine must drop everything that it derived from the old state. Installed runs
	// on the goroutine of Apply and must not block.
	Installed(applied uint64)
}

// Observer receives measurements. Methods are called on hot goroutines and must be cheap; any may be left empty by
// embedding NopObserver.
type Observer interface {
	// EntryProposed reports that an entry was handed to Raft. waited is how long its oldest command was queued, not
	// counting the intended delay of LowPriority and Deferred commands.
	EntryProposed(commands, bytes int, waited time.Duration)
	// EntryAnswered reports that the proposers of an entry were answered with err. took is measured from the same
	// moment as the wait in EntryProposed.
	EntryAnswered(commands int, took time.Duration, err error)
	// BatchApplied reports that one batch of entries was applied and committed to the state.
	BatchApplied(entries, commands, bytes int, took time.Duration)
	// SnapshotTaken reports an attempt to write a snapshot marker and truncate the log. err is nil if it succeeded.
	SnapshotTaken(index uint64, took time.Duration, err error)
	// Refused reports that a proposal was rejected before it entered the queue.
	Refused(class Class, err error)
}

// NopObserver ignores everything.
type NopObserver struct{}

// EntryProposed does nothing.
func (NopObserver) EntryProposed(int, int, time.Duration) {}

// EntryAnswered does nothing.
func (NopObserver) EntryAnswered(int, time.Duration, error) {}

// BatchApplied does nothing.
func (NopObserver) BatchApplied(int, int, int, time.Duration) {}

// SnapshotTaken does nothing.
func (NopObserver) SnapshotTaken(uint64, time.Duration, error) {}

// Refused does nothing.
func (NopObserver) Refused(Class, error) {}

// Options configures a Group. A field whose comment names a default gets that default if it is left zero.
type Options struct {
	// Store holds log and state. Required. It must outlive the group.
	Store *storage.Store
	// Group is the group's number in Store.
	Group uint32
	// NodeID names this node, 1 to 238 bytes of UTF-8 without '@', and is written into every entry. Required.
	NodeID string
	// ReplicaID names this node together with its data directory; the function ReplicaID computes it from NodeID and
	// the store's ID. Raft uses it as both the ID and the address of this replica in every group. Required.
	ReplicaID string
	// BootID is generated anew at every start of the process. Required, not 0.
	BootID uint64
	// Stamp gives the time of an entry in unix nanoseconds when it is packed. Required. Called from one goroutine at a
	// time.
	Stamp func() int64
	// Machine applies the entries. Required.
	Machine StateMachine
	// Bootstrap lists the replica IDs of the first voters, including this replica, without duplicates. It must be the
	// same on each of those replicas, and is used only when the group has no state. A replica that joins later leaves
	// it empty.
	Bootstrap []string
	// Transport reaches the other replicas; its local address must be ReplicaID. Default: a loopback without peers.
	Transport Transport
	// Observer receives measurements. Default: none.
	Observer Observer
	// Logger receives Raft's warnings and the group's own lines. Default: slog.Default().
	Logger *slog.Logger
	// OnFailure is called once, on the supervisor's goroutine, when the group stops because of a failure, such as an
	// entry that cannot be applied. Default: the failure is only logged.
	OnFailure func(error)
	// TrailingEntries is how many entries stay in the log after a snapshot, so that slow followers can catch up. It
	// must be at least four times MaxEntriesInFlight. Default: 1024.
	TrailingEntries uint64
	// SnapshotEntries and snapshotBytes trigger a snapshot when the log has grown by either amount since the last
	// snapshot. Defaults: 16384 and 64 MiB.
	SnapshotEntries uint64
	snapshotBytes   uint64
	// BatchBytes limits the bytes of entries that are held in memory for one append or one state batch. A single larger
	// entry is still processed. The default and the maximum are 4 MiB.
	BatchBytes int
	// LogBytes is about how large the log should get. It lowers snapshotBytes and the default of TrailingEntries.
	// Default: no such limit.
	LogBytes uint64
	// Compress lets the leader compress the entries that have large commands.
	Compress bool
	// Framed sends a state as the stream of storage.Store.ExportFramed. The Transport must then support UnknownSize.
	// Default: a state is measured before it is sent.
	Framed bool
	// Tenant returns the tenant that a command belongs to. Proposals of one tenant and class keep their order, and
	// tenants are served round-robin. work is the number of records that the command may process, if that can be more
	// than one. ProposeVector passes only its first command. Default: all commands have the same tenant.
	Tenant func(command []byte) (name []byte, work int)
	// PinnedBytes returns how much log may be kept from truncation now, for the members that are absent, behind or
	// being sent the state. It is called again every few seconds while entries are kept. Default: DefaultPinnedBytes.
	PinnedBytes func() uint64
	// LastIndexes returns Status.LastIndex of the members that answer within a short time, by replica ID. If it is
	// set, this replica keeps the entries that another member may lack, while they are smaller than the state.
	// Default: entries are kept only for a member that is sent the state.
	LastIndexes func(context.Context) map[string]uint64
	// Archived returns the index up to which an archive has the log. If it and LastIndexes are set, this replica keeps
	// the later entries, as far as PinnedBytes allows. Default: there is no archive.
	Archived func() uint64
	// Watched reports whether a reader on this node watches the state for changes. If Watched is set, the followers of
	// a busy group apply entries in batches, up to 100 ms after the leader. A follower does not lag like that while
	// Watched returns true or a call of WaitApplied waits. Watched must be cheap, and be set on every replica or on
	// none. Default: followers never lag on purpose.
	Watched func() bool
	// ElectionTimeout is from MinElectionTimeout to MaxElectionTimeout, and should be the same on every replica.
	// Default: DefaultElectionTimeout.
	ElectionTimeout time.Duration
}

// withDefaults returns the options with defaults in place of zero fields.
func (o Options) withDefaults() Options {
	o.Observer = cmp.Or[Observer](o.Observer, NopObserver{})
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.BatchBytes <= 0 || o.BatchBytes > applyBatchBytes {
		o.BatchBytes = applyBatchBytes
	}
	if o.PinnedBytes == nil {
		o.PinnedBytes = func() uint64 { return DefaultPinnedBytes }
	}
	o.ElectionTimeout = cmp.Or(o.ElectionTimeout, DefaultElectionTimeout)
	// Half of LogBytes goes to the trailing entries, and a quarter to the entries between two snapshots. The last
	// quarter is for removed entries that await compaction.
	half := cmp.Or(o.LogBytes/2, math.MaxUint64)
	trailing := min(defaultTrailingEntries, max(half/MaxEntryBytes, leastTrailingEntries))
	o.TrailingEntries = cmp.Or(o.TrailingEntries, trailing)
	o.snapshotBytes = cmp.Or(o.snapshotBytes, min(defaultSnapshotBytes, half/2))
	o.SnapshotEntries = cmp.Or(o.SnapshotEntries, defaultSnapshotEntries)
	if o.Transport == nil {
		o.Transport = newLoopback(raft.ServerAddress(o.ReplicaID))
	}
	return o
}

// Validate reports every problem at once, each wrapped in ErrOptions and naming its field.
func (o Options) Validate() error {
	var problems []error
	bad := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("%w: "+format, append([]any{ErrOptions}, args...)...))
	}
	if !validNode(o.NodeID) {
		bad("NodeID has %d bytes, want 1 to %d of UTF-8 without '@'", len(o.NodeID), maxReplicaNodeBytes)
	}
	if node, _, ok := SplitReplicaID(o.ReplicaID); !ok || node != o.NodeID {
		bad("ReplicaID is %q, want NodeID, '@' and %d hex digits", o.ReplicaID, storeDigits)
	}
	if o.Transport != nil && string(o.Transport.LocalAddr()) != o.ReplicaID {
		bad("Transport has local address %q, want ReplicaID %q", o.Transport.LocalAddr(), o.ReplicaID)
	}
	if o.BootID == 0 {
		bad("BootID must not be 0")
	}
	ids := map[string]bool{}
	for i, id := range o.Bootstrap {
		if _, _, ok := SplitReplicaID(id); !ok {
			bad("Bootstrap[%d] is %q, not a replica id", i, id)
		}
		if ids[id] {
			bad("Bootstrap[%d]: %q appears twice", i, id)
		}
		ids[id] = true
	}
	if len(o.Bootstrap) > 0 && !ids[o.ReplicaID] {
		bad("Bootstrap does not name this replica, %q", o.ReplicaID)
	}
	if o.TrailingEntries != 0 && o.TrailingEntries < leastTrailingEntries {
		bad("TrailingEntries is %d, want at least %d", o.TrailingEntries, leastTrailingEntries)
	}
	if t := o.ElectionTimeout; t != 0 && (t < MinElectionTimeout || t > MaxElectionTimeout) {
		bad("ElectionTimeout is %s, want %s to %s", t, MinElectionTimeout, MaxElectionTimeout)
	}
	return errors.Join(problems...)
}

// ScaleTimeout adapts d, a timeout chosen for DefaultElectionTimeout, to a longer election timeout by lengthening it in
// the same proportion. It never shortens d.
func ScaleTimeout(electionTimeout, d time.Duration) time.Duration {
	return max(d/time.Millisecond*electionTimeout/(DefaultElectionTimeout/time.Millisecond), d)
}
