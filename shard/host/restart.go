package host

import (
	"errors"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/bug"
)

const (
	// minRestartPause and maxRestartPause bound the time for which the Host sends nothing after its loop has failed.
	minRestartPause = 250 * time.Millisecond
	maxRestartPause = 30 * time.Second
	// restartMemory is how long the loop must run without a failure before the pause returns to minRestartPause.
	restartMemory = 5 * time.Minute
)

// errInterrupted is the answer to a caller whose work was on the loop when the loop failed.
var errInterrupted = errors.New("host: the loop has failed")

// restart is the state of a Host whose loop has met a bug: a panic, or a record that makes no sense.
//
// The loop's memory may then be inconsistent, so the Host halts: it closes the send gate, drops that memory, and acts
// as a follower does. Requests that have begun run to their end, and their outcomes are recorded. The Host leads again
// only after a pause, and after the last request has returned. The bug may have removed a running request from
// Host.flight. SenderStopped would report that request as ended, and a probe could then wrongly prove that its message
// never arrived.
type restart struct {
	pause    time.Duration
	resumeAt time.Duration // mono time at which the pause ends
	sendsBy  time.Duration // mono time by which all requests must have returned
}

// halt handles a failure of the loop: the panic p, or else h.failed. It reports whether the loop can go on.
func (h *Host) halt(p *bug.Panic) bool {
	h.halted.Store(true)
	if h.mustHalt() {
		h.bugs(bug.Host, h.failed)
		h.failed = nil
	}
	if p != nil {
		h.bugs.Report(bug.Host, p, h.takeSuspect()...)
		if !bug.Confinable(p) {
			h.stopForGood(p)
			return false
		}
	}
	if again := h.bugs.Run(bug.Host, h.dropMemory); again != nil {
		h.stopForGood(again)
		return false
	}
	r := &h.restart
	if h.mono > r.resumeAt+restartMemory {
		r.pause = 0
	}
	r.pause = backoff.Next(r.pause, minRestartPause, maxRestartPause)
	r.resumeAt = h.mono + r.pause
	r.sendsBy = h.mono + closeWait
	for _, c := range h.flight {
		r.sendsBy = max(r.sendsBy, c.expires+closeWait)
	}
	return true
}

// takeSuspect returns log attributes for the message whose request the loop was making, if any. That message may fail
// the loop at every start, until an operator cancels it or pauses its lane.
func (h *Host) takeSuspect() []any {
	c := h.rendering
	h.rendering = nil
	if c == nil {
		return nil
	}
	d := &c.opened.dest
	return []any{"namespace", d.Namespace, "destination", d.Name, "message", c.item.ref.ID.String()}
}

// dropMemory releases the node's resources that the loop holds, and replaces the loop's state without relying on any of
// its counters. Only the dialer keeps its count, because running dials still report back, as they do after any term.
func (h *Host) dropMemory() {
	h.inbox.restarts++
	if answer := h.proposing; answer != nil {
		h.proposing = nil
		answer(nil, errInterrupted)
	}
	h.releaseConns()
	h.closeTimeLimit()
	h.countPayload(-h.payloadBytes)
	h.leading = 0
	h.sending = 0
	h.endRecalls()
	flight := h.flight
	h.initState()
	for key, c := range flight {
		switch {
		case c.state == claimSending:
			c.inherited = true
			h.flight[key] = c
			h.sending++
		case c.state == claimProposed:
			c.outcome = h.gateOutcome(NotSentNoClaim, errInterrupted)
			h.settleInherited(c)
		case !c.inherited:
			h.settleInherited(c)
		default:
			// The claim was pending during two failures, and may be their cause. Drop it; recovery records UNKNOWN.
		}
	}
}

// releaseConns releases every connection that no sender goroutine holds, and closes the adapters' targets.
func (h *Host) releaseConns() {
	h.dialer.releaseInHand()
	for _, it := range h.windows.items {
		if it.claim != nil {
			it.claim.releaseConn()
		}
	}
	for _, c := range h.flight {
		if c.state != claimSending {
			c.releaseConn()
		}
	}
	for _, t := range h.fairIDs {
		t.releaseReady()
	}
	for name, opened := range h.opened {
		delete(h.opened, name)
		opened.adapter.Close()
	}
}

// settleInherited queues the outcome of a claim from before a failure, through a copy that refers to none of the
// dropped state. The outcome may be in the log already, and applying it twice changes nothing.
func (h *Host) settleInherited(old *claim) {
	c := &claim{host: h, state: claimReturned, inherited: true, export: old.export, admit: old.admit}
	h.flight[c.key()] = c
	h.settler.add(c, old.outcome)
}

// resumeTime returns the mono time at which resume has work to do.
func (h *Host) resumeTime() time.Duration {
	switch {
	case !h.halted.Load() || h.failed != nil:
		return never
	case h.requests.Load() > 0:
		return h.restart.sendsBy
	}
	return h.restart.resumeAt
}

// resume ends a halt when its time has come, or stops the Host for good if a request has not returned.
func (h *Host) resume() {
	if h.mono < h.resumeTime() {
		return
	}
	if h.requests.Load() > 0 {
		h.stopForGood(fmt.Errorf("%w, and cannot start again: %w", errInterrupted, ErrStillSending))
		return
	}
	h.halted.Store(false)
	if term := h.term.Load(); term != 0 {
		h.beginTerm(term)
	}
}

// stopForGood makes sure that the Host never sends again, and tells its owner.
func (h *Host) stopForGood(err error) {
	if h.stopped {
		return
	}
	h.stopped = true
	h.failed = err
	h.halted.Store(true)
	h.opt.Failed(err)
}
