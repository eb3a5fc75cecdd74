package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/internal/bug"
)

var (
	errNotQuarantined = errors.New("replication: only a quarantined or stopped replica is refilled")
	errReplacing      = errors.New("replication: the state is being replaced already")
)

// Refill replaces the state of a quarantined replica with the stream of a storage.Export that fetch writes. The
// exported state must include everything that was committed when fetch was called, so the source replica must take a
// ReadIndex before it exports.
//
// The log and the vote are kept, and the replica goes on storing entries, so the group's durability never drops. Only
// applying pauses. After an error or a crash the replica has either the whole old state or the whole new state. The
// quarantine lasts until RecordCheck ends it.
//
// A replica that has stopped at an entry can be refilled too. It stays stopped until it is closed and opened again.
func (g *Group) Refill(ctx context.Context, fetch func(context.Context, io.Writer) error) error {
	_, stopped := errors.AsType[*bug.Entry](g.Failure())
	if !g.Quarantined() && !stopped {
		return errNotQuarantined
	}
	if g.Lost() {
		return errLost // a lost replica is filled by its leader, through Raft
	}
	// Register under the lock, so that Close either waits for this refill or prevents it.
	g.instanceGate.Lock()
	if g.stopping() {
		g.instanceGate.Unlock()
		return ErrStopped
	}
	g.goroutines.Add(1)
	g.instanceGate.Unlock()
	defer g.goroutines.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopWatching := context.AfterFunc(g.fsm.ctx, cancel) // Close cancels the refill
	defer stopWatching()

	if !g.snaps.receiving.TryLock() {
		return errReplacing
	}
	defer g.snaps.receiving.Unlock()
	if _, pending := g.opts.Store.PendingInstall(g.opts.Group); pending {
		return errReplacing
	}
	if stopped {
		return g.replaceState(ctx, fetch)
	}
	g.fsm.pause()
	err := g.replaceState(ctx, fetch)
	return errors.Join(err, g.fsm.resume(g.log))
}

func (g *Group) replaceState(ctx context.Context, fetch func(context.Context, io.Writer) error) error {
	r, err := g.opts.Store.Receive(ctx, g.opts.Group)
	if err != nil {
		return err
	}
	defer r.Abort()
	if err := fetch(ctx, r); err != nil {
		return err
	}
	applied, err := r.ReplaceState()
	if err != nil {
		return err
	}
	g.fsm.mu.Lock()
	defer g.fsm.mu.Unlock()
	// Keep the known membership. Later configurations come from the log, which a refill does not replace.
	servers, at := g.fsm.members.get()
	g.fsm.jumped(applied, raft.Configuration{Servers: servers}, at)
	return nil
}

// backlog is the range of committed entries that Raft handed over while a refill had paused applying. next is 0 before
// the first entry. The entries stay in the log, because no snapshot is taken during the pause. Blocking in ApplyBatch
// instead would soon stop Raft from storing entries and voting.
type backlog struct{ next, last uint64 }

func (b *backlog) add(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	for i, l := range logs {
		b.next = cmp.Or(b.next, l.Index)
		b.last = max(b.last, l.Index)
		out[i] = &applied{err: errReplacing}
	}
	return out
}

func (m *fsm) pause() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.paused = &backlog{}
}

// resume applies the backlog from the log and ends the pause. If the group stops first, Raft replays the remaining
// entries at the next start.
func (m *fsm) resume(log raft.LogStore) error {
	for m.ctx.Err() == nil {
		if done, err := m.applyBacklog(log); done {
			return err
		}
	}
	return ErrStopped
}

// applyBacklog applies one batch of the backlog, or ends the pause if none is left.
func (m *fsm) applyBacklog(log raft.LogStore) (done bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.paused
	if b.next == 0 || b.next > b.last || m.stopped != nil {
		m.paused = nil
		return true, m.stopped
	}
	var logs []*raft.Log
	for size := 0; b.next <= b.last && len(logs) < maxAppendEntries && size < applyBatchBytes; b.next++ {
		l := new(raft.Log)
		if err := log.GetLog(b.next, l); err != nil {
			m.halt(&run{}, nil, fmt.Errorf("read index %d after a refill: %w", b.next, err))
			return false, nil
		}
		// Raft hands only these two types of entry to the fsm.
		if l.Type == raft.LogCommand || l.Type == raft.LogConfiguration {
			logs = append(logs, l)
			size += len(l.Data)
		}
	}
	m.applyLogs(logs)
	return false, nil
}
