package replication

import (
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// If a voter forgets entries, the group may elect a leader that lacks committed entries. Raft would then overwrite
// those entries on the replicas that still have them. If a term number was used twice, Raft would not even see a
// difference. So a leader first sends each replica its history, a summary of which leader wrote which part of its log
// (storage.RaftLog.History). A replica whose committed entries contradict the history stops. Its owner then calls
// storage.Store.GiveUp and reopens it as a lost replica.

// guardCommitted has the log check the history that each leader sends, and makes the group stop when the log finds that
// a leader contradicts a committed entry.
func (g *Group) guardCommitted() {
	g.log.OnContradiction(func(err error) { g.fail(fmt.Errorf("%w: %w", ErrFailed, err)) })
	g.opts.Transport.CheckHistoryWith(g.checkHistory)
}

func (g *Group) checkHistory(history []byte) error {
	// Nothing may be written after Close, because the owner may then destroy the group's data.
	g.instanceGate.Lock()
	defer g.instanceGate.Unlock()
	if g.stopping() {
		return ErrStopped
	}
	var leader raft.ServerID
	if r := g.current(); r != nil { // nil while Raft is first being started
		_, leader = r.LeaderWithID()
	}
	return g.log.CheckHistory(history, leader != "")
}

// historySender wraps a leader's transport. It sends a replica nothing that could change that replica's log until the
// replica has accepted the leader's history.
type historySender struct {
	raftTransport
	group *Group

	mu       sync.Mutex
	accepted map[raft.ServerAddress]uint64 // the term in which each replica accepted the history; 0 after a failure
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
	if err := h.group.opts.Transport.SendHistory(to, history); err != nil {
		return err
	}
	h.setAccepted(to, term)
	return nil
}

// AppendEntries sends the leader's history before the first append to a replica in each term, heartbeats aside. It
// sends the history again after a failed append, because the replica may have restarted. A new leader has no
// history until it has stored its first entry, so an earlier append fails, and Raft repeats it after 10 ms.
func (h *historySender) AppendEntries(id raft.ServerID, to raft.ServerAddress, in *raft.AppendEntriesRequest,
	out *raft.AppendEntriesResponse) error {
	heartbeat := in.PrevLogEntry == 0 && len(in.Entries) == 0
	if !heartbeat && h.acceptedIn(to) != in.Term {
		if err := h.send(to, in.Term); err != nil {
			return err
		}
	}
	err := h.raftTransport.AppendEntries(id, to, in, out)
	if err != nil {
		h.setAccepted(to, 0)
	}
	return err
}

// InstallSnapshot sends the leader's history before every snapshot, because the replica adopts that history up to the
// snapshot's index.
func (h *historySender) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, in *raft.InstallSnapshotRequest,
	out *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := h.send(to, in.Term); err != nil {
		return err
	}
	return h.raftTransport.InstallSnapshot(id, to, in, out, data)
}
