package host

import (
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host/probe"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/host/trim"
	"github.com/sealane/sealane/shard/record"
)

// never is the mono time of something that is not scheduled.
const never = stamp.Never

// loopState is the time and the term as the loop sees them. The Host's components share it by pointer, so that a whole
// turn works with one reading of the clocks, and a component notices at once when a failed read ends the term. Only the
// loop goroutine uses it.
type loopState struct {
	stamper    *stamp.Stamper
	mono       time.Duration // the monotonic clock at the start of this turn
	stamp      policy.Time   // the time that the Stamper gave at the same moment
	clockOpen  bool          // this node's wall clock is trusted; see Stamper
	mayRemove  bool          // the time is trusted enough to expire and remove messages
	leading    uint64        // the term that this process leads; 0 when not leading
	shardClock policy.Time   // the latest time of the shard clock seen in a result
}

// monoTimeOf returns the earliest mono time at which the stamp can have reached t, but at least a millisecond from now.
func (s *loopState) monoTimeOf(t policy.Time) time.Duration {
	wait := s.stamper.Wait(t)
	if wait > time.Duration(1)<<60 {
		return never
	}
	return s.mono + max(wait, time.Millisecond)
}

// observeClock records the shard clock that the result of a command has reported.
func (s *loopState) observeClock(at policy.Time) { s.shardClock = max(s.shardClock, at) }

// componentLoop implements trim.Loop, and the same methods of probe.Loop.
type componentLoop struct{ h *Host }

func (c componentLoop) Mono() time.Duration   { return c.h.mono }
func (c componentLoop) Stamp() policy.Time    { return c.h.stamp }
func (c componentLoop) Reader() record.Reader { return c.h.opt.Store.Reader() }
func (c componentLoop) Fail(err error)        { c.h.fail(err) }

func (c componentLoop) Propose(cmds []command.Command, done func([]command.Result, error)) {
	c.h.log.proposeInTerm(cmds, done)
}

// run is the loop goroutine.
func (h *Host) run() {
	defer close(h.done)
	defer close(h.senders)
	defer h.inbox.close()
	for {
		closing := h.base.Err() != nil
		p := h.bugs.Catch(h.takeTurns)
		if p == nil && !h.mustHalt() {
			return
		}
		if !h.halt(p) || closing {
			return
		}
		// Pause before the next turn. A bug may recur even in a halted Host, and the loop would then spin.
		select {
		case <-time.After(minProposePause):
		case <-h.base.Done():
		}
	}
}

// mustHalt reports whether fail has recorded an error after which the Host starts again.
func (h *Host) mustHalt() bool { return h.failed != nil && !h.stopped }

// takeTurns takes a turn whenever the inbox has a message or a timer is due, until Close or until the Host must halt.
func (h *Host) takeTurns() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var spare []message
	for !h.mustHalt() {
		select {
		case <-h.base.Done():
			h.shutDown()
			return
		case <-h.inbox.wake:
		case <-timer.C:
		}
		spare = h.turn(spare)
		for h.turnAgain {
			select {
			case <-h.base.Done():
				h.turnAgain = false
				h.inbox.signal()
			default:
				spare = h.turn(spare)
			}
		}
		if d := h.sleepTime(); d < never {
			timer.Reset(d)
		}
	}
}

// shutDown ends the loop after the inbox has been closed. It releases every connection that no sender goroutine holds,
// and proposes the remaining new messages so that their callers get an answer.
func (h *Host) shutDown() {
	h.endTerm()
	h.handlePending()
	messages, _, _ := h.inbox.take(nil)
	for i := range messages {
		if m := &messages[i]; m.call != nil || m.returned != nil || m.submit != nil || m.publish != nil {
			h.handle(m)
		}
	}
	h.proposeArrivals()
	h.endRecalls()
	h.countPayload(-h.payloadBytes) // the loop will not see the remaining requests return
}

// turn is one iteration of the loop. It gives every class of work a bounded share, the most urgent first: the inbox,
// outcomes, expiry, claims, probes and retention. spare is an empty buffer for the inbox, and turn returns the next
// one.
func (h *Host) turn(spare []message) []message {
	h.turnAgain = false
	h.readClock()
	h.handlePending() // left by a panic
	messages, missed, deadline := h.inbox.take(spare)
	h.pending = messages
	h.handlePending()
	h.inbox.handled()
	h.noteDroppedEffects(missed, deadline)
	h.proposeArrivals()
	h.proposeSuccessors()
	h.settler.flush()
	h.resume()
	h.reloadLanes()
	h.sendEarly()
	if h.leading != 0 {
		h.recover()
		h.timers.expire()
		h.wakeTargets()
		h.shares.renew(h.mono)
		h.claimPass()
		if h.mayProbe() {
			h.probes.Step()
		}
		h.proposeEvents()
		if h.leading != 0 && h.mayRemove { // a failed read may have ended the term
			h.trimmer.Step()
		}
		h.timers.tick()
	}
	h.settleOverdue()
	h.evictIdle()
	h.checkDrains()
	return messages
}

