package replication

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// An entry is committed once a majority has it, so of two followers one is spare. The leader of a busy group defers the
// appends to a spare follower until the next tick of a clock that all groups share. The entries of many groups then
// travel together, and the follower syncs them together.
//
// Deferring never decides what is committed, only how soon. These rules keep it from costing time:
//   - The followers that are needed are the first in the order of succession. So the replica that stands for election
//     first is the one that has every committed entry.
//   - A follower is not spare while a needed follower is behind it, or usually responds more slowly.
//   - If an entry is not committed in the time that the spare follower would need twice, the deferral ends at once.
//   - A follower that may not lag (see lag.go) is never spare.
const (
	spareTick = 50 * time.Millisecond
	// spareEntries bounds the entries that are deferred. The log always keeps more, so deferring causes no snapshot
	// transfer.
	spareEntries = leastTrailingEntries / 2
	// emptyDeferralTicks is how many ticks an append without entries waits for some. Raft sends such an append after
	// each deferral during which entries arrived, although the deferred append has taken those along.
	emptyDeferralTicks = 4
	// responseJitter is the variation in a follower's response time that counts as no difference.
	responseJitter = time.Millisecond
)

// spareState is what a commitNotifier needs to defer appends. The notifier's mutex guards it.
type spareState struct {
	log lazyLog
	// needed returns the followers that make a majority with the leader. It is nil if no append is ever deferred.
	needed    func() []string
	last      uint64 // the newest entry that this replica has stored
	suspended bool   // the leadership is being transferred, which waits for the target to have every entry
}

// deferral is one append that waits.
type deferral struct {
	term, after uint64 // the append's term, and the entry that precedes its own
	bytes       int    // the size of the entries after that one
	released    chan struct{}

	// watchdog ends the deferral unless the entry awaited is committed within patience. awaited is 0 while the timer is
	// not running.
	watchdog *time.Timer
	patience time.Duration
	awaited  uint64
}

// neededFollowers returns the first voters in the order of succession, as many as make a majority with this replica.
func (g *Group) neededFollowers() []string {
	if g.current() == nil {
		return nil // Raft is being started, and no follower has responded yet
	}
	voters := g.Voters()
	needed := len(voters) / 2
	followers := slices.DeleteFunc(voters, func(id string) bool { return id == g.opts.ReplicaID })
	return successors(followers, g.opts.Group)[:needed]
}

// noteResponse updates a follower's usual response time with that of an append of entries.
func (f *followerProgress) noteResponse(took time.Duration) {
	f.usual = cmp.Or(f.usual, took)
	f.usual += (took - f.usual) / 8
}

// noteFailure raises the follower's usual response time to the time that a failed append has waited. Otherwise a slow
// disk would look fast, because its appends time out and only their quick repetitions are measured. The value is capped
// so that a follower that was merely unreachable soon gets appends early again.
func (f *followerProgress) noteFailure(waited time.Duration) {
	f.usual = max(f.usual, min(waited, 3*earlyResponse))
}

// deferIfSpare waits before an append to a spare follower, and then adds the entries that have arrived meanwhile.
func (n *commitNotifier) deferIfSpare(id raft.ServerID, in *raft.AppendEntriesRequest) (deferred bool) {
	f, h := n.beginDeferral(id, in)
	if h == nil {
		return false
	}
	tick := time.NewTimer(untilMultipleOf(spareTick))
	defer tick.Stop()
	for ticks := 1; ; ticks++ {
		select {
		case <-tick.C:
		case <-h.released:
		}
		if last, ended := n.endDeferral(f, h, ticks == emptyDeferralTicks); ended {
			n.extend(in, last)
			return true
		}
		tick.Reset(untilMultipleOf(spareTick))
	}
}

// beginDeferral returns a nil deferral unless the follower is spare.
func (n *commitNotifier) beginDeferral(id raft.ServerID, in *raft.AppendEntriesRequest) (*followerProgress, *deferral) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[id]
	if f == nil || !n.isSpare(f, in) {
		return nil, nil
	}
	f.deferral = &deferral{
		term:     in.Term,
		after:    in.PrevLogEntry,
		bytes:    entryBytes(in.Entries),
		released: make(chan struct{}),
		patience: 2 * (f.usual + responseJitter),
	}
	h := f.deferral
	n.checkDeferral(f)
	return f, h
}

