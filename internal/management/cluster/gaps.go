package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/policy"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// A node that is a group's only voter cannot tell a clock that has jumped forward from a long downtime. So it stores
// the last time that it trusted in its data directory. If the clock is more than longGap past that time, the node
// suspends removal and expiry for suspendFor, which gives NTP or an operator the chance to correct the clock. The
// stored time advances only after that suspension, so a restart does not end it early.
const (
	longGap    = 24 * time.Hour
	suspendFor = 15 * time.Minute
	timeNote   = "trusted-time"
	// storeTimeEvery is how often the trusted time is written to the data directory.
	storeTimeEvery = time.Hour
	// gapCheckEvery is how often the clock is checked for a large forward jump. A clock that has jumped is trusted
	// again after stamp.WallStable, so the check must come well before that to suspend removal in time.
	gapCheckEvery = 10 * time.Second
)

// gaps holds the state for detecting large forward jumps of this node's wall clock.
type gaps struct {
	suspended atomic.Pointer[suspension] // set while removal and expiry are suspended after a jump of the clock
	// trusted is the last wall-clock time that this node accepted as correct, from which a jump is measured. It is
	// persisted in the data directory, and is 0 if no time is known.
	trusted policy.Time
}

// suspension is a suspension of removal and expiry, caused by a forward jump of the clock by gap.
type suspension struct {
	gap   time.Duration
	until time.Time
}

func (g *gaps) fault(node string, votesAlone func() bool) *peerv1.Fault {
	h := g.suspended.Load()
	if h == nil || !votesAlone() {
		return nil
	}
	return finding.Fault(finding.RemovalHeld,
		"the time of node %s has moved on by %s at once, so nothing expires or is removed for another %s",
		node, h.gap.Round(time.Minute), max(time.Until(h.until), 0).Round(time.Minute))
}

// loadTrustedTime reads the stored trusted time, and suspends removal if the clock is far past it. It must run before
// any group is opened.
func (mb *Member) loadTrustedTime() error {
	kept, _, err := mb.store.Note(timeNote)
	if err != nil {
		return err
	}
	mb.gaps.trusted = policy.Time(kept)
	if kept == 0 { // the directory is new, restored, or from a release that kept none
		if mb.gaps.trusted, err = mb.groups.NewestStoredTime(); err != nil {
			return err
		}
	}
	return mb.checkForGap(kept == 0)
}

// WatchForGaps notices a clock that steps far forward, until ctx ends.
func (mb *Member) WatchForGaps(ctx context.Context) {
	for wait.Idle(ctx, nil, gapCheckEvery) {
		if err := mb.checkForGap(false); err != nil {
			return // the store has failed, and reports that itself
		}
	}
}

// checkForGap begins, continues or ends a suspension of removal and expiry. Outside a suspension it stores the current
// time as trusted, every storeTimeEvery or if mustStore is set.
func (mb *Member) checkForGap(mustStore bool) error {
	g, now := &mb.gaps, mb.proc.Wall()
	gap, h := now.Sub(g.trusted), g.suspended.Load()
	switch {
	case h != nil && time.Now().Before(h.until) && gap <= h.gap+longGap:
		// Removal is already suspended, and the clock has not jumped again.
		return nil
	case g.trusted != 0 && gap > longGap && (h == nil || gap > h.gap+longGap):
		// The clock has jumped for the first time, or again since the last suspension began.
		mb.proc.Stamper.SuspendRemoval(suspendFor)
		g.suspended.Store(&suspension{gap: gap, until: time.Now().Add(suspendFor)})
		return mb.store.SetNote(timeNote, uint64(g.trusted))
	}
	g.suspended.Store(nil)
	if gap.Abs() < storeTimeEvery && !mustStore {
		return nil
	}
	g.trusted = now
	return mb.store.SetNote(timeNote, uint64(now))
}
