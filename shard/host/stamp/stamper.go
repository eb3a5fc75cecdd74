package stamp

import (
	"sync"
	"time"

	"github.com/sealane/sealane/policy"
)

// Stamper gives the time that this node stamps into the log entries of its Raft groups. The stamp starts at the later
// of wall time and shard clock, advances with the monotonic clock, and is slewed towards wall time: never below half
// speed, never above double, never backwards. So a wall clock that is wrong by an hour neither expires everything at
// once nor freezes retries.
//
// When the wall clock moves against the monotonic clock by more than MaxClockSkew, the clock gate closes, and the node
// admits and expires nothing. The gate opens again when the node's peers agree with its wall clock, or when the wall
// clock has been stable for WallStable and the peers do not agree on another time. Meanwhile the stamp advances with
// the monotonic clock alone.
//
// A node has one Stamper, and each group has its own, so that a group whose clock is ahead moves no other group. A
// Stamper from ForGroup follows the clocks of the group's voters; see Support.
//
// A Stamper is safe for concurrent use.
type Stamper struct {
	clock Clock
	node  *Stamper    // the node's Stamper, whose clock gate this one shares; nil in the node's own
	group *groupClock // what the voters' clocks say about the time; nil unless made by ForGroup

	mu       sync.Mutex
	mono     time.Duration // the monotonic clock at the last reading
	wall     policy.Time   // the wall clock at the last reading
	stamp    policy.Time
	offset   policy.Time   // the expected difference between wall and mono
	closed   bool          // the wall clock is not trusted (the clock gate is closed)
	stable   time.Duration // mono time since which the wall clock has been stable
	steps    uint64        // how many steps of the wall clock have been seen
	outvoted bool          // most of the cluster agrees on another time

	suspendedUntil time.Duration // mono time until which groups with this node as sole voter remove and expire nothing
}

// driftShare bounds the drift of a healthy wall clock against the monotonic clock, to 1/1000 of the elapsed time. That
// is twice the highest rate at which the kernel corrects the wall clock.
const driftShare = 1000

// New returns a node's Stamper, which starts at the later of wall time and shardClock.
func New(c Clock, shardClock policy.Time) *Stamper {
	mono, wall := c.Read()
	return &Stamper{
		clock: c, mono: mono, wall: wall, stamp: max(wall, shardClock), offset: wall.Add(-mono),
	}
}

// Stamp returns the time for a log entry that is proposed now.
func (s *Stamper) Stamp() policy.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	return s.stamp
}

// Clock returns the clocks that the Stamper reads.
func (s *Stamper) Clock() Clock { return s.clock }

// Anchor makes sure that later stamps are not behind the shard clock, which another leader may have moved.
func (s *Stamper) Anchor(shardClock policy.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	s.stamp = max(s.stamp, shardClock)
}

// OthersDisagree records whether most of the cluster agrees on a wall time other than this node's. While it does, a
// stable wall clock does not open the clock gate, because the clock is consistently wrong.
func (s *Stamper) OthersDisagree(do bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	if s.outvoted && !do {
		// The other nodes may only have become unreachable, so the clock must be stable for WallStable again.
		s.stable = s.mono
	}
	s.outvoted = do
}

// PeersAgree opens the clock gate at once, after most of the cluster was found to have this node's wall time within
// MaxClockSkew. steps is ClockState.Steps from before that comparison. If the wall clock has stepped since, the call
// has no effect.
func (s *Stamper) PeersAgree(steps uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	if s.steps == steps {
		s.closed = false
	}
}

// ClockState is the state of a Stamper, for metrics and readiness.
type ClockState struct {
	GateClosed bool
	Steps      uint64        // steps of the wall clock since the process started
	Ahead      time.Duration // how far the stamp is ahead of wall time; negative when behind
	OpensIn    time.Duration // how much longer the clock must be stable to open a closed gate; else 0
}

// State reads the clocks and returns the Stamper's current state.
func (s *Stamper) State() ClockState {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	if s.node != nil {
		st := s.node.State()
		st.Ahead = s.stamp.Sub(s.wall)
		return st
	}
	st := ClockState{GateClosed: s.closed, Steps: s.steps, Ahead: s.stamp.Sub(s.wall)}
	if s.closed {
		st.OpensIn = max(WallStable-(s.mono-s.stable), 0)
	}
	return st
}

// Wait returns how long, in monotonic time, a caller may sleep who waits for the stamp to reach t. The stamp may start
// to run at double speed at any time, after a step of the wall clock or a suspend. So Wait returns half of the distance
// if that is long or the stamp already runs fast, and the caller asks again. No caller is then late by more than a
// fraction of SampleEvery. A jump of the stamp is noticed at the next reading.
func (s *Stamper) Wait(t policy.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := t.Sub(s.stamp)
	if d > SampleEvery || d > 0 && s.behind() {
		return d / 2
	}
	return d
}

// behind reports whether the stamp is behind the clock that it follows, and so runs fast. The caller holds s.mu.
func (s *Stamper) behind() bool {
	if s.group != nil {
		return s.group.known && s.group.earliest.Sub(s.stamp) > time.Millisecond
	}
	return !s.closed && s.wall.Sub(s.stamp) > time.Millisecond
}

// advance reads the clocks and moves the stamp up to the present. The caller holds s.mu.
func (s *Stamper) advance() {
	if s.group != nil {
		s.advanceGroup()
		return
	}
	mono, wall := s.clock.Read()
	d := max(mono-s.mono, 0)
	trusted := !s.closed
	s.watchWall(mono, wall, d)
	s.mono = mono
	s.wall = wall
	if trusted && !s.closed {
		s.follow(wall, d)
		return
	}
	s.stamp = s.stamp.Add(d)
}

// follow advances the stamp by the elapsed time d, and slews it towards another clock, at between half and double
// speed.
func (s *Stamper) follow(other policy.Time, d time.Duration) {
	next := s.stamp.Add(d)
	s.stamp = max(s.stamp, next.Add(min(max(other.Sub(next), -d/2), d)))
}

// watchWall closes the clock gate if the wall clock has stepped against the monotonic clock, and opens the gate once
// the wall clock has been stable for WallStable. d is the time since the last reading.
func (s *Stamper) watchWall(mono time.Duration, wall policy.Time, d time.Duration) {
	moved := wall.Sub(s.offset.Add(mono))
	if moved > MaxClockSkew || moved < -MaxClockSkew {
		s.steps++
		s.closed = true
		s.stable = mono
		s.offset = wall.Add(-mono)
		return
	}
	// The expected offset follows slow drift, so that ordinary corrections of the clock never add up to a step.
	drift := d / driftShare
	s.offset = s.offset.Add(min(max(moved, -drift), drift))
	if s.closed && !s.outvoted && mono-s.stable >= WallStable {
		s.closed = false
	}
}
