// Package scrub removes erased entries from a node's files by their deadline.
//
// An erasure only deletes keys from the state. The bytes stay in each shard's Raft log, and in files that Pebble has
// not rewritten. The control group records the index at which the last erasure ended (catalog.Erased), and each node
// notes the index through which it has scrubbed. While the control group's index is higher, the node has its store
// rewrite the files of the shards in which the erasures have worked, and truncates their logs (logs.go). No node tells
// another what to do, so one that was away catches up by itself.
package scrub

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	// checkEvery is how often the scrubber checks for new erasures. The delay also lets a relay command that was in
	// flight during an erasure reach its shard's log before that log is truncated.
	checkEvery = 10 * time.Second
	// scrubEvery is the least time between two scrubs that are not urgent. Each may rewrite many files.
	scrubEvery = catalog.EraseFilesWithin / 2
	// yieldFor is how long the scrub for a non-urgent erasure yields to snapshot transfers, lagging replicas and other
	// disk work.
	yieldFor = catalog.EraseFilesWithin * 3 / 4
	// patience is for how long even an urgent scrub spares the transfers of states, and the log that a member or the
	// archive lacks. Without it, a node that is only restarting would have to be sent the state of each shard. That
	// node would then scrub again, and cause the same transfer for the next node of a rolling restart.
	patience = catalog.EraseFilesUrgentlyWithin * 2 / 3
	// suspectFor is how long after an erasure a newly received replica causes another scrub. The replica may contain
	// the erased bytes, if its source node has not scrubbed yet.
	suspectFor = 2 * catalog.EraseFilesWithin
)

// Keys of the notes in which the scrubber persists its progress in the store.
const (
	noteIndex    = "scrubbed"          // the index through which the files are scrubbed
	noteArrivals = "scrubbed-arrivals" // the value of Store.Arrivals when the last finished scrub began
	noteOwed     = "scrub-waited"
	noteUrgent   = "scrub-waited-urgent"
)

// Scrubber removes erased data from this node's files.
type Scrubber struct {
	proc   *process.Process
	store  *storage.Store
	groups *group.Set

	// owed measures how long the oldest erasure that this node has not scrubbed has waited. urgent does the same for
	// the oldest urgent erasure.
	owed, urgent waitTimer
	doing        atomic.Pointer[string] // what the scrub waits for, or why it has failed

	// triedSince is when the first scrub since the last successful one began, or zero. Only the running scrub uses it.
	triedSince time.Time

	// These belong to the goroutine of Run.
	done      goal       // the erasures that this node reports as scrubbed
	last      goal       // what the running or last successful scrub covers; zero after a failure
	lastBegan time.Time  // when the running or last scrub began
	running   chan error // nil unless a scrub is under way
	next      time.Time  // earliest start of the next non-urgent scrub
	logged    string     // the last error
}

// goal describes what a scrub covers: all erasures up to an index of the control group's log, in the replicas that the
// store held when the scrub began. arrivals is Store.Arrivals at that time, which changes when a replica is received
// from another node.
type goal struct{ index, arrivals uint64 }

// New returns a scrubber. It does nothing until Run.
func New(proc *process.Process, store *storage.Store, groups *group.Set) *Scrubber {
	s := &Scrubber{
		proc: proc, store: store, groups: groups,
		owed: waitTimer{store: store, note: noteOwed}, urgent: waitTimer{store: store, note: noteUrgent},
	}
	s.report("it has not begun")
	return s
}

// Forget resets the record of scrubbed erasures, so that the node scrubs again for all of them. Call it before the
// control group discards its log, because the log that replaces it uses the same indexes for other entries.
func Forget(store *storage.Store) error { return store.SetNote(noteIndex, 0) }

// report records what the scrub is doing or waiting for. Fault quotes the text.
func (s *Scrubber) report(format string, args ...any) {
	s.doing.Store(new(fmt.Sprintf(format, args...)))
}

