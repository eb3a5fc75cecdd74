package replication

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// An entry is committed once a majority has it, so of two followers one is spare. The leader of a busy group holds the
// appends to a spare follower until the next tick of a clock that all groups share. The entries of many groups then
// travel together, and the follower syncs them together.
//
// Holding never decides what is committed, only how soon. These rules keep it from costing time:
//   - The followers that are needed are the first in the order of succession. So the replica that stands for election
//     first is the one that has every committed entry.
//   - A follower is not spare while a needed follower is behind it, or usually responds more slowly.
//   - If an entry is not committed in the time that the spare follower would need twice, the hold ends at once.
//   - A follower that may not lag (see lag.go) is never spare.
const (
	spareTick = 50 * time.Millisecond
	// spareEntries bounds the entries that are held. The log always keeps more, so holding causes no snapshot transfer.
	spareEntries = leastTrailingEntries / 2
	// emptyHoldTicks is how many ticks an append without entries waits for some. Raft sends such an append after each
	// hold during which entries arrived, although the held append has taken those along.
	emptyHoldTicks = 4
	// responseJitter is the variation in a follower's response time that counts as no difference.
	responseJitter = time.Millisecond
)

// spareState is what a commitNotifier needs to hold appends. The notifier's mutex guards it.
type spareState struct {
	log lazyLog
	// needed returns the followers that make a majority with the leader. It is nil if no append is ever held.
	needed    func() []string
	last      uint64 // the newest entry that this replica has stored
	suspended bool   // the leadership is being transferred, which waits for the target to have every entry
}

// hold is one append that waits.
type hold struct {
	term, after uint64 // the append's term, and the entry that precedes its own
	bytes       int    // the size of the entries after that one
	released    chan struct{}

	// watchdog ends the hold unless the entry awaited is committed within patience. awaited is 0 while the timer is not
	// running.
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
	if f.usual == 0 {
		f.usual = took
	}
	f.usual += (took - f.usual) / 8
}

// noteFailure raises the follower's usual response time to the time that a failed append has waited. Otherwise a slow
// disk would look fast, because its appends time out and only their quick repetitions are measured. The value is capped
// so that a follower that was merely unreachable soon gets appends ahead again.
func (f *followerProgress) noteFailure(waited time.Duration) {
	f.usual = max(f.usual, min(waited, 3*aheadResponse))
}

// holdIfSpare waits before an append to a spare follower, and then adds the entries that have arrived meanwhile.
func (n *commitNotifier) holdIfSpare(id raft.ServerID, in *raft.AppendEntriesRequest) (held bool) {
	f, h := n.beginHold(id, in)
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
		if last, ended := n.endHold(f, h, ticks == emptyHoldTicks); ended {
			n.extend(in, last)
			return true
		}
		tick.Reset(untilMultipleOf(spareTick))
	}
}

// beginHold returns a nil hold unless the follower is spare.
func (n *commitNotifier) beginHold(id raft.ServerID, in *raft.AppendEntriesRequest) (*followerProgress, *hold) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[id]
	if f == nil || !n.isSpare(f, in) {
		return nil, nil
	}
	f.hold = &hold{
		term:     in.Term,
		after:    in.PrevLogEntry,
		bytes:    entryBytes(in.Entries),
		released: make(chan struct{}),
		patience: 2 * (f.usual + responseJitter),
	}
	h := f.hold
	n.checkHold(f)
	return f, h
}

// isSpare reports whether an append to a follower may be held. The caller holds mu.
func (n *commitNotifier) isSpare(f *followerProgress, in *raft.AppendEntriesRequest) bool {
	s := &n.spare
	if s.needed == nil || s.suspended || n.stopped || f.hold != nil || f.known.Term != in.Term {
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

// checkHold releases a follower's held append if too many entries wait, and otherwise keeps the watchdog running while
// an entry is not committed. The caller holds mu.
func (n *commitNotifier) checkHold(f *followerProgress) {
	h, last := f.hold, n.spare.last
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

// commitIsLate is called by the watchdog of a hold. The entry may be committed although the notifier has not been told,
// because it hears of a commit only when the state machine is free.
func (n *commitNotifier) commitIsLate(f *followerProgress, h *hold, index uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case f.hold != h:
	case n.committed(h.term) < index:
		f.release()
	default:
		n.checkHold(f)
	}
}

func (h *hold) stopWatchdog() {
	if h.awaited != 0 {
		h.awaited = 0
		h.watchdog.Stop()
	}
}

// release lets the follower's held append go, if it has one. The caller holds the notifier's mutex.
func (f *followerProgress) release() {
	if h := f.hold; h != nil {
		f.hold = nil
		h.stopWatchdog()
		close(h.released)
	}
}

// endHold is called at a tick or after a release. It ends the hold unless there is no entry to send yet, and returns
// the newest stored entry.
func (n *commitNotifier) endHold(f *followerProgress, h *hold, evenIfEmpty bool) (last uint64, ended bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if f.hold == h && (evenIfEmpty || n.spare.last > h.after) {
		f.release()
	}
	return n.spare.last, f.hold != h
}

// extend adds the entries up to last to an append that was held, and brings its commit index up to date. Raft reads the
// request again after the call, so it learns what was sent.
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
		if f.hold != nil {
			f.hold.bytes += entryBytes(entries)
			n.checkHold(f)
		}
	}
}

// suspendHolds releases every held append and holds no more, or ends that.
func (n *commitNotifier) suspendHolds(suspend bool) {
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
