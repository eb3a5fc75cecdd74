package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/sealane/sealane/storage"
)

// marker is a raft.FSMSnapshot that holds no data, because the state is in the store already. Persisting the marker
// makes the state durable up to the marker's applied index.
type marker struct {
	applied uint64
	store   *storage.Store
	state   *storage.State
	ctx     context.Context
}

// Persist flushes the state, unless it is already durable up to the snapshot, and then closes the sink, which stores
// the snapshot marker.
func (s *marker) Persist(sink raft.SnapshotSink) error {
	k, ok := sink.(*markerSink)
	if !ok {
		return fmt.Errorf("raft handed over a sink of type %T", sink)
	}
	// Keep installs out until writeMarker returns. Otherwise Raft could record this older snapshot as its newest after
	// an install (see hashicorp/raft#248).
	if err := k.owner.takeTurn(s.ctx); err != nil {
		return err
	}
	k.own = true
	if s.state.DurableApplied() < s.applied {
		if err := s.store.Flush(s.ctx); err != nil {
			return fmt.Errorf("flush state: %w", err)
		}
	}
	if durable := s.state.DurableApplied(); durable < s.applied {
		return fmt.Errorf("state is durable up to %d after a flush, want %d", durable, s.applied)
	}
	return sink.Close()
}

// Release is part of raft.FSMSnapshot; there is nothing to release.
func (s *marker) Release() {}

// snapshots is the raft.SnapshotStore of one group. It stores a single snapshot marker and no data. When a peer needs a
// snapshot, the live state is exported on demand.
type snapshots struct {
	store *storage.Store
	group uint32
	state *storage.State
	log   *storage.RaftLog
	ctx   context.Context // ends when the group stops
	turn  chan struct{}   // a mutex that is held while a snapshot is persisted or a state is installed
	own   atomic.Bool     // turn is held for a local snapshot, so endTurn must release it
	taken sync.Mutex      // allows one writeMarker at a time
	stale atomic.Bool     // an install made Raft's cached last entry wrong; the supervisor restarts Raft

	resends resendPauses
	fills   *fills

	// receiving is held during a refill, and while a state that Raft received is recorded as the pending install. The
	// store keeps only one pending install for a group.
	receiving   sync.Mutex
	quarantined func() bool
	framed      bool // Options.Framed
}

// openSnapshots opens a group's snapshot store. It fails with ErrSnapshotNewer if the snapshot marker is ahead of the
// durable state. It drops any state that an earlier run received and did not install; the leader sends the state again
// if it is still needed.
func openSnapshots(store *storage.Store, group uint32, state *storage.State) (*snapshots, error) {
	log, err := store.RaftLog(group)
	if err != nil {
		return nil, err
	}
	s := &snapshots{
		store: store,
		group: group,
		state: state,
		log:   log,
		ctx:   context.Background(),
		turn:  make(chan struct{}, 1),
	}
	if err := store.DropInstall(group); err != nil {
		return nil, fmt.Errorf("drop a state that was not installed: %w", err)
	}
	m, ok, err := store.LoadSnapshotMarker(group)
	if err != nil {
		return nil, fmt.Errorf("load snapshot marker: %w", err)
	}
	if durable := state.DurableApplied(); ok && m.Index > durable {
		return nil, fmt.Errorf("%w: marker at index %d, state durable up to %d", ErrSnapshotNewer, m.Index, durable)
	}
	return s, nil
}

// takeTurn acquires turn for a local snapshot, waiting while another snapshot is persisted or a state is installed.
func (s *snapshots) takeTurn(ctx context.Context) error {
	select {
	case s.turn <- struct{}{}:
		s.own.Store(true)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endTurn releases turn if marker.Persist acquired it. A snapshot can fail before Persist is called.
func (s *snapshots) endTurn() {
	if s.own.Swap(false) {
		<-s.turn
	}
}

// Create returns a sink for a snapshot. Raft calls it both to take a local snapshot and to receive a snapshot from a
// peer. The sink learns which from the next call: marker.Persist for a local snapshot, or Write for a received one.
func (s *snapshots) Create(_ raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &markerSink{owner: s, marker: storage.SnapshotMarker{
		Index:              index,
		Term:               term,
		Configuration:      raft.EncodeConfiguration(configuration),
		ConfigurationIndex: configurationIndex,
	}}, nil
}

// List gives the stored marker, if any.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	m, ok, err := s.store.LoadSnapshotMarker(s.group)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, nil
	}
	return []*raft.SnapshotMeta{metaOf(markerID(m), m)}, nil
}

