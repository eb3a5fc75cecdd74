package replication

import (
	"errors"
	"math"
	"sort"
	"sync"
	"sync/atomic"
)

// A member that has missed more than the trailing entries would need the whole state, however short its absence was. So
// before a replica truncates its log, it asks the other members what they have stored. It keeps the entries that they
// lack, if those are smaller than the state and fit into Options.PinnedBytes. Followers do so too, since any of them
// may lead when the member returns. Nothing is recorded on disk: a member that does not answer (a silent member) is
// assumed to lack any entry that is still in the log, so a restarted replica keeps the same entries again.
//
// ShrinkLog keeps nothing for these members, because its callers erase data or free a full disk.
//
// Both truncateLog and ShrinkLog keep the entries that an archive lacks, however small the state is, as long as those
// entries fit into Options.PinnedBytes.

// leastEntryCost is the least that an entry counts for, in bytes. Even a tiny entry takes time to apply, and the
// store's estimate leaves out the entries that are not flushed yet.
const leastEntryCost = 256

// keptLog describes the part of the log that is there only because another member or an archive needs it.
type keptLog struct {
	bytes atomic.Uint64
	// unsettled says that truncateLog must run again soon, because entries are kept or a member is silent.
	unsettled atomic.Bool
	changed   chan struct{} // tells runSnapshots that unsettled was set; capacity 1

	mu sync.Mutex
	// silentAt has the log's last index at the time when each silent member was first missed. The member has no later
	// entry, so a log that begins after that index is of no use to it.
	silentAt map[string]uint64
}

// KeptLogBytes estimates the disk space of the entries that are kept only for an archive, or for members that are
// absent, behind or being filled. It is a few seconds old.
func (g *Group) KeptLogBytes() uint64 { return g.kept.bytes.Load() }

// removable returns the entries that no member needs if all are up to date: those after gone, up to and including
// through. The two are equal if there are none.
func (g *Group) removable() (gone, through uint64) {
	first, _ := g.log.FirstIndex() // never fails
	last, _ := g.log.LastIndex()
	gone = max(first, 1) - 1
	through = min(g.log.SnapshotIndex(), last-min(last, g.opts.TrailingEntries))
	if through <= 1 {
		return gone, gone // the store never removes entry 1 alone
	}
	return gone, max(gone, through)
}

// logCost estimates the bytes of the entries after one index, up to and including another.
func (g *Group) logCost(after, through uint64) uint64 {
	if through <= after {
		return 0
	}
	bytes := g.log.Bytes(through)
	bytes -= min(bytes, g.log.Bytes(after))
	return max(bytes, (through-after)*leastEntryCost)
}

// cutToFit returns the lowest index, not below gone, such that the later entries up to through cost at most limit.
func (g *Group) cutToFit(gone, through, limit uint64) uint64 {
	fits := func(skipped int) bool { return g.logCost(gone+uint64(skipped), through) <= limit }
	if fits(0) {
		return gone
	}
	return gone + uint64(sort.Search(int(through-gone), fits))
}

// truncateLog removes the entries that a snapshot covers, except for the trailing entries and those that are worth
// keeping for another member.
func (g *Group) truncateLog() error {
	// Choose the entries before asking the members, so that their answers are newer than the chosen entries.
	gone, through := g.removable()
	if gone == through && !g.kept.unsettled.Load() {
		return nil
	}
	defer g.measureKept(through)
	members := g.memberPositions()
	if gone == through {
		return nil
	}
	affordable := g.cutToFit(gone, through, g.opts.PinnedBytes())
	if affordable > gone {
		g.log.DropPins(affordable) // a fill's pin may have been granted when more disk space was free
	}
	worthwhile := sync.OnceValue(func() uint64 {
		last, _ := g.log.LastIndex() // never fails
		return max(affordable, g.cutToFit(gone, last, g.state.DiskBytes()))
	})
	cut := min(through, max(g.archived(), affordable))
	for _, m := range members {
		if m.atLeast < cut && m.atMost >= worthwhile() {
			cut = min(cut, max(m.atLeast, worthwhile()))
		}
	}
	return g.removeThrough(cut)
}

// archived returns the index up to which no archive needs the log.
func (g *Group) archived() uint64 {
	if g.opts.Archived == nil {
		return math.MaxUint64
	}
	return g.opts.Archived()
}

// position bounds the last entry that another member has in common with this replica.
type position struct{ atLeast, atMost uint64 }

// memberPositions asks the other members what they have stored.
func (g *Group) memberPositions() (positions []position) {
	if g.opts.LastIndexes == nil {
		return nil
	}
	members := g.Configured()
	var answers map[string]uint64
	if len(members) > 1 {
		answers = g.opts.LastIndexes(g.snaps.ctx)
	}
	last, _ := g.log.LastIndex() // never fails
	g.kept.mu.Lock()
	defer g.kept.mu.Unlock()
	silentAt := map[string]uint64{}
	for _, id := range members {
		if id == g.opts.ReplicaID {
			continue
		}
		if index, ok := answers[id]; ok {
			// The end of the member's log may be uncommitted, and a new leader then replaces it.
			positions = append(positions, position{atLeast: index - min(index, KeptTail), atMost: index})
			continue
		}
		silentAt[id] = last
		if earlier, ok := g.kept.silentAt[id]; ok {
			silentAt[id] = earlier
		}
		positions = append(positions, position{atMost: silentAt[id]})
	}
	g.kept.silentAt = silentAt
	return positions
}

// measureKept records how much of the log up to an index is still there, and schedules another truncation if needed.
func (g *Group) measureKept(through uint64) {
	g.kept.mu.Lock()
	defer g.kept.mu.Unlock()
	gone, removable := g.removable()
	bytes := g.logCost(gone, min(through, removable))
	g.kept.bytes.Store(bytes)
	// Keep reviewing while a member is silent, even if nothing is kept, so that silentAt is cleared when it returns.
	unsettled := bytes > 0 || len(g.kept.silentAt) > 0
	g.kept.unsettled.Store(unsettled)
	if unsettled {
		signal(g.kept.changed)
	}
}

// reviewKept removes the kept entries that are no longer needed, or no longer fit.
func (g *Group) reviewKept() {
	if g.Failure() != nil {
		return // the other replicas may need this log when the group runs again
	}
	if err := g.truncateLog(); err != nil && !errors.Is(err, ErrStopped) {
		g.logger.Warn("the log could not be truncated, and keeps its space for now", "error", err)
	}
}