// readClock takes the reading of the clocks that the whole turn uses.
func (h *Host) readClock() {
	mono, before, wasOpen, mightRemove := h.mono, h.stamp, h.clockOpen, h.mayRemove
	h.mono, h.stamp, h.clockOpen, h.mayRemove = h.opt.Stamper.Sample()
	if h.clockOpen != wasOpen || h.mayRemove != mightRemove {
		h.turnAgain = true // work may have been waiting for a trusted clock
	}
	// Wake-up times on the monotonic clock assume that the stamp, the shard's current time, runs at no more than double
	// speed. After a larger jump of the stamp they are too late, so every lane is examined again.
	jumped := h.stamp.Sub(before) > 2*(h.mono-mono)+time.Second
	if jumped && h.leading != 0 {
		for _, l := range h.lanes {
			h.pokeLane(l)
		}
		h.trimmer.PassSoon()
	}
}

// handlePending handles the messages that were taken from the inbox. It removes each message and effect before it acts
// on it, so that none is handled twice after a panic.
func (h *Host) handlePending() {
	for len(h.pending) > 0 {
		m := &h.pending[0]
		for len(m.effects) > 0 {
			e := &m.effects[0]
			m.effects = m.effects[1:]
			h.handleEffect(e, m.at)
		}
		h.closeTimeLimit()
		h.pending = h.pending[1:]
		h.handle(m)
		*m = message{}
	}
}

// handle dispatches one message from the inbox, other than effects.
func (h *Host) handle(m *message) {
	switch {
	case m.submit != nil:
		h.arrivals = append(h.arrivals, m.submit.arrival())
	case m.publish != nil:
		h.arrivals = append(h.arrivals, m.publish.arrival())
	case m.returned != nil:
		h.requestReturned(m.returned)
	case m.verdict != nil && m.verdict.restarts == h.inbox.restarts:
		m.verdict.done(m.results, m.err)
	case m.call != nil:
		m.call()
	}
}

// handleEffect acts on one effect of an applied log entry. at is the mono time at which the entry was applied.
func (h *Host) handleEffect(e *command.Effect, at time.Duration) {
	if e.Kind == command.EffectTerminal && !e.Export && h.leading != 0 {
		h.trimmer.GenerationEnded(e.Lane)
	}
	if e.Leased && e.Kind != command.EffectDeadline {
		return // consumers fetch these messages themselves
	}
	// Admissions and outcomes concern this process's attempts even after its term has ended.
	switch e.Kind {
	case command.EffectAdmitted:
		if h.proposedHere(e.Owner) {
			h.handleAdmission(e, at)
		}
		return
	case command.EffectSettled:
		h.settledInState(e)
		return
	}
	if h.leading == 0 {
		return
	}
	switch e.Kind {
	case command.EffectWork:
		h.workArrived(e)
	case command.EffectWorkGone:
		h.workGone(job{ref: e.Ref, export: e.Export})
	case command.EffectTerminal:
		if !e.Export {
			h.probes.GenerationEnded(e.Ref)
		}
	case command.EffectDeadline:
		h.timers.noteDeadline(e.Due)
	case command.EffectStream:
		h.streamChanged(e)
	case command.EffectRaised:
		// A higher apply version can give the trimmer new work, such as counting the stored messages of older lanes.
		h.trimmer.PassSoon()
	case command.EffectLane:
		h.reloadLane(e.Lane)
	case command.EffectPause:
		h.pauseChanged(e.Namespace)
	case command.EffectInstalled:
		name := destinationName{namespace: e.Namespace, name: e.Destination}
		if e.Redefined {
			h.destinationReencrypted(name)
		} else {
			h.destinationInstalled(name)
		}
	}
}

// workArrived handles an EffectWork, which says that a job has entered the due index or has a new due time.
func (h *Host) workArrived(e *command.Effect) {
	t := h.target(e.Lane, e.Target)
	if t == nil {
		return
	}
	if e.Submit != nil && e.Submit.DeliverAt == 0 {
		// The message is due from its acceptance, so the shard clock needs no Tick while it waits for a connection.
		h.observeClock(e.Due)
	}
	t.noteArrival(e, h.stamp)
	recorded := h.windows.arrive(t, e)
	if recorded {
		h.poke(t)
	}
}

