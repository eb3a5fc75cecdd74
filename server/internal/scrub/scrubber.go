// Package scrub removes erased entries from a node's files by their deadline.
//
// An erasure only deletes keys. The bytes stay in each shard's Raft log, and in files that Pebble has not rewritten.
// The control group records the index at which the last erasure ended (catalog.Erased), and each node notes the index
// through which it has scrubbed. While the first is ahead, the node cuts its logs (logs.go) and has its store rewrite
// the files. No node tells another what to do, so one that was away catches up by itself.
package scrub

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/server/internal/finding"
	"github.com/sealane/sealane/server/internal/group"
	"github.com/sealane/sealane/server/internal/process"
	"github.com/sealane/sealane/server/internal/wait"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

const (
	// lookEvery also lets a relay that was under way at an erasure reach its log before that is cut.
	lookEvery = 10 * time.Second
	// scrubEvery is the least time between two scrubs that are not urgent. Each rewrites much of the node's data.
	scrubEvery = catalog.EraseFilesWithin / 2
	// patience is how long an erasure that is not urgent gives way to transfers, to replicas that are behind, and to
	// other work on the disk.
	patience = catalog.EraseFilesWithin * 3 / 4
	// suspectFor is how long after an erasure a replica that arrives may bring the bytes from a node that is not done.
	suspectFor = 2 * catalog.EraseFilesWithin
)

// The store's notes: the index through which the files are scrubbed, and Store.Arrivals when that scrub began.
const (
	noteIndex    = "scrubbed"
	noteArrivals = "scrubbed-arrivals"
)

// Scrubber is one node's part in erasures.
type Scrubber struct {
	proc   *process.Process
	store  *storage.Store
	groups *group.Set

	owed, urgent atomic.Pointer[time.Time] // since when an erasure, or an urgent one, waits here; nil if none does
	doing        atomic.Pointer[string]    // what the scrub waits for, or why it has failed

	// These belong to the goroutine of Run.
	arrivals uint64
	next     time.Time // of a scrub that is not urgent
}

// New returns a scrubber. It does nothing until Run.
func New(proc *process.Process, store *storage.Store, groups *group.Set) *Scrubber {
	s := &Scrubber{proc: proc, store: store, groups: groups}
	s.report("it has not begun")
	return s
}

func (s *Scrubber) report(format string, args ...any) {
	s.doing.Store(new(fmt.Sprintf(format, args...)))
}

// Run scrubs whenever that is due, until ctx ends.
func (s *Scrubber) Run(ctx context.Context) {
	// A note that cannot be read counts as 0, which only causes a scrub.
	index, _, _ := s.store.Note(noteIndex)
	s.arrivals, _, _ = s.store.Note(noteArrivals)
	s.proc.Scrubbed.Store(index)
	for logged := ""; wait.Idle(ctx, nil, lookEvery); {
		err := s.look(ctx)
		if err == nil || ctx.Err() != nil {
			continue
		}
		s.report("%.300v", err)
		if err.Error() != logged {
			logged = err.Error()
			s.proc.Log.Warn("erased data could not be removed from the files; trying again", "error", err)
		}
	}
}

// look scrubs if that is due.
func (s *Scrubber) look(ctx context.Context) error {
	erased, err := s.follow()
	if err != nil || s.owed.Load() == nil || s.urgent.Load() == nil && time.Now().Before(s.next) {
		return err
	}
	began := time.Now()
	arrivals, err := s.store.Arrivals()
	if err != nil {
		return err
	}
	if err := s.cutLogs(ctx); err != nil {
		return err
	}
	s.proc.Log.Info("removing erased data from the files", "urgent", s.urgent.Load() != nil)
	s.report("it is rewriting its files")
	if err := s.store.Scrub(ctx, s.hurry); err != nil {
		return err
	}
	if err := errors.Join(s.store.SetNote(noteIndex, erased.Index), s.store.SetNote(noteArrivals, arrivals)); err != nil {
		return err
	}
	s.arrivals, s.next = arrivals, began.Add(scrubEvery)
	s.proc.Scrubbed.Store(erased.Index)
	s.proc.Log.Info("erased data has left the files", "took", time.Since(began))
	s.owed.Store(nil)
	s.urgent.Store(nil)
	if _, err = s.follow(); s.owed.Load() != nil {
		s.owed.Store(&began) // an erasure came during the scrub, at the earliest then
	}
	return err
}

// follow compares the control group's record with what this node has done.
func (s *Scrubber) follow() (catalog.Erased, error) {
	erased, err := catalog.GetErased(s.groups.ControlState())
	if err != nil || erased.Index == 0 {
		return erased, err
	}
	arrivals, err := s.store.Arrivals()
	if err != nil {
		return erased, err
	}
	recent := s.groups.Control.Stamper.Stamp().Sub(erased.At) < suspectFor
	if !recent {
		s.arrivals = arrivals
	}
	if arrivals != s.arrivals && s.proc.Scrubbed.Swap(0) != 0 {
		s.next = time.Time{}
		err = s.store.SetNote(noteIndex, 0)
	}
	if s.proc.Scrubbed.Load() < erased.Index {
		s.owed.CompareAndSwap(nil, new(time.Now()))
	}
	if s.proc.Scrubbed.Load() < erased.UrgentIndex && recent {
		s.urgent.CompareAndSwap(nil, new(time.Now()))
	}
	return erased, err
}

// hurry reports whether the scrub must no longer give way to anything.
func (s *Scrubber) hurry() bool {
	_, _ = s.follow() // an urgent erasure may have come meanwhile; the next look reports an error
	return s.urgent.Load() != nil || waited(s.owed.Load(), patience)
}

func waited(since *time.Time, longerThan time.Duration) bool {
	return since != nil && time.Since(*since) > longerThan
}

// Fault returns the warning about an erasure that is past its deadline here, or nil.
func (s *Scrubber) Fault() *peerv1.Fault {
	if !waited(s.owed.Load(), catalog.EraseFilesWithin) && !waited(s.urgent.Load(), catalog.EraseFilesUrgentlyWithin) {
		return nil
	}
	return finding.Fault(finding.ErasureOverdue, "the files of node %s still hold erased data: %s",
		s.proc.Config.NodeID, *s.doing.Load())
}