// isSpare reports whether an append to a follower may be deferred. The caller holds mu.
func (n *commitNotifier) isSpare(f *followerProgress, in *raft.AppendEntriesRequest) bool {
	s := &n.spare
	if s.needed == nil || s.suspended || n.stopped || f.deferral != nil || f.known.Term != in.Term {
		return false
	}
	if !f.lag.unnoticed(time.Now(), f.known.LeaderCommitIndex) || s.last < in.PrevLogEntry {
		return false
	}
	for _, id := range s.needed() {
		needed := n.followers[raft.ServerID(id)]
		if needed == nil || needed == f || needed.known.Term != in.Term || needed.known.PrevLogEntry < in.PrevLogEntry {
			return false
		}
		if needed.usual > f.usual+f.usual/2+responseJitter {
			return false
		}
	}
	return n.canAsk(f.address)
}

// checkDeferral releases a follower's deferred append if too many entries wait, and otherwise keeps the watchdog
// running while an entry is not committed. The caller holds mu.
func (n *commitNotifier) checkDeferral(f *followerProgress) {
	h, last := f.deferral, n.spare.last
	if h == nil {
		return
	}
	if last >= h.after+spareEntries || h.bytes >= lagBytes {
		f.release()
		return
	}
	commit := n.committed(h.term)
	switch {
	case h.awaited > commit: // the watchdog is running for an earlier entry
	case commit >= last:
		h.stopWatchdog()
	default:
		h.stopWatchdog()
		h.awaited = last
		h.watchdog = time.AfterFunc(h.patience, func() { n.commitIsLate(f, h, last) })
	}
}

// commitIsLate is called by the watchdog of a deferral. The entry may be committed although the notifier has not been
// told, because it hears of a commit only when the state machine is free.
func (n *commitNotifier) commitIsLate(f *followerProgress, h *deferral, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case f.deferral != h:
	case n.committed(h.term) < index:
		f.release()
	default:
		n.checkDeferral(f)
	}
}

func (h *deferral) stopWatchdog() {
	if h.awaited != 0 {
		h.awaited = 0
		h.watchdog.Stop()
	}
}

// release lets the follower's deferred append go, if it has one. The caller holds the notifier's mutex.
func (f *followerProgress) release() {
	if h := f.deferral; h != nil {
		f.deferral = nil
		h.stopWatchdog()
		close(h.released)
	}
}

// endDeferral is called at a tick or after a release. It ends the deferral unless there is no entry to send yet, and
// returns the newest stored entry.
func (n *commitNotifier) endDeferral(f *followerProgress, h *deferral, evenIfEmpty bool) (last uint64, ended bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if f.deferral == h && (evenIfEmpty || n.spare.last > h.after) {
		f.release()
	}
	return n.spare.last, f.deferral != h
}

// extend adds the entries up to last to an append that was deferred, and brings its commit index up to date. Raft reads
// the request again after the call, so it learns what was sent.
func (n *commitNotifier) extend(in *raft.AppendEntriesRequest, last uint64) {
	next := in.PrevLogEntry + uint64(len(in.Entries)) + 1
	for ; next <= last && len(in.Entries) < maxAppendEntries; next++ {
		e := new(raft.Log)
		// Another leader may have replaced the log's tail meanwhile. Only an entry of the append's own term is certain
		// to follow those that the append has. Raft itself reads whatever is left out, and reports any error.
		if n.spare.log.GetLog(next, e) != nil || e.Term != in.Term {
			break
		}
		in.Entries = append(in.Entries, e)
	}
	in.LeaderCommitIndex = max(in.LeaderCommitIndex, n.committed(in.Term))
}

// stored is called after this replica has stored entries.
func (n *commitNotifier) stored(entries []*raft.Log) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.spare.last = entries[len(entries)-1].Index
	for _, f := range n.followers {
		if f.deferral != nil {
			f.deferral.bytes += entryBytes(entries)
			n.checkDeferral(f)
		}
	}
}

// suspendDeferrals releases every deferred append and defers no more, or ends that.
func (n *commitNotifier) suspendDeferrals(suspend bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.spare.suspended = suspend
	for _, f := range n.followers {
		f.release()
	}
}

func entryBytes(entries []*raft.Log) (bytes int) {
	for _, e := range entries {
		bytes += dataBytes(e)
	}
	return bytes
}
