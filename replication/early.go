package replication

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Raft sends a follower one append at a time, so a new entry would wait for the round trip of the previous entry.
// Raft's own pipeline avoids that wait, but it bypasses the wrappers of the transport and can wedge a follower (see
// hashicorp/raft#612). So Raft stays as it is, and the leader sends the next append early, before Raft asks for it.
// When Raft does ask, it gets that append's entries and response.
//
// These rules keep that safe:
//   - An append that is sent early is an ordinary append of the leader's term, which the follower checks as usual.
//   - Raft learns only of a follower's real success, and exactly for the entries that were sent.
//   - After any other result, or if Raft asks for other entries, all appends that were sent early are forgotten. Raft's
//     own append then goes through every wrapper. So a follower that is full, behind or restarted is handled as ever.
const (
	// earlyBytes bounds an append that is sent early. Such an append cannot be split into smaller ones, and is encoded
	// on Raft's main goroutine.
	earlyBytes = 2 * MaxEntryBytes
	// earlyResponse is the longest average response time at which a follower still gets appends early. Such an append
	// may wait for two syncs on the follower, and that wait must stay well within the transport's timeouts.
	earlyResponse = 250 * time.Millisecond
)

// earlySender is what a commitNotifier needs to send appends early.
type earlySender struct {
	transport Transport
	hangs     func() error // guardedTransport.hangs
	history   *historySender
	maxBytes  int
}

// earlyAppend is an append that was sent early, and that Raft has not asked for yet.
type earlyAppend struct {
	request  raft.AppendEntriesRequest
	response raft.AppendEntriesResponse
	began    time.Time
	wait     func() error
}

// sendEarly sends the leader's new entries to each voter for which Raft is still busy with earlier ones.
func (n *commitNotifier) sendEarly(entries []*raft.Log, members []raft.Server) {
	if entryBytes(entries) > n.early.maxBytes || n.early.hangs() != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	term, previous := entries[0].Term, entries[0].Index-1
	commit := n.committed(term)
	for _, m := range members {
		f := n.followers[m.ID]
		if f == nil || m.Suffrage != raft.Voter || !n.takesEarly(f, term) {
			continue
		}
		if f.calls == 0 && commit >= previous {
			continue // Raft waits neither for the follower nor for the leader's sync, so it sends at once
		}
		a := &earlyAppend{request: f.known, began: time.Now()}
		a.request.PrevLogEntry = previous
		a.request.PrevLogTerm = term // a term begins with Raft's own entry, which is never sent early
		a.request.Entries = entries
		a.request.LeaderCommitIndex = commit
		n.startEarly(f, a)
	}
}

// takesEarly reports whether a follower may get another append early. The caller holds mu.
func (n *commitNotifier) takesEarly(f *followerProgress, term uint64) bool {
	if f.known.Term != term || f.usual > earlyResponse || len(f.early) >= MaxEntriesInFlight {
		return false
	}
	return f.deferral == nil && !n.stopped && !n.isSpare(f, &f.known)
}

// startEarly sends one append early, unless the transport declines it. The caller holds mu.
func (n *commitNotifier) startEarly(f *followerProgress, a *earlyAppend) {
	lag := f.lag
	n.chooseCommit(f, &a.request, false)
	a.wait = n.early.transport.StartAppend(f.address, &a.request, &a.response)
	if a.wait == nil {
		f.lag = lag
		return
	}
	f.calls++
	f.disarm()
	f.early = append(f.early, a)
}

// answerFromEarly reports whether an append that was sent early has done what Raft asks for. If so, in and out are that
// append and its response. Raft reads the request again after the call, so it learns which entries were sent.
func (n *commitNotifier) answerFromEarly(id raft.ServerID, in *raft.AppendEntriesRequest,
	out *raft.AppendEntriesResponse) bool {
	f, a := n.takeEarly(id, in)
	if a == nil {
		return false
	}
	err := a.wait()
	if err != nil {
		n.early.history.setAccepted(f.address, 0) // the replica may have restarted
	}
	if !n.end(f, &a.request, &a.response, a.began, err) {
		return false
	}
	*in = a.request
	*out = a.response
	return true
}

// takeEarly removes and returns the append that was sent early and begins where Raft's request does, if there is one.
func (n *commitNotifier) takeEarly(id raft.ServerID, in *raft.AppendEntriesRequest) (*followerProgress, *earlyAppend) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[id]
	if f == nil || len(f.early) == 0 {
		return nil, nil
	}
	a := f.early[0]
	if a.request.Term != in.Term || a.request.PrevLogEntry != in.PrevLogEntry {
		f.forgetEarly()
		return nil, nil
	}
	f.early = slices.Delete(f.early, 0, 1)
	return f, a
}

// forgetEarly forgets all appends that were sent early. Their responses may be out of date: a replica that is removed
// and added again has lost the entries that it once confirmed.
func (n *commitNotifier) forgetEarly() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.followers {
		f.forgetEarly()
	}
}

// forgetEarly drops the appends sent early to the follower, without waiting. The caller holds the notifier's mutex.
func (f *followerProgress) forgetEarly() {
	f.calls -= len(f.early)
	f.early = nil
}