// Run scrubs whenever that is due, until ctx ends. A scrub has a goroutine of its own, so that an urgent erasure and a
// missed deadline are noticed whatever the scrub waits for.
func (s *Scrubber) Run(ctx context.Context) {
	// A note that cannot be read counts as 0, which only causes a scrub.
	s.done.index, _, _ = s.store.Note(noteIndex)
	s.done.arrivals, _, _ = s.store.Note(noteArrivals)
	s.owed.load()
	s.urgent.load()
	_, _ = s.follow() // publishes this node's progress; the first check reports any error
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for {
		var err error
		select {
		case <-tick.C:
			err = s.startIfDue(ctx)
		case err = <-s.running:
			err = s.scrubEnded(err)
		case <-ctx.Done():
			if s.running != nil {
				<-s.running
			}
			_ = s.saveWaits(0) // a store that has failed keeps the earlier figures
			return
		}
		if err = errors.Join(err, s.saveWaits(saveEvery)); err != nil && ctx.Err() == nil {
			s.failed(err)
		}
	}
}

func (s *Scrubber) saveWaits(slack time.Duration) error {
	return errors.Join(s.owed.save(slack), s.urgent.save(slack))
}

func (s *Scrubber) failed(err error) {
	s.report("%.300v", err)
	if err.Error() != s.logged {
		s.logged = err.Error()
		s.proc.Log.Warn("erased data could not be removed from the files; trying again", "error", err)
	}
}

// startIfDue begins a scrub if that is due.
func (s *Scrubber) startIfDue(ctx context.Context) error {
	wanted, err := s.follow()
	if err != nil || !s.owed.active() || s.running != nil {
		return err
	}
	if s.last.index > s.done.index && len(s.store.KeptCopies()) == 0 {
		return s.finish() // the scrub had only waited for a set-aside copy of a replica to be removed
	}
	if s.last == wanted || !s.urgent.active() && time.Now().Before(s.next) {
		return nil
	}
	running := make(chan error, 1)
	s.running = running
	s.last = wanted
	s.lastBegan = time.Now()
	scrubbed := s.done.index
	go func() { running <- s.scrub(ctx, scrubbed) }()
	return nil
}

// scrub removes the erasures after an index from the files. The logs come last, so that members and the archive have
// as much time as possible to get their entries.
func (s *Scrubber) scrub(ctx context.Context, scrubbed uint64) error {
	if _, refilling := s.store.Refill(); refilling {
		return errors.New("its damaged files are kept until it is refilled")
	}
	groups, err := s.groupsToScrub(scrubbed)
	if err != nil {
		return err
	}
	cuts, err := s.chooseCuts(ctx, groups)
	if err != nil {
		return err
	}
	if s.triedSince.IsZero() {
		s.triedSince = time.Now()
	}
	s.proc.Log.Info("removing erased data from the files", "urgent", s.urgent.active())
	s.report("it is rewriting its files")
	urgency := storage.Urgency{Hurry: s.mustHurry, OutOfTime: s.outOfTime}
	if err := s.store.ScrubState(ctx, groups, urgency); err != nil {
		return err
	}
	for _, c := range cuts {
		if err := s.cutLog(ctx, c.group, c.through); err != nil {
			return fmt.Errorf("%s: %w", catalog.GroupName(c.group), err)
		}
	}
	s.report("it is rewriting its log")
	if err := s.store.ScrubLog(ctx, urgency); err != nil {
		return err
	}
	s.triedSince = time.Time{}
	return nil
}

// groupsToScrub returns the shards in which an erasure has worked after an index. The files may also have the remains
// of a replica that has left this node, so it does not matter which of them are stored here.
func (s *Scrubber) groupsToScrub(scrubbed uint64) (groups []uint32, err error) {
	control := s.groups.ControlState()
	erased, err := catalog.GetErased(control)
	if err != nil {
		return nil, err
	}
	cluster, _, err := catalog.GetCluster(control)
	for shard := range uint16(cluster.Shards) {
		if erased.LastIn(shard) > scrubbed {
			groups = append(groups, group.Of(shard))
		}
	}
	return groups, err
}

