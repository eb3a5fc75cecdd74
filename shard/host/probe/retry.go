package probe

import "github.com/sealane/sealane/shard/record"

// A destination's uncertainty policy may permit a retry while an attempt is still UNKNOWN. Such an uncertain retry can
// deliver a duplicate, so if the receiver can be probed, the Scheduler holds the retry back until a probe has
// returned. A held retry is in the due index, but not in its target's window. It is released when:
//
//   - an answer leaves nothing to wait for (evaluateProbe);
//   - a probe for any message of the lane gets no answer (releaseUnanswered); or
//   - probing for its generation stops (stopProbing).

// DeferRetry is called before an uncertain retry is claimed. It reports whether the retry must wait for a probe, and if
// so, records that the retry is held back.
func (p *Scheduler) DeferRetry(ref record.Ref, g *record.Generation) bool {
	s := p.queue.get(ref)
	if s == nil {
		// The generation is queued even if the queue is full, because otherwise nothing would release its retry.
		s = p.startProbing(ref)
	}
	switch {
	case s == nil:
		return false // the receiver cannot be probed
	case s.attemptsCleared == g.Attempts:
		return false // a probe since the last attempt has left nothing to wait for
	case s.lane.pause > 0 && !p.awaitsProof(s):
		return false // the lane's probes get no answer; see releaseUnanswered
	}
	s.defersRetry = true
	s.retryDue = g.NextAt
	return true
}

// IsDeferred reports whether a generation's uncertain retry is waiting for a probe.
func (p *Scheduler) IsDeferred(ref record.Ref) bool {
	s := p.queue.get(ref)
	return s != nil && s.defersRetry
}

// releaseRetry lets a generation's retry be sent, if it is held back.
func (p *Scheduler) releaseRetry(s *probeState) {
	if !s.defersRetry {
		return
	}
	s.defersRetry = false
	p.loop.Requeue(s.retry(s.retryDue))
}

// releaseUnanswered releases a lane's held retries after one of its probes got no answer. Unanswered probes are backed
// off, so if each retry waited for its own probe, the lane would send only one retry per backoff. A retry that awaits
// proof stays held, because its own probe was answered.
func (p *Scheduler) releaseUnanswered(l *probeLane) {
	for _, s := range l.due {
		if !p.awaitsProof(s) {
			p.releaseRetry(s)
		}
	}
}

// awaitsProof reports whether a generation's last probe was answered ABSENT too early to be proof, and the in-flight
// bound has not yet passed.
func (p *Scheduler) awaitsProof(s *probeState) bool { return s.last.CountsFrom > p.loop.Stamp() }

// RetryGone records that a generation has left the due index, so that there is no retry to release.
func (p *Scheduler) RetryGone(ref record.Ref) {
	if s := p.queue.get(ref); s != nil {
		s.defersRetry = false
	}
}
