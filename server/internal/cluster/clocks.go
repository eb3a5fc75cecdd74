package cluster

import (
	"fmt"
	"time"

	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/shard/host"
)

const (
	// farClock is how far from most others' a node's wall clock may be when it meets them. Afterwards a step closes the clock gate, but what is wrong from the
	// beginning was never seen to move.
	farClock = time.Minute
	// farClockWithin is for how long after that it is looked for.
	farClockWithin = 10 * time.Second
)

// CompareClocks opens this node's clock gate when a majority of the cluster, itself included, has the same wall time, and keeps it closed
// while a majority agrees on another one. A node that meets such a majority for the first time ends: it would stamp its time into every shard that it leads.
func (mb *Member) CompareClocks(others []string) {
	clock := mb.proc.Stamper.State()
	mb.tellOfGate(clock)
	var skews []time.Duration
	agree, reached, all := 1, 1, len(others)+1
	greetings := mb.peers.Greetings()
	for _, node := range others {
		g := greetings[node]
		if !g.Reachable() {
			continue
		}
		reached++
		if g.Steps != clock.Steps {
			continue // it was compared with the time before the step
		}
		skews = append(skews, g.Skew)
		if g.Skew.Abs() < host.MaxClockSkew && (!g.Answer.GetClockGateClosed() || clock.OpensIn == 0) { // all may have been suspended together
			agree++
		}
	}
	if mb.met.IsZero() && all > 1 && reached > all/2 {
		mb.met = time.Now()
	}
	away := majorityAt(skews, all)
	mb.proc.Stamper.OthersDisagree(away != 0)
	mb.proc.ClockDisputed.Store(away != 0 && clock.GateClosed)
	switch {
	case away.Abs() > farClock && clock.Steps == 0 && time.Since(mb.met) < farClockWithin:
		mb.proc.Fail(fmt.Errorf("%w: it is %s away from that of most nodes", apierr.ErrWallClock, away.Abs().Round(time.Second)))
	case clock.GateClosed && all > 1 && agree > all/2:
		mb.proc.Stamper.PeersAgree(clock.Steps)
	}
}

// majorityAt is how far away the time is that most of a cluster agrees on, without this node; 0 where there is none.
func majorityAt(skews []time.Duration, all int) time.Duration {
	for _, at := range skews {
		same := 0
		for _, other := range skews {
			if (other - at).Abs() < host.MaxClockSkew {
				same++
			}
		}
		if at.Abs() >= host.MaxClockSkew && same > all/2 {
			return at
		}
	}
	return 0
}

// tellOfGate logs when the clock gate closes and opens.
func (mb *Member) tellOfGate(clock host.ClockState) {
	if clock.GateClosed == mb.gateTold {
		return
	}
	mb.gateTold = clock.GateClosed
	if clock.GateClosed {
		mb.log.Warn("the wall clock made a step: nothing is sent or expired until it agrees with most of the cluster, or has been stable for a while",
			"opens_in", clock.OpensIn, "steps", clock.Steps)
		return
	}
	mb.log.Info("the wall clock is trusted again")
}