func metaOf(id string, m storage.SnapshotMarker) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version:            raft.SnapshotVersionMax,
		ID:                 id,
		Index:              m.Index,
		Term:               m.Term,
		Configuration:      raft.DecodeConfiguration(m.Configuration),
		ConfigurationIndex: m.ConfigurationIndex,
	}
}

// receivedSuffix distinguishes the id of a received snapshot from that of a stored marker with the same index.
const receivedSuffix = "-received"

func markerID(m storage.SnapshotMarker) string { return fmt.Sprintf("%d-%d", m.Term, m.Index) }

// Open returns the snapshot that Raft sends to a peer: the stored marker, and a stream of the current state. The state
// may be ahead of the marker, so the stream carries the state's own applied index. For a snapshot that was just
// received, Open returns an empty stream, because that state is in the store already.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if strings.HasSuffix(id, receivedSuffix) {
		m, ok := s.store.PendingInstall(s.group)
		if !ok || markerID(m)+receivedSuffix != id {
			return nil, nil, fmt.Errorf("snapshot %s of group %d: %w", id, s.group, ErrSnapshotStreaming)
		}
		return metaOf(id, m), io.NopCloser(strings.NewReader("")), nil
	}
	m, ok, err := s.store.LoadSnapshotMarker(s.group)
	if err != nil {
		return nil, nil, fmt.Errorf("load snapshot marker: %w", err)
	}
	if !ok || markerID(m) != id {
		return nil, nil, s.outdated(id)
	}
	if s.quarantined() {
		return nil, nil, errQuarantined
	}
	return metaOf(id, m), &lazyExport{owner: s, marker: m}, nil
}

// lazyExport is the reader that Open gives to Raft, before the export of the state has begun. Raft does not tell Open
// which peer the snapshot is for, and keeps retrying a peer that is unreachable. So guardedTransport.InstallSnapshot
// begins the export, and only once the peer has responded.
type lazyExport struct {
	*exportStream // nil until the export begins
	owner         *snapshots
	marker        storage.SnapshotMarker
}

// Close is part of io.Closer.
func (o *lazyExport) Close() error {
	if o.exportStream == nil {
		return nil
	}
	return o.exportStream.Close()
}

// outdated returns the error for a snapshot that a newer snapshot has replaced. Raft then retries with the newest.
func (s *snapshots) outdated(id string) error {
	return fmt.Errorf("snapshot %s of group %d is no longer the newest", id, s.group)
}

// send exports the state for a peer. It keeps the log after the marker m from being truncated, because the peer needs
// those entries to catch up.
func (s *snapshots) send(to raft.ServerID, m storage.SnapshotMarker) (*exportStream, error) {
	if s.quarantined() {
		return nil, errQuarantined
	}
	releaseFirst, ok := s.fills.pin(m.Index, 0)
	if !ok {
		return nil, s.outdated(markerID(m))
	}
	defer releaseFirst()
	e, size, err := s.export(to)
	if err == nil && e.Applied() < m.Index {
		err = fmt.Errorf("%w: state of group %d is at %d, its snapshot at %d", ErrSnapshotStreaming, s.group,
			e.Applied(), m.Index)
		err = errors.Join(err, e.Close())
	}
	if err != nil {
		return nil, err
	}
	// This export may have waited for others, so the log's protection from truncation (see storage.RaftLog.Hold) may
	// have lapsed by now. Protect the log again, and give up if the entries after the marker are gone: the peer could
	// not catch up from this state.
	release, ok := s.fills.pin(m.Index, 0)
	if !ok {
		return nil, errors.Join(s.outdated(markerID(m)), e.Close())
	}
	kept := &fill{all: s.fills, replica: to, at: m.Index, release: release}
	return &exportStream{Export: e, size: size, ctx: s.ctx, fill: kept, marker: m.Index}, nil
}

