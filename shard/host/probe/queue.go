package probe

import (
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/algorithm/minheap"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host/pace"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/record"
)

// probeQueue decides which generation is probed next. It is a heap of lanes, each with a heap of its generations, so
// that a lane that is paced or backed off does not delay the probes of other lanes. The queue normally holds at most
// maxProbeStates generations; the others wait in the state's index of uncertain attempts.
type probeQueue struct {
	states map[record.Ref]*probeState
	lanes  map[record.LaneID]*probeLane
	order  minheap.Heap[*probeLane]
}

// probeState is what the leader remembers of one generation whose UNKNOWN attempts it probes for.
type probeState struct {
	ref    record.Ref
	lane   *probeLane
	target record.TargetID
	at     time.Duration // mono time of the next probe
	pos    int           // index in the lane's heap; -1 while a probe or its evidence is under way
	last   Report

	// attemptsProbed is the generation's number of attempts when the last probe was sent.
	attemptsProbed uint32
	// senderStoppedAt maps the number of an attempt to the mono time at which its sender was first known to have
	// stopped.
	senderStoppedAt map[uint32]time.Duration

	// attemptsCleared is the generation's number of attempts when a probe last left a retry nothing to wait for. Until
	// the generation has another attempt, its retry is not held back.
	attemptsCleared uint32
	defersRetry     bool        // an uncertain retry is waiting for a probe
	retryDue        policy.Time // the due time of the held retry
}

func (s *probeState) Before(other *probeState) bool { return s.at < other.at }
func (s *probeState) SetPosition(i int)             { s.pos = i }

// queued reports whether the generation waits for its next probe, which means that no probe or evidence is under way.
func (s *probeState) queued() bool { return s.pos >= 0 }

func (s *probeState) retry(due policy.Time) Retry {
	return Retry{Lane: s.lane.id, Target: s.target, Ref: s.ref, Due: due}
}

// probeLane paces the probes of one lane: evenly spaced, a few at a time, and with a backoff while they get no answer.
// The lane's gate and circuit do not affect its probes.
type probeLane struct {
	id       record.LaneID
	states   int                       // generations of the lane that are queued or being probed
	due      minheap.Heap[*probeState] // the generations that are queued
	at       time.Duration             // mono time at which the lane's next probe may be sent
	pos      int                       // index in probeQueue.order; -1 once the lane has been removed
	inFlight int                       // probes that have been sent and have not returned

	pace      pace.Limit
	pause     time.Duration // the current backoff; 0 while probes are answered
	notBefore time.Duration // mono time at which the backoff ends
}

func (l *probeLane) Before(other *probeLane) bool { return l.at < other.at }
func (l *probeLane) SetPosition(i int)            { l.pos = i }

// backOff doubles the pause before the lane's next probe, after a probe got no answer.
func (l *probeLane) backOff(now time.Duration) {
	if l.notBefore > now {
		return // probes that were in flight together and fail together count as one failure
	}
	l.pause = backoff.Next(l.pause, minProbePause, maxProbePause)
	l.notBefore = now + l.pause
}

func (l *probeLane) endBackoff() {
	l.pause = 0
	l.notBefore = 0
}

func newProbeQueue() probeQueue {
	return probeQueue{states: map[record.Ref]*probeState{}, lanes: map[record.LaneID]*probeLane{}}
}

// get returns the state of a generation, or nil if the generation is not being probed.
func (q *probeQueue) get(ref record.Ref) *probeState { return q.states[ref] }

func (q *probeQueue) full() bool { return len(q.states) >= maxProbeStates }

// next returns the earliest mono time at which any lane may send a probe.
func (q *probeQueue) next() time.Duration {
	if len(q.order) == 0 {
		return stamp.Never
	}
	return q.order[0].at
}

// pop takes the generation whose probe is due first. The caller must call reorder for the generation's lane, after it
// has charged the probe to that lane.
func (q *probeQueue) pop() *probeState { return q.order[0].due.Remove(0) }

// add queues a new generation for a probe at the given mono time.
func (q *probeQueue) add(ref record.Ref, g *record.Generation, at time.Duration) *probeState {
	l := q.lanes[g.Lane]
	if l == nil {
		l = &probeLane{id: g.Lane, at: stamp.Never}
		q.lanes[g.Lane] = l
		q.order.Push(l)
	}
	l.states++
	s := &probeState{ref: ref, lane: l, target: g.Target, pos: -1}
	q.states[ref] = s
	q.schedule(s, at)
	return s
}

// schedule sets the mono time of a generation's next probe, and queues the generation if it had been popped.
func (q *probeQueue) schedule(s *probeState, at time.Duration) {
	s.at = at
	if s.queued() {
		s.lane.due.Fix(s.pos)
	} else {
		s.lane.due.Push(s)
	}
	q.reorder(s.lane)
}

// reorder computes when a lane's next probe may be sent, and moves the lane to its place among the others.
func (q *probeQueue) reorder(l *probeLane) {
	l.at = stamp.Never
	if len(l.due) > 0 && l.inFlight < MaxPerLane {
		l.at = max(l.due[0].at, l.pace.Ready(), l.notBefore)
	}
	if l.pos >= 0 {
		q.order.Fix(l.pos)
	}
}

// remove forgets a generation, and its lane too if the lane has no other generation.
func (q *probeQueue) remove(s *probeState) {
	if q.states[s.ref] != s {
		return
	}
	delete(q.states, s.ref)
	l := s.lane
	if s.queued() {
		l.due.Remove(s.pos)
	}
	l.states--
	if l.states == 0 {
		delete(q.lanes, l.id)
		q.order.Remove(l.pos)
		return
	}
	q.reorder(l)
}
