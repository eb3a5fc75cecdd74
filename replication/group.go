package replication

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
)

// Group is one replica of a Raft group. All methods are safe for concurrent use.
type Group struct {
	opts   Options
	logger *slog.Logger
	log    *storage.RaftLog
	state  *storage.State
	snaps  *snapshots
	fsm    *fsm
	index  appliedIndex
	queue  *queue
	kept   keptLog

	// doResults is a pool of *doResult for Do. Each group has its own pool, because a channel that was made in one
	// synctest bubble must not be used in another.
	doResults sync.Pool

	proposer *proposer
	instance atomic.Pointer[instance]
	epoch    time.Time // when the group was opened; the origin of Group.now

	led      atomic.Pointer[led]   // this replica's current leadership, as told to the state machine, or nil
	failure  atomic.Pointer[error] // why the group stopped by itself
	restarts atomic.Uint64
	events   leadershipEvents
	// lastRank is this replica's place in the order in which voters try to succeed the leader, as of when it was last a
	// follower. It is kept because the order depends on the leader, whom a candidate no longer knows.
	lastRank atomic.Int64

	transfers, failedTransfers atomic.Uint64
	lastEmptyEntry             struct { // the last empty entry requested; used only by the supervisor
		term uint64
		at   int64
	}

	asked    noticeRequest
	check    atomic.Pointer[Check]
	stepDown stepDown
	lost     lostReplica

	changing sync.Mutex // held during a configuration change

	gate         sync.Mutex // makes starting or ending a leadership transfer atomic with refusing proposals
	transferring bool
	sealedUntil  time.Time // see Seal
	timedOutAt   time.Time // when the last transfer that timed out began; used only during a transfer

	instanceGate sync.Mutex // orders Close against restarts of Raft and against writes to the store

	supervisorWake chan struct{} // wakes the supervisor
	grown          chan struct{} // wakes runSnapshots when the log has grown enough
	stop           chan struct{}
	stopFlush      context.CancelFunc
	goroutines     sync.WaitGroup // supervisor, snapshotter, digests and any refill
	closing        sync.Once
	closeErr       error
}

// led describes a period in which this replica leads, as announced to StateMachine.Led.
type led struct {
	term  uint64
	since time.Time
}

// NewGroup opens the group's log and state and starts Raft. It fails with ErrOptions, ErrSnapshotNewer, ErrStateAhead
// or an error of package storage, and then leaves nothing running.
func NewGroup(o Options) (*Group, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	g := &Group{
		opts:           o,
		logger:         o.Logger.With("group", o.Group),
		epoch:          time.Now(),
		queue:          newQueue(),
		kept:           keptLog{changed: make(chan struct{}, 1)},
		supervisorWake: make(chan struct{}, 1),
		grown:          make(chan struct{}, 1),
		stop:           make(chan struct{}),
	}
	if err := g.open(); err != nil {
		return nil, fmt.Errorf("group %d: %w", o.Group, err)
	}
	g.proposer = newProposer(g.queue, func() applier { return g.current().Raft }, o, g.now, g.wakeSupervisor)
	if err := g.start(); err != nil {
		return nil, fmt.Errorf("group %d: %w", o.Group, err)
	}
	return g, nil
}

// open loads the group's log, state and snapshot marker from the store, and checks that they are consistent.
func (g *Group) open() error {
	o := &g.opts
	var err error
	g.state = o.Store.State(o.Group)
	g.log, err = o.Store.RaftLog(o.Group)
	if err != nil {
		return err
	}
	applied, err := g.state.Applied()
	if err != nil {
		return fmt.Errorf("read the applied index: %w", err)
	}
	g.snaps, err = openSnapshots(o.Store, o.Group, g.state)
	if err != nil {
		return err
	}
	if err := g.loadCheck(); err != nil {
		return err
	}
	loss, lost := g.log.Loss()
	g.lost.Loss = loss
	g.lost.active.Store(lost)
	g.snaps.quarantined = g.Quarantined
	g.snaps.fills = &fills{log: g.log, limit: o.PinnedBytes, stored: g.storedBy, near: o.TrailingEntries / 2}
	flushing, cancel := context.WithCancel(context.Background())
	g.stopFlush = cancel
	g.snaps.ctx = flushing
	g.snaps.framed = o.Framed
	g.index.index.Store(applied)
	g.fsm = &fsm{
		machine:  o.Machine,
		state:    g.state,
		store:    o.Store,
		snaps:    g.snaps,
		ctx:      flushing,
		watch:    o.Observer,
		index:    &g.index,
		onTerm:   g.wakeSupervisor,
		onFail:   g.fail,
		onGrow:   func() { signal(g.grown) },
		onCommit: g.announceCommit,
		applied:  applied,
		maxBytes: o.snapshotBytes,
		maxCount: o.SnapshotEntries,
		log:      lazyLog{g.log},
		maxBatch: o.BatchBytes,
	}
	g.fsm.onEntry = g.log.NoteCommitted
	g.fsm.digests.open()
	if err := g.loadMarkerConfiguration(); err != nil {
		return err
	}
	return g.bootstrap()
}

