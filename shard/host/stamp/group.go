package stamp

import (
	"time"

	"github.com/sealane/sealane/policy"
)

// Support is the range of times that the wall clocks of a Raft group's voters agree on. A log's time never goes back by
// itself, so one wrong stamp would last. A group's Stamper is therefore slewed only towards times that a majority of
// these clocks supports.
//
// The bounds are offsets from this node's wall clock. If the clocks agree, both are 0. If only two of three voters
// answer and their clocks differ, the bounds are those two clocks. Between the bounds the true time is unknown, and the
// stamp advances with the monotonic clock alone. It always does so under the zero Support, which is not Known.
type Support struct {
	Known    bool          // a majority of the voters has reported its clocks
	Earliest time.Duration // a majority's clocks are at this time or later
	Latest   time.Duration // a majority's clocks are at this time or earlier
	Alone    bool          // this node is the only voter
	Steps    uint64        // ClockState.Steps before the comparison; a later step voids the Support
}

// FarAhead is the largest distance between a group's stamp and the supported time that is closed by slewing alone. A
// stamp that is further behind jumps forward. While a stamp is further ahead, the group removes and expires nothing.
const FarAhead = policy.ResetAbove

// groupClock is the part of a Stamper that ForGroup adds.
type groupClock struct {
	support   Support
	known     bool        // at the last reading, a majority's clocks were known, so earliest and latest are valid
	earliest  policy.Time // at the last reading, a majority's clocks were at this time or later
	latest    policy.Time
	caughtUp  bool // the stamp has been aligned with the voters' clocks, so small gaps are now slewed
	suspended bool // removal and expiry are suspended by SuspendRemoval, as no other voter can confirm the time
}

// ForGroup returns a Stamper for a Raft group whose voters confirm the time. The stamp starts at the group's clock, and
// advances with the monotonic clock alone until SetSupport is called.
func (s *Stamper) ForGroup(groupTime policy.Time) *Stamper {
	n := s.read()
	return &Stamper{
		clock:  s.clock,
		node:   s,
		group:  &groupClock{},
		mono:   n.mono,
		wall:   n.wall,
		stamp:  groupTime,
		closed: n.closed,
	}
}

// SetSupport tells the Stamper of a Raft group which range of times the wall clocks of the group's voters now agree on.
func (s *Stamper) SetSupport(support Support) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	s.group.support = support
	s.advance()
}

// Supported returns the time on which a majority of a group's voters agrees. ok is false while there is none, or the
// clock gate is closed.
func (s *Stamper) Supported() (now policy.Time, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	g := s.group
	if g == nil || !g.known || g.latest.Sub(g.earliest) > 2*MaxClockSkew {
		return 0, false
	}
	return g.earliest, true
}

// SetBack lowers the stamp, for a group whose log has been set back to an earlier time.
func (s *Stamper) SetBack(to policy.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	s.stamp = min(s.stamp, to)
	if s.group != nil {
		s.group.caughtUp = false
	}
}

// SuspendRemoval keeps the Raft groups whose only voter is this node from removing or expiring anything for the
// duration d. Call it on the node's Stamper.
func (s *Stamper) SuspendRemoval(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	s.suspendedUntil = s.mono + d
}

// MayRemove reports whether the stamp is trusted enough to expire messages and to remove what retention allows.
func (s *Stamper) MayRemove() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	return s.mayRemove()
}

func (s *Stamper) mayRemove() bool {
	held := s.group != nil && s.group.suspended
	return !s.closed && !held && s.aheadOfVoters() <= FarAhead
}

// Sample returns mono time, the stamp, whether the clock gate is open, and MayRemove, from one reading of the clocks.
func (s *Stamper) Sample() (mono time.Duration, stamp policy.Time, open, mayRemove bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	return s.mono, s.stamp, !s.closed, s.mayRemove()
}

// AheadOfVoters returns how far a group's stamp is past the latest time that its voters support, or 0.
func (s *Stamper) AheadOfVoters() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	return s.aheadOfVoters()
}

func (s *Stamper) aheadOfVoters() time.Duration {
	if s.group == nil || !s.group.known {
		return 0
	}
	return max(s.stamp.Sub(s.group.latest), 0)
}

// nodeReading is one reading of a node's Stamper.
type nodeReading struct {
	mono              time.Duration
	wall              policy.Time
	steps             uint64
	closed, suspended bool
}

func (s *Stamper) read() nodeReading {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	suspended := s.mono < s.suspendedUntil
	return nodeReading{mono: s.mono, wall: s.wall, steps: s.steps, closed: s.closed, suspended: suspended}
}

// advanceGroup advances a group's stamp by the elapsed time, and moves it towards the supported range if it is outside.
func (s *Stamper) advanceGroup() {
	g, n := s.group, s.node.read()
	elapsed := max(n.mono-s.mono, 0)
	s.mono = n.mono
	s.wall = n.wall
	s.closed = n.closed
	// A sole voter can lead before the first SetSupport, with a log whose time has already jumped.
	g.suspended = n.suspended && (g.support.Alone || !g.support.Known)
	g.known = g.support.Known && g.support.Steps == n.steps && !n.closed
	next := s.stamp.Add(elapsed)
	if !g.known {
		s.stamp = next
		return
	}
	g.earliest = n.wall.Add(g.support.Earliest)
	g.latest = n.wall.Add(g.support.Latest)
	// Slewing would take too long to close a large gap. The first gap after a start is not slewed either, because the
	// stamp began at the group's stored clock, which is as old as the group's last entry.
	behind := g.earliest.Sub(next)
	if behind > FarAhead || behind > 0 && !g.caughtUp {
		s.stamp = g.earliest
	} else {
		s.follow(min(max(next, g.earliest), g.latest), elapsed)
	}
	g.caughtUp = true
}