// UnknownSize is the Size of a raft.InstallSnapshotRequest whose data is sent until it ends. When the receiver's Raft
// reads that end, the transport must have set Size to the true length.
const UnknownSize = 1 << 62

// export begins an export for a peer, as a framed stream if possible. Such a stream only estimates its size, so a peer
// that is short of space may refuse a state that would fit. A peer whose last install failed gets a measured stream.
func (s *snapshots) export(to raft.ServerID) (e *storage.Export, size int64, err error) {
	if s.framed && !s.resends.failed(to) {
		e, err = s.store.ExportFramed(s.ctx, s.group, nil)
		return e, UnknownSize, err
	}
	e, err = s.store.Export(s.ctx, s.group, nil, nil)
	if err != nil {
		return nil, 0, err
	}
	return e, e.Size(), nil
}

// errSendLater means that the state was not exported, because the peer is unreachable or is being backed off from. It
// is no fault of this replica.
var errSendLater = errors.New("replication: the state is sent later")

// exportStream reads an exported state for a peer, and fails when the group stops.
type exportStream struct {
	*storage.Export
	size      int64 // for Raft
	ctx       context.Context
	fill      *fill
	marker    uint64 // the peer needs the entries after this index
	installed bool
}

// Close goes on keeping the log if the peer has installed the state. After a failure the peer most likely needs a
// new state, so the log is released.
func (s *exportStream) Close() error {
	if s.installed {
		s.fill.catchUp(s.ctx)
	} else {
		s.fill.release()
	}
	return s.Export.Close()
}

// Read is part of io.Reader.
func (s *exportStream) Read(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	if err := s.fill.checkReach(s.marker); err != nil {
		return 0, err
	}
	return s.Export.Read(p)
}

// receiveWait is how long an incoming state may wait while the store is busy receiving other states. The sender is
// blocked meanwhile.
const receiveWait = 5 * time.Second

// markerSink is the raft.SnapshotSink for both kinds of snapshot. For a local snapshot, Close stores the snapshot
// marker. For a state that a peer has written to the sink, Close records that state as the pending install.
type markerSink struct {
	owner    *snapshots
	marker   storage.SnapshotMarker
	own      bool // the snapshot was taken by this replica, not received from a leader
	receiver *storage.Receiver
	ended    bool
}

// Write takes the state that a peer sends.
func (k *markerSink) Write(p []byte) (int, error) {
	if k.receiver == nil {
		ctx, cancel := context.WithTimeout(k.owner.ctx, receiveWait)
		defer cancel()
		var err error
		k.receiver, err = k.owner.store.Receive(ctx, k.owner.group)
		if errors.Is(err, storage.ErrBusy) {
			return 0, fmt.Errorf("%w: %w", ErrReplicaBusy, err)
		}
		if err != nil {
			return 0, err
		}
	}
	return k.receiver.Write(p)
}

// ID names the snapshot to Open and in Raft's log lines.
func (k *markerSink) ID() string {
	if k.receiver != nil {
		return markerID(k.marker) + receivedSuffix
	}
	return markerID(k.marker)
}

// Cancel discards the snapshot, including any state that was received.
func (k *markerSink) Cancel() error {
	k.ended = true
	if k.receiver != nil {
		k.receiver.Abort()
	}
	return nil
}

// Close stores the marker of a local snapshot, if the state is durable up to its index, or records a received state as
// the pending install, if it arrived whole. Later calls do nothing.
func (k *markerSink) Close() error {
	if k.ended {
		return nil
	}
	k.ended = true
	switch {
	case k.receiver != nil:
		// A refill may be replacing the state, and the store keeps only one pending install.
		if !k.owner.receiving.TryLock() {
			k.receiver.Abort()
			return errReplacing
		}
		defer k.owner.receiving.Unlock()
		return k.receiver.Complete(k.marker)
	case !k.own:
		return fmt.Errorf("%w: nothing was received for the snapshot at index %d", ErrSnapshotStreaming, k.marker.Index)
	}
	if durable := k.owner.state.DurableApplied(); k.marker.Index > durable {
		return fmt.Errorf("%w: marker at index %d, state durable up to %d", ErrSnapshotNewer, k.marker.Index, durable)
	}
	return k.owner.store.SaveSnapshotMarker(k.owner.group, k.marker)
}