// loadMarkerConfiguration takes the group's membership from the snapshot marker. Later configurations become known when
// Raft hands their log entries to the fsm.
func (g *Group) loadMarkerConfiguration() error {
	m, ok, err := g.opts.Store.LoadSnapshotMarker(g.opts.Group)
	if err != nil {
		return fmt.Errorf("load snapshot marker: %w", err)
	}
	if ok {
		g.fsm.members.set(raft.DecodeConfiguration(m.Configuration), m.ConfigurationIndex)
	}
	return nil
}

// start starts Raft and the group's own goroutines.
func (g *Group) start() error {
	g.guardCommitted()
	if err := g.startInstance(); err != nil {
		g.stopFlush()
		return err
	}
	if err := g.checkStateAhead(); err != nil {
		g.stopFlush()
		<-g.current().shutdown()
		return err
	}
	// An earlier run may have kept entries, which count towards the limit and must be removed in time.
	snapshot := g.log.SnapshotIndex()
	g.measureKept(snapshot - min(snapshot, g.opts.TrailingEntries))
	g.proposer.run()
	g.goroutines.Add(3)
	go g.supervise()
	go g.runSnapshots()
	go g.runDigests(g.fsm.ctx)
	return nil
}

// checkStateAhead detects a sole voter whose log has lost its tail, so that the state is ahead of the log. No other
// replica has the missing entries, and new entries would reuse their indexes. With several voters a state may rightly
// be ahead of the local log, because a state installed from a peer brings its own applied index.
func (g *Group) checkStateAhead() error {
	applied := g.index.index.Load()
	last := max(g.current().LastIndex(), g.log.SnapshotIndex())
	if applied > last && g.soleVoter() && !g.Lost() {
		return fmt.Errorf("%w: applied index %d, last log index %d", ErrStateAhead, applied, last)
	}
	return nil
}

// Close stops the group. It refuses new proposals, and fails queued proposals with ErrStopped. Entries in flight may
// finish until ctx ends, and then fail with ErrMaybeAccepted. Close waits for every callback.
//
// An error means that Raft did not stop before ctx ended. Raft may still be using the store, so the caller must not
// close the store in an orderly way. Further calls wait for the first and return the same result.
//
// One goroutine leaks if Raft abandoned an entry, as it may when it is stopped while the state machine hangs (see
// hashicorp/raft#498).
func (g *Group) Close(ctx context.Context) error {
	g.closing.Do(func() { g.closeErr = g.close(ctx) })
	return g.closeErr
}

func (g *Group) close(ctx context.Context) error {
	g.closeGate(ErrStopped, true)
	// Wait for the entries in flight. If ctx ends first, abandon fails the remaining callers below.
	g.proposer.drain(ctx.Done(), g.current().ended)
	g.instanceGate.Lock()
	close(g.stop)
	g.instanceGate.Unlock()
	g.stopFlush()
	g.proposer.end()
	// Let Raft answer the entries in flight first, because its shutdown would abandon them (see hashicorp/raft#498).
	g.proposer.awaitAnswerer()
	ended := g.current().shutdown()
	var err error
	// Look at ended by itself first. If ctx has ended too, a single select could report an error although Raft stopped.
	select {
	case <-ended:
	default:
		select {
		case <-ended:
		case <-ctx.Done():
			err = fmt.Errorf("group %d: raft is still shutting down: %w", g.opts.Group, ctx.Err())
		}
	}
	g.proposer.abandon(ErrStopped)
	g.index.end(ErrStopped)
	g.goroutines.Wait()
	if err == nil {
		g.fsm.digests.drop()
	}
	return err
}

func (g *Group) stopping() bool {
	select {
	case <-g.stop:
		return true
	default:
		return false
	}
}

// now reads the group's monotonic clock, in nanoseconds. The clock starts at 1, because 0 stands for "never".
func (g *Group) now() int64 { return int64(time.Since(g.epoch)) + 1 }

// signal wakes the goroutine that reads a channel of capacity 1. It never blocks.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Applied is the newest index whose effects are visible in the state.
func (g *Group) Applied() uint64 { return g.index.index.Load() }

// WaitApplied returns once index is applied and visible in the state on this replica. Errors: the context's,
// ErrStopped, ErrFailed.
func (g *Group) WaitApplied(ctx context.Context, index uint64) error {
	return g.index.wait(ctx, index, g.StopLagging)
}

// ReadIndex makes a following read linearizable. It returns an index that covers everything acknowledged anywhere
// before the call, so any replica that has applied that index may answer the read. It waits until an entry that was
// packed after the call is committed and applied here. Concurrent readers share one entry, which also carries any
// queued commands. Errors: ErrBarrier wrapping the cause, or the context's error.
func (g *Group) ReadIndex(ctx context.Context) (uint64, error) {
	b, err := g.queue.join()
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrBarrier, err)
	}
	select {
	case <-b.done:
		if b.err != nil {
			return 0, fmt.Errorf("%w: %w", ErrBarrier, b.err)
		}
		return b.index, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
