package replication

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
)

// A replica that has installed the leader's state needs every entry that was written meanwhile, and those that are
// written while it catches up. If one is truncated first, the replica needs a whole state again, and a large, busy
// group could never fill a replica. So the leader keeps the log for as long as the replica makes progress, up to
// Options.PinnedBytes. A replica for which that is not enough has been outrun. truncate.go keeps the log for members
// that need no state, and applies the limit to both kinds.

const (
	// DefaultPinnedBytes is the default of Options.PinnedBytes. It is several times the log between two snapshots, and
	// several times the trailing entries.
	DefaultPinnedBytes = 1 << 30
	// catchUpPin is how long the log is kept for a replica that makes no progress.
	catchUpPin = time.Minute
	// catchUpCheck is how often the log is released up to the entry that the replica has reached.
	catchUpCheck = 2 * time.Second
)

// fills is what the fills of one group share.
type fills struct {
	log    *storage.RaftLog
	limit  func() uint64
	stored func(raft.ServerID) uint64 // the last entry that a follower has confirmed
	near   uint64                     // a replica this close to the log's end is served by the trailing entries

	pins atomic.Int32

	mu     sync.Mutex
	outrun []raft.ServerID
}

// pin keeps the log after index for a replica, until release is called. kept is the size of the entries already there,
// which counts towards the limit. ok is false, and nothing is pinned, if the log does not reach back to index.
func (all *fills) pin(index, kept uint64) (release func(), ok bool) {
	all.pins.Add(1) // before the limit is read, which may depend on Group.Filling
	limit := all.limit()
	end, ok := all.log.Pin(index, limit-min(limit, kept))
	release = sync.OnceFunc(func() {
		end()
		all.pins.Add(-1)
	})
	if !ok {
		release()
	}
	return release, ok
}

// Filling reports whether this replica keeps its log for a member that is receiving the state, or catching up after it.
// Options.PinnedBytes can use it to prefer such a group.
func (g *Group) Filling() bool { return g.snaps.fills.pins.Load() > 0 }

// fill keeps the log for one replica.
type fill struct {
	all     *fills
	replica raft.ServerID
	at      uint64 // the replica has the entries up to this index
	movedAt time.Time
	release func()
}

// errOutrun ends the transfer of a state from which the replica could not catch up.
var errOutrun = errors.New("replication: the log that follows this state was given up")

// checkReach fails if the log no longer has the entries after an index. The rest of a transfer would then be wasted,
// and would pin old files on a disk that is short of space.
func (f *fill) checkReach(index uint64) error {
	if first, _ := f.all.log.FirstIndex(); first <= index+1 {
		return nil
	}
	f.all.setOutrun(f.replica, true)
	return errOutrun
}

// catchUp begins to follow the progress of a replica that has just installed the state.
func (f *fill) catchUp(ctx context.Context) {
	f.movedAt = time.Now()
	f.check(ctx)
}

// check moves the pin on the log to the entry that the replica has reached, and calls itself again later while the
// replica needs the pin.
func (f *fill) check(ctx context.Context) {
	defer f.release() // the new pin is taken first, so that no truncation comes between
	if ctx.Err() != nil {
		return
	}
	if at := f.all.stored(f.replica); at > f.at {
		f.at = at
		f.movedAt = time.Now()
	}
	log := f.all.log
	last, _ := log.LastIndex() // never fails
	whole := log.Bytes(last)
	kept := whole - min(whole, log.Bytes(f.at))
	release, ok := f.all.pin(f.at, kept)
	caughtUp := ok && f.at+f.all.near >= last
	if caughtUp || !ok {
		f.all.setOutrun(f.replica, !ok)
	}
	if caughtUp || !ok || time.Since(f.movedAt) >= catchUpPin {
		release()
		return
	}
	f.release = release
	time.AfterFunc(catchUpCheck, func() { f.check(ctx) })
}

func (all *fills) setOutrun(replica raft.ServerID, outrun bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.outrun = slices.DeleteFunc(all.outrun, func(id raft.ServerID) bool { return id == replica })
	if outrun {
		all.outrun = append(all.outrun, replica)
	}
}

// Outrun returns the members whose last state from this leader was of no use, because the log grew by more than
// Options.PinnedBytes before they had caught up. The leader goes on sending them states.
func (g *Group) Outrun() (replicas []string) {
	all := g.snaps.fills
	members := g.Configured()
	last, _ := g.log.LastIndex() // never fails
	all.mu.Lock()
	defer all.mu.Unlock()
	all.outrun = slices.DeleteFunc(all.outrun, func(id raft.ServerID) bool {
		caughtUp := all.stored(id)+all.near >= last
		return caughtUp || g.current().State() != raft.Leader || !slices.Contains(members, string(id))
	})
	for _, id := range all.outrun {
		replicas = append(replicas, string(id))
	}
	return replicas
}

// storedBy returns the last entry that a follower has confirmed to this replica, or 0.
func (g *Group) storedBy(follower raft.ServerID) uint64 {
	n := g.current().notifier
	n.mu.Lock()
	defer n.mu.Unlock()
	if f := n.followers[follower]; f != nil {
		return f.known.PrevLogEntry
	}
	return 0
}
