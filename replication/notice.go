package replication

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A commit notice tells a follower the new commit index. It waits for a pause in the appends to that follower, because
// the next append would carry the index anyway. The pause is normally notifyAfterIdle. A token bucket allows that short
// pause for a burst of notifyBurst notices, and for one more per notifyRefill. A busier group waits notifyAfterBusy, so
// that not every gap between its writes costs a message. A follower that may lag waits longer still, and one that has a
// waiting reader does not wait at all; see lag.go.
const (
	notifyAfterIdle = time.Millisecond
	notifyAfterBusy = 8 * time.Millisecond
	notifyBurst     = 16
	notifyRefill    = 100 * time.Millisecond
)

// commitNotifier wraps the transport of one Raft instance and tells followers promptly what is committed. Raft itself
// does so only with the next entries or after commitTimeout, and a short commitTimeout would cost CPU in idle groups.
//
// A notice is an ordinary append without entries. It names the last entry that the follower has confirmed in this term,
// and its commit index goes no further. Raft's follower commits its own log up to the commit index even where that log
// has not been compared with the leader's, so a higher index could commit stale entries. A notice is sent once. If it
// is lost, the follower learns of the commit after commitTimeout.
type commitNotifier struct {
	raftTransport
	// committed returns the commit index, or 0 unless this replica still leads in term.
	committed func(term uint64) uint64
	// canAsk reports whether a follower can ask for prompt notices. Only such a follower may lag. It is nil if none
	// can.
	canAsk func(follower raft.ServerAddress) bool
	early  earlySender // see early.go

	mu        sync.Mutex
	followers map[raft.ServerID]*followerProgress
	spare     spareState
	stopped   bool
	sending   sync.WaitGroup
}

// followerProgress records the last entry that one follower has confirmed, and the commit index that it has been sent.
type followerProgress struct {
	id       raft.ServerID
	address  raft.ServerAddress
	known    raft.AppendEntriesRequest // an append without entries that repeats what the follower knows
	calls    int                       // unanswered requests to the follower: appends and commit notices
	timer    *time.Timer
	armed    bool
	answered time.Time // when the follower last answered an append
	// budgetFullAt is when the follower's token bucket is full again. A commit notice that gets a token is sent after
	// notifyAfterIdle, and any other only after the longer notifyAfterBusy.
	budgetFullAt time.Time
	lag          followerLag
	deferral     *deferral      // the append that waits because the follower is spare; nil if none does
	usual        time.Duration  // the average response time to appends of entries; see also noteFailure
	early        []*earlyAppend // oldest first; calls counts them too
}

func newCommitNotifier(t raftTransport, committed func(term uint64) uint64) *commitNotifier {
	return &commitNotifier{raftTransport: t, committed: committed, followers: map[raft.ServerID]*followerProgress{}}
}

func (g *Group) announceCommit() {
	if r := g.current(); r != nil { // nil if Raft applies entries before NewRaft has returned
		r.notifier.advanced()
	}
}

// committedIn returns the commit index if this replica still leads in term, and 0 otherwise.
func (g *Group) committedIn(term uint64) uint64 {
	r := g.current()
	if r == nil {
		return 0
	}
	// Read the commit index before the role. In the other order, the index could come from a later leader, and would
	// say nothing about the entries of term.
	commit := r.CommitIndex()
	if now, leading := leadership(r.Raft); !leading || now != term {
		return 0
	}
	return commit
}

// AppendEntries sends Raft's append and records what the follower confirmed.
func (n *commitNotifier) AppendEntries(id raft.ServerID, to raft.ServerAddress, in *raft.AppendEntriesRequest,
	out *raft.AppendEntriesResponse) error {
	if in.PrevLogEntry == 0 && len(in.Entries) == 0 {
		// A heartbeat names no log entry, so its response confirms nothing.
		return n.raftTransport.AppendEntries(id, to, in, out)
	}
	if n.answerFromEarly(id, in, out) {
		return nil
	}
	held := n.deferIfSpare(id, in)
	began := time.Now()
	f := n.begin(id, to, in, held)
	err := n.raftTransport.AppendEntries(id, to, in, out)
	n.end(f, in, out, began, err)
	return err
}

// end records the result of an append, and reports whether the follower has confirmed it.
func (n *commitNotifier) end(f *followerProgress, in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse,
	began time.Time, err error) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	f.calls--
	if err == nil {
		f.answered = time.Now()
	}
	if err != nil && len(in.Entries) > 0 {
		f.noteFailure(time.Since(began))
	}
	if err != nil || !out.Success {
		f.known = raft.AppendEntriesRequest{}
		f.forgetEarly()
		return false
	}
	told := in.LeaderCommitIndex
	if in.Term == f.known.Term {
		told = max(told, f.known.LeaderCommitIndex) // an append that was sent early may repeat an older index
	}
	// Copy the request only after the call, because the transport may have cut entries off it.
	f.known = *in
	f.known.LeaderCommitIndex = told
	if count := len(in.Entries); count > 0 {
		f.noteResponse(f.answered.Sub(began))
		last := in.Entries[count-1]
		f.known.Entries = nil
		f.known.PrevLogEntry = last.Index
		f.known.PrevLogTerm = last.Term
	}
	n.schedule(f)
	return true
}