func (s *Scrubber) scrubEnded(err error) error {
	s.running = nil
	if err != nil {
		s.last = goal{}
		return err
	}
	s.next = s.lastBegan.Add(scrubEvery)
	// A copy of a replica that the node has set aside may still contain the erased data. But it may also hold the only
	// record of acknowledged messages, so the scrubber never removes it. The scrub counts as unfinished until the copy
	// is gone.
	if copies := s.store.KeptCopies(); len(copies) > 0 {
		s.report("%s may have it; salvage what you need from that copy, and remove it", copies[0].Dir)
		return nil
	}
	return s.finish()
}

// finish stores durably that the erasures which the last scrub covered are gone from this node's files.
func (s *Scrubber) finish() error {
	reached := s.last
	s.last = goal{}
	if err := s.store.SetNote(noteIndex, reached.index); err != nil {
		return err
	}
	if err := s.store.SetNote(noteArrivals, reached.arrivals); err != nil {
		return err
	}
	s.done = reached
	s.proc.Log.Info("erased data has left the files", "took", time.Since(s.lastBegan))
	// Any erasure that is still unscrubbed came after this scrub began, so the timers that measure its wait must not
	// count from before then.
	s.owed.notBefore(s.lastBegan)
	s.urgent.notBefore(s.lastBegan)
	_, err := s.follow()
	return err
}

// follow compares the control group's record of erasures with this node's progress, and starts or stops the wait
// timers. It returns the goal that a scrub beginning now would have.
func (s *Scrubber) follow() (goal, error) {
	control := s.groups.ControlState()
	erased, err := catalog.GetErased(control)
	if err != nil || erased.Index == 0 {
		return goal{}, err
	}
	now, err := catalog.Clock(control) // this node's own clock may be days ahead
	if err != nil {
		return goal{}, err
	}
	arrivals, err := s.store.Arrivals()
	if err != nil {
		return goal{}, err
	}
	recent := now.Sub(erased.At) < suspectFor
	if !recent {
		s.done.arrivals = arrivals
	}
	// A replica has arrived from another node soon after an erasure, and may contain the erased bytes. Scrub again.
	if arrivals != s.done.arrivals && s.done.index != 0 {
		s.done.index = 0
		s.next = time.Time{}
		err = Forget(s.store)
	}
	s.proc.Scrubbed.Store(s.done.index)
	if s.done.index < erased.Index {
		s.owed.begin()
	} else {
		s.owed.end()
	}
	if s.done.index >= erased.UrgentIndex {
		s.urgent.end()
	} else if recent {
		s.urgent.begin()
	}
	return goal{index: erased.Index, arrivals: arrivals}, err
}

// mustHurry reports whether the scrub must stop yielding to other work, because an erasure is urgent or near its
// deadline.
func (s *Scrubber) mustHurry() bool { return s.urgent.active() || s.owed.longerThan(yieldFor) }

// outOfTime reports whether the running scrub may no longer wait for other nodes. An urgent erasure that has
// already waited behind another scrub leaves them only a minute.
func (s *Scrubber) outOfTime() bool {
	tried := time.Since(s.triedSince)
	return s.mustHurry() && tried >= patience || s.urgent.longerThan(patience) && tried >= time.Minute
}

// Fault returns a warning if this node's files still hold erased data after the erasure's deadline, and otherwise nil.
func (s *Scrubber) Fault() *peerv1.Fault {
	if !s.owed.longerThan(catalog.EraseFilesWithin) && !s.urgent.longerThan(catalog.EraseFilesUrgentlyWithin) {
		return nil
	}
	return finding.Fault(finding.ErasureOverdue, "the files of node %s still hold erased data: %s",
		s.proc.Config.NodeID, *s.doing.Load())
}