// workGone handles an EffectWorkGone, which says that a job has left the due index. A claimed item stays in memory
// until the log refuses its admission.
func (h *Host) workGone(j job) {
	if it := h.windows.get(j); it != nil && it.claim == nil {
		h.windows.forget(it)
	}
	if !j.export {
		h.probes.RetryGone(j.ref)
	}
}

// noteDroppedEffects makes up for the effects that a full inbox has dropped: the affected targets read their work from
// the due index, and the timers learn the earliest deadline.
func (h *Host) noteDroppedEffects(work droppedWork, deadline policy.Time) {
	if h.leading == 0 {
		return
	}
	if deadline != 0 {
		h.timers.noteDeadline(deadline)
	}
	for k, due := range work {
		if t := h.target(k.lane, k.target); t != nil {
			t.win.miss(due)
			h.poke(t)
		}
	}
}

// beginTerm starts to lead in a term. All of the leader's memory is rebuilt from the replicated state.
func (h *Host) beginTerm(term uint64) {
	if h.halted.Load() || h.term.Load() != term {
		return
	}
	h.endTerm() // in case Lead was called again without a Depose
	meta, err := h.anchor()
	if h.fails(err) {
		return
	}
	h.readClock()
	h.leading = term
	h.shardClock = meta.Clock
	h.recovery.start()
	h.timers.start()
	h.trimmer.PassSoon()
	h.evictAt = h.mono + evictEvery
	if meta.Holds.Restored { // a Host leads only after the resume, of which the state does not know yet
		h.timers.log.proposeInTerm([]command.Command{&command.Tick{}}, func([]command.Result, error) {})
	}
}

// endTerm stops leading. It releases the claims that are not yet admitted and the unused connections. Requests in
// flight continue.
func (h *Host) endTerm() {
	for _, it := range h.windows.items {
		if it.claim != nil {
			h.releaseClaim(it.claim)
		}
	}
	for _, l := range h.lanes {
		for _, t := range l.targets {
			t.releaseReady()
		}
	}
	h.leading = 0
	h.openings++ // a follower is not told when secrets are re-encrypted, so targets are opened anew
	h.resetTermState()
	h.settler.endTerm()
}

// resetTermState drops everything that the next term rebuilds from the replicated state. Requests in flight keep
// pointing to the old lanes and targets, whose counters no longer matter.
func (h *Host) resetTermState() {
	h.lanes = map[record.LaneID]*laneState{}
	h.byName = map[destinationName][]*laneState{}
	h.fair = lane.NewFair(fairQuantum)
	h.shares = newShares(h.fair)
	h.fairIDs = map[lane.ID]*target{}
	h.windows.reset()
	h.feeds.forgetUnused(never)
	h.wakes = wakeHeap{}
	h.poked = nil
	h.reload = nil
	h.events = nil
	h.dialer.reset()
	if h.probes != nil {
		h.probes.Stop() // probes that are still running report to the old scheduler
	}
	h.probes = probe.New(probeLoop{componentLoop{h}}, h.opt.Probed)
	h.recovery = recovery{}
	h.timers.reset()
	h.trimmer = trim.New(componentLoop{h}, h.opt.TrimScale)
	h.watchAt = 0
	h.evictAt = 0
}

// sleepTime returns how long the loop may sleep if no message arrives, or never.
func (h *Host) sleepTime() time.Duration {
	at := min(h.settler.next(), h.resumeTime(), h.earlyAt)
	if h.leading != 0 {
		at = min(at, h.wakes.next(), h.shares.next(), h.recovery.next(h), h.timers.next())
		at = min(at, h.mono+stamp.SampleEvery)
		if h.mayRemove {
			at = min(at, h.trimmer.Next())
		}
		if h.mayProbe() {
			at = min(at, h.probes.Next())
		}
		if h.admitAfter > h.mono {
			at = min(at, h.admitAfter)
		}
		if h.draining() {
			at = min(at, h.stoppedUntil)
		}
	}
	if len(h.flight) > 0 {
		at = min(at, h.watchAt)
	}
	if len(h.lanes) > 0 || len(h.opened) > 0 || len(h.feeds.byPart) > 0 {
		at = min(at, h.evictAt)
	}
	if at == never {
		return never
	}
	return max(at-h.mono, 0)
}