// answeredSince reports whether a follower has answered one of Raft's appends since the given time.
func (n *commitNotifier) answeredSince(id string, at time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[raft.ServerID(id)]
	return f != nil && f.answered.After(at)
}

// begin counts an append to a follower as under way, and cancels that follower's pending notice.
func (n *commitNotifier) begin(
	id raft.ServerID, to raft.ServerAddress, in *raft.AppendEntriesRequest, held bool,
) *followerProgress {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.progressOf(id, to)
	f.calls++
	f.disarm()
	n.chooseCommit(f, in, held)
	return f
}

// chooseCommit lets an append carry the commit index, unless the follower may go on lagging. Then it lowers the
// append's commit index to the one that the follower knows, which is always safe. An append that was deferred has
// lagged enough. The caller holds mu.
func (n *commitNotifier) chooseCommit(f *followerProgress, in *raft.AppendEntriesRequest, held bool) {
	now := time.Now()
	if len(in.Entries) > 0 {
		f.lag.noteAppend(now, in.Entries)
	}
	told := f.known.LeaderCommitIndex
	if in.LeaderCommitIndex <= told {
		return
	}
	if !held && in.Term == f.known.Term && n.mayLag(f, now, in.LeaderCommitIndex) && f.lag.age(now) < lagAtLeast {
		in.LeaderCommitIndex = told
	} else {
		f.lag.end()
	}
}

// progressOf returns the record of a follower, a new one if there is none. The caller holds mu.
func (n *commitNotifier) progressOf(id raft.ServerID, to raft.ServerAddress) *followerProgress {
	f := n.followers[id]
	if f == nil {
		f = &followerProgress{id: id, address: to}
		n.followers[id] = f
	}
	return f
}

func (f *followerProgress) disarm() {
	if f.armed {
		f.armed = false
		f.timer.Stop()
	}
}

// mayLag reports whether a follower need not learn promptly of a commit index that is new to it. The caller holds mu.
func (n *commitNotifier) mayLag(f *followerProgress, now time.Time, commit uint64) bool {
	return n.canAsk != nil && f.lag.allowed(now, f.known.LeaderCommitIndex, commit) && n.canAsk(f.address)
}

// asked handles a follower's request for prompt notices up to an index.
func (n *commitNotifier) asked(from raft.ServerAddress, through uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.progressOf(raft.ServerID(from), from)
	f.lag.wanted = max(f.lag.wanted, through)
	f.release()
	n.schedule(f)
}

// advanced schedules a notice for each follower that needs one. It is called when the commit index has grown.
func (n *commitNotifier) advanced() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.followers {
		n.checkDeferral(f)
		n.schedule(f)
	}
}

// pendingCommit returns the commit index that a notice to a follower would carry, and whether a notice is needed now.
// None is needed while an append to that follower is under way. The caller holds mu.
func (n *commitNotifier) pendingCommit(f *followerProgress) (commit uint64, needed bool) {
	commit = min(n.committed(f.known.Term), f.known.PrevLogEntry)
	return commit, commit > f.known.LeaderCommitIndex && f.calls == 0 && !n.stopped
}

// schedule starts the pause before a notice, if one is needed. The caller holds mu.
func (n *commitNotifier) schedule(f *followerProgress) {
	commit, needed := n.pendingCommit(f)
	// If the log has entries that the follower lacks, their append is about to carry the index.
	if needed && f.known.LeaderCommitIndex < f.lag.wanted && n.spare.last <= f.known.PrevLogEntry {
		f.disarm()
		n.sendLocked(f)
		return
	}
	if !needed || f.armed {
		return
	}
	pause := notifyAfterBusy
	switch now := time.Now(); {
	case n.mayLag(f, now, commit):
		pause = lagAtMost - f.lag.age(now)
	case f.budgetFullAt.Sub(now) < notifyBurst*notifyRefill:
		pause = notifyAfterIdle
		f.budgetFullAt = now.Add(max(f.budgetFullAt.Sub(now), 0) + notifyRefill)
	}
	f.armed = true
	if f.timer == nil {
		f.timer = time.AfterFunc(pause, func() { n.send(f) })
	} else {
		f.timer.Reset(pause)
	}
}

func (n *commitNotifier) send(f *followerProgress) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f.armed = false
	n.sendLocked(f)
}

// sendLocked begins to send a notice, if one is needed. The caller holds mu.
func (n *commitNotifier) sendLocked(f *followerProgress) {
	commit, needed := n.pendingCommit(f)
	if !needed {
		return
	}
	f.lag.end()
	f.known.LeaderCommitIndex = commit
	notice := f.known
	f.calls++
	n.sending.Go(func() {
		// The result can be ignored: Raft learns of a newer term or an unreachable follower from its own calls.
		_ = n.raftTransport.AppendEntries(f.id, f.address, &notice, &raft.AppendEntriesResponse{})
		n.mu.Lock()
		defer n.mu.Unlock()
		f.calls--
		n.schedule(f)
	})
}

// stop prevents further notices and deferrals, and waits for the notices that are being sent.
func (n *commitNotifier) stop() {
	n.suspendDeferrals(true)
	n.mu.Lock()
	n.stopped = true
	n.mu.Unlock()
	n.sending.Wait()
}
