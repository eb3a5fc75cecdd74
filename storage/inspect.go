package storage

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// inspectReportEvery is the interval at which a long check at the start logs its progress.
	inspectReportEvery = 10 * time.Second
	// inspectStall is how long that check may go without progress. The whole check has no deadline, because after
	// damage it reads all data.
	inspectStall = 10 * time.Minute
)

// inspect checks both instances read-only, before either is opened for writing: Pebble deletes the files that a damaged
// MANIFEST no longer names. Damaged instances are set aside if the options allow it.
func (s *Store) inspect() error {
	if !s.identity.ready {
		return s.moveAside()
	}
	v := verifier{fs: s.opts.fs(), dir: s.opts.Dir}
	v.report.Node = s.identity.node
	v.depth = depthFiles
	if s.opts.Refillable != nil {
		v.depth = depthStart
	}
	if err := checkWhileProgressing(s, &v); err != nil {
		return err
	}
	if err := v.machineFailure(); err != nil {
		return err
	}
	for _, p := range v.report.Problems {
		if errors.Is(p.Err, ErrIdentity) {
			return fmt.Errorf("%s in %s: %w", p.Where, s.opts.Dir, p.Err)
		}
	}
	if !v.report.OK() {
		return s.setAside(&DamageError{Dir: s.opts.Dir, Problems: v.report.Problems})
	}
	for _, p := range v.report.Dropped {
		s.opts.Logger.Warn("a file ends in a write that was not completed, as after a loss of power",
			"file", p.Where, "detail", p.Err)
	}
	return nil
}

// checkWhileProgressing checks both instances, and gives up after inspectStall without progress. A read from a hanging
// disk cannot be interrupted, so the stalled goroutine is left running. That is safe because it writes nothing.
func checkWhileProgressing(s *Store, v *verifier) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	v.ctx = ctx
	var newest atomic.Pointer[Progress]
	v.progress = func(p Progress) { newest.Store(&p) }
	ended := make(chan error, 1)
	id := s.identity.StoreID
	go func() { ended <- v.checkInstances(&id) }()

	// Ticks are counted instead of time, so that a suspended process does not take its pause for a stall.
	ticks := time.Tick(inspectReportEvery)
	for stalled := time.Duration(0); stalled < inspectStall; {
		select {
		case err := <-ended:
			return err
		case <-ticks:
			stalled += inspectReportEvery
		}
		if p := newest.Swap(nil); p != nil {
			stalled = 0
			s.opts.Logger.Info("checking the data directory", "stage", p.Stage, "done", p.Done, "total", p.Total)
		}
	}
	return fmt.Errorf("the check of %s has made no progress for %s; check the disk", s.opts.Dir, inspectStall)
}