// install replaces the group's state with the state that was received from a peer. Raft's main goroutine waits
// meanwhile, so Raft sees the log and the state change together. If install fails, both are unchanged, unless the store
// itself has failed.
func (m *fsm) install() error {
	pending, ok := m.store.PendingInstall(m.snaps.group)
	if !ok {
		return fmt.Errorf("%w: no state was received", ErrSnapshotStreaming)
	}
	select {
	case m.snaps.turn <- struct{}{}:
		defer func() { <-m.snaps.turn }()
	case <-m.ctx.Done():
		return m.ctx.Err()
	}
	stale, err := m.snaps.logEndConflicts(pending)
	if err != nil {
		return err
	}
	applied, err := m.store.Install(m.snaps.group)
	if err != nil {
		return err
	}
	m.logBytes = 0
	m.logCount = 0
	m.jumped(applied, raft.DecodeConfiguration(pending.Configuration), pending.ConfigurationIndex)
	if stale {
		m.snaps.stale.Store(true)
		m.onTerm() // wakes the supervisor
	}
	return nil
}

// logEndConflicts reports whether the log ends exactly at the snapshot's index, with an entry of another term. Raft
// must be restarted after installing such a snapshot. It caches the term of its last entry, and an install does not
// correct the cache, so the leader would be told the wrong term and would resend the state for ever.
func (s *snapshots) logEndConflicts(m storage.SnapshotMarker) (bool, error) {
	last, err := s.log.LastIndex()
	if err != nil {
		return false, err
	}
	if last != m.Index {
		return false, nil
	}
	var entry raft.Log
	if err := s.log.GetLog(last, &entry); err != nil {
		return false, fmt.Errorf("read the end of the log: %w", err)
	}
	return entry.Term != m.Term, nil
}

// Snapshot makes the state durable, writes the snapshot marker and truncates the log, keeping Options.TrailingEntries
// and what other members need. It returns nil if there is nothing new to snapshot. It may be called at any time;
// concurrent calls run one after another.
func (g *Group) Snapshot(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- g.takeSnapshot() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *Group) takeSnapshot() error {
	if err := g.writeMarker(); err != nil {
		return err
	}
	return g.truncateLog()
}

func (g *Group) writeMarker() error {
	g.snaps.taken.Lock()
	defer g.snaps.taken.Unlock()
	defer g.snaps.endTurn()
	began := time.Now()
	err := g.current().Snapshot().Error()
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		err = nil
	}
	if errors.Is(err, raft.ErrRaftShutdown) {
		err = fmt.Errorf("%w: %w", ErrStopped, err)
	}
	if err == nil {
		g.fsm.grown.Store(false)
	}
	g.opts.Observer.SnapshotTaken(g.log.SnapshotIndex(), time.Since(began), err)
	return err
}

// runSnapshots takes a snapshot whenever the log has grown enough, and retries a failed snapshot after snapshotRetry.
// While entries are kept for other members, it reviews them every catchUpCheck.
func (g *Group) runSnapshots() {
	defer g.goroutines.Done()
	for {
		var review <-chan time.Time
		if g.kept.unsettled.Load() {
			review = time.After(catchUpCheck)
		}
		select {
		case <-g.grown:
		case <-g.kept.changed:
			continue
		case <-review:
			g.reviewKept()
			continue
		case <-g.stop:
			return
		}
		for {
			err := g.takeSnapshot()
			if err == nil || errors.Is(err, ErrStopped) || errors.Is(err, ErrFailed) {
				// The snapshot was taken, or this instance of Raft cannot take one. Either way, the fsm may now ask for
				// the next snapshot when the log has grown enough.
				g.fsm.grown.Store(false)
				break
			}
			select {
			case <-time.After(snapshotRetry):
			case <-g.stop:
				return
			}
		}
	}
}
