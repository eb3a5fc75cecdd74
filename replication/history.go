package replication

import (
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// If a voter forgets entries, the group may elect a leader that lacks committed ones. Raft would then overwrite them on
// the replicas that still have them. Where the term was used twice, it would not even see a difference. So a leader
// sends its history first (storage.RaftLog.History), and a replica that finds a contradiction stops. Its owner calls
// storage.Store.GiveUp and opens it again, as a lost replica.

// historyCarrier is a Transport that takes a leader's history to the other replicas.
type historyCarrier interface {
	SendHistory(to raft.ServerAddress, history []byte) error
	CheckHistoryWith(check func(history []byte) error)
}

// guardCommitted stops the group when its log finds a contradiction, and lets the log see the histories of leaders.
func (g *Group) guardCommitted() {
	g.log.OnContradiction(func(err error) { g.fail(fmt.Errorf("%w: %w", ErrFailed, err)) })
	if carrier, ok := g.opts.Transport.(historyCarrier); ok {
		carrier.CheckHistoryWith(g.checkHistory)
	}
}

func (g *Group) checkHistory(history []byte) error {
	g.instanceGate.Lock() // nothing is written after Close: the group may be destroyed then
	defer g.instanceGate.Unlock()
	if g.stopping() {
		return ErrStopped
	}
	var leader raft.ServerID
	if r := g.current(); r != nil { // the first instance may be starting
		_, leader = r.LeaderWithID()
	}
	return g.log.CheckHistory(history, leader != "")
}

// sendHistoryFirst wraps the transport of one Raft instance.
func (g *Group) sendHistoryFirst(t Transport) Transport {
	carrier, ok := g.opts.Transport.(historyCarrier)
	if !ok {
		return t
	}
	return &historySender{Transport: t, carrier: carrier, group: g, accepted: map[raft.ServerAddress]uint64{}}
}

// historySender sends a replica nothing that could change its log before that replica has accepted the history.
type historySender struct {
	Transport
	carrier historyCarrier
	group   *Group

	mu       sync.Mutex
	accepted map[raft.ServerAddress]uint64 // the term in which a replica has, with no failed append since
}

func (h *historySender) acceptedIn(to raft.ServerAddress) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.accepted[to]
}

func (h *historySender) setAccepted(to raft.ServerAddress, term uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.accepted[to] = term
}

func (h *historySender) send(to raft.ServerAddress, term uint64) error {
	history, err := h.group.log.History(term, h.group.opts.BootID)
	if err != nil {
		return err
	}
	if err := h.carrier.SendHistory(to, history); err != nil {
		return err
	}
	h.setAccepted(to, term)
	return nil
}

// AppendEntries sends the history once in a term, and again after a failure, since the replica may have been restarted.
func (h *historySender) AppendEntries(id raft.ServerID, to raft.ServerAddress, in *raft.AppendEntriesRequest,
	out *raft.AppendEntriesResponse) error {
	heartbeat := in.PrevLogEntry == 0 && len(in.Entries) == 0
	if !heartbeat && h.acceptedIn(to) != in.Term {
		if err := h.send(to, in.Term); err != nil {
			return err
		}
	}
	err := h.Transport.AppendEntries(id, to, in, out)
	if err != nil {
		h.setAccepted(to, 0)
	}
	return err
}

// InstallSnapshot always sends the history, because the replica inherits it up to the snapshot.
func (h *historySender) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, in *raft.InstallSnapshotRequest,
	out *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := h.send(to, in.Term); err != nil {
		return err
	}
	return h.Transport.InstallSnapshot(id, to, in, out, data)
}
