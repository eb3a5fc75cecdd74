package host

import (
	"errors"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// ErrSendWindow is what the send gate returns when the admission was applied too long ago. Nothing is sent.
var ErrSendWindow = errors.New("host: the send window has passed")

// ErrDeposed is what the send gate returns when the term that admitted the attempt is over. Nothing is sent.
var ErrDeposed = errors.New("host: the term that admitted this attempt is over")

// errWithdrawn is the evidence of an attempt that was committed early, and then was not sent.
var errWithdrawn = errors.New("the attempt was prepared in advance, and withdrawn before its turn")

// The rules in the evidence of outcomes that the Host decides itself, without an adapter's result.
const (
	// RuleSendGate marks an admitted attempt that was not sent.
	RuleSendGate = "SEND_GATE"
	// RuleRecovery marks an attempt whose process is gone or did not report an outcome in time.
	RuleRecovery = "RECOVERY"
	// RuleSendOverdue marks a request that did not return in time. Its adapter may still report an outcome.
	RuleSendOverdue = "SEND_OVERDUE"
	// ruleSendPanic marks a request whose adapter has panicked. The adapter has closed the connection by then.
	ruleSendPanic = "SEND_PANIC"
)

// handleAdmission acts on an applied admission of this process: it sends the request through the claim's connection,
// leaves that to sendEarly, or settles the attempt as not sent. Each admission is handled once, so its request is sent
// at most once. at is the mono time at which the admission was applied.
func (h *Host) handleAdmission(e *command.Effect, at time.Duration) {
	key := attemptKey{ref: e.Ref, export: e.Export, attempt: e.Attempt}
	if h.flight[key] != nil {
		return
	}
	it := h.windows.get(key.job)
	if it == nil || it.claim == nil || it.claim.admit.Attempt != e.Attempt || it.claim.term != e.Owner.Term {
		h.settleUnclaimed(key, e)
		return
	}
	c := it.claim
	c.item = nil
	it.claim = nil
	h.flight[key] = c
	h.windows.forget(it)
	c.target.claimed--
	c.applied = at
	c.delivery.StableID = e.StableID && c.opened.stableIDs
	c.deadline = e.Deadline
	h.dialer.busy.note(h.mono-c.claimedAt, h.mono)
	if !c.early {
		h.beginRequest(c)
	}
}

// beginRequest hands an admitted attempt that has its connection to a sender goroutine, unless the send gate stops it.
func (h *Host) beginRequest(c *claim) {
	c.target.sentAt = h.mono
	c.began = c.target.concurrency.answerMark
	timeout := c.timeout()
	err := c.gate()
	if err == nil && c.admit.PublishedTo != 0 {
		err = h.readEventID(c)
	}
	if err != nil {
		h.notSent(c, err)
		return
	}
	c.expires = h.mono + timeout + sendGrace
	h.opt.Observer.Sent(c.target.lane.name, h.stamp.Sub(c.due))
	h.dispatch(sendJob{claim: c, limit: h.timeLimit(timeout)})
}

func (c *claim) timeout() time.Duration {
	if timeout := c.opened.dest.Timeout; timeout > 0 {
		return timeout
	}
	return DefaultTimeout
}

// sendJob is one request for a sender goroutine, with the request's time limit.
type sendJob struct {
	claim *claim
	limit *timeLimit
}

// dispatch gives a request to an idle sender goroutine, or starts a new one.
func (h *Host) dispatch(j sendJob) {
	j.claim.state = claimSending
	h.requests.Add(1)
	select {
	case h.senders <- j:
	default:
		h.sends.Go(func() { h.sender(j) })
	}
}

// sender is a goroutine that makes one request after another. It is reused because a new goroutine would have to grow
// its stack again. It ends when maxIdleSenders others are already idle, or when the loop ends.
func (h *Host) sender(j sendJob) {
	for more := true; more; h.idleSenders.Add(-1) {
		j.claim.send(j.limit)
		j = sendJob{} // an idle goroutine must not keep the claim in memory
		if h.idleSenders.Add(1) <= maxIdleSenders {
			j, more = <-h.senders
		} else {
			more = false
		}
	}
}

// settleUnclaimed records NOT_PUBLISHED for an admission of this process that has no claim and so will never be sent.
// Either the claim was released or the term is over.
func (h *Host) settleUnclaimed(key attemptKey, e *command.Effect) {
	cause := NotSentNoClaim
	var err error
	if e.Owner.Term != h.term.Load() {
		cause = NotSentDeposed
		err = ErrDeposed
	}
	if it := h.windows.get(key.job); it != nil && it.claim == nil {
		h.windows.forget(it)
	}
	c := &claim{host: h, state: claimReturned, export: e.Export, term: e.Owner.Term}
	c.admit = command.Admit{ID: e.Ref.ID, Generation: e.Ref.Generation, Attempt: e.Attempt}
	c.outcome = h.gateOutcome(cause, err)
	h.flight[key] = c
	var name LaneName
	if l := h.lanes[e.Lane]; l != nil {
		name = l.name
	}
	h.opt.Observer.NotSent(name, cause)
	h.settler.add(c, c.outcome)
}

// gate is the send gate. It refuses a request if the admitting term is over or SendWindow has passed, because another
// leader may then have settled the attempt already. The adapter calls it right before the first byte, on the goroutine
// that would write that byte.
func (c *claim) gate() error {
	h := c.host
	if h.halted.Load() || h.term.Load() != c.term || !h.opt.StillLeads(c.term) {
		return ErrDeposed
	}
	if mono, _ := h.opt.Stamper.Clock().Read(); mono-c.applied > SendWindow {
		return ErrSendWindow
	}
	return nil
}

// send makes the request on a sender goroutine, and returns the claim with its outcome to the loop.
func (c *claim) send(limit *timeLimit) {
	h := c.host
	began, _ := h.opt.Stamper.Clock().Read()
	if p := h.bugs.Catch(func() { c.outcome = outcomeOf(c.conn.Send(limit.ctx, &c.delivery, c.gate)) }); p != nil {
		c.panicked(p)
	}
	limit.release()
	ended, _ := h.opt.Stamper.Clock().Read()
	c.took = ended - began
	h.bugs.Run(bug.Send, c.releaseConn)
	h.requests.Add(-1)
	h.inbox.put(message{returned: c})
}

// outcomeOf returns an adapter's outcome in the form that the log stores.
func outcomeOf(o delivery.Outcome) record.Outcome {
	e := &o.Evidence
	var micros uint64 // 0 means that nothing was sent
	if !e.FirstByteAt.IsZero() {
		micros = uint64(max(e.At.Sub(e.FirstByteAt).Microseconds(), 1))
	}
	return record.Outcome{
		SideEffect:    o.SideEffect,
		Disposition:   o.Disposition,
		RetryAfter:    o.RetryAfter,
		HasRetryAfter: o.HasRetryAfter,
		Evidence: record.Evidence{
			Rule:           e.Rule,
			Statement:      e.Statement,
			ErrorClass:     e.ErrorClass,
			Detail:         delivery.Clean(e.Detail),
			Status:         uint32(e.Status),
			RemoteAddr:     e.RemoteAddr,
			BytesWritten:   uint64(e.BytesWritten),
			At:             policy.Time(e.At.UnixNano()),
			Details:        record.NewDetails(e.Headers...),
			Body:           strings.ToValidUTF8(e.Body, "?"),
			DurationMicros: micros,
		},
	}
}

// panicked gives the claim the outcome of a request whose adapter has panicked. Like any UNKNOWN, it is retried only as
// the destination's policy permits, after a backoff, and it counts against the circuit.
func (c *claim) panicked(p *bug.Panic) {
	h, d := c.host, &c.opened.dest
	h.bugs.Report(bug.Send, p, "namespace", d.Namespace, "destination", d.Name, "message", c.delivery.MessageID)
	_, now := h.opt.Stamper.Clock().Read()
	evidence := record.Evidence{
		Rule: ruleSendPanic, Statement: delivery.StatementNone, ErrorClass: ruleSendPanic, At: now,
		Detail: bug.ErrConfined.Error(),
	}
	c.outcome = record.Outcome{SideEffect: policy.Unknown, Disposition: policy.AdapterBug, Evidence: evidence}
}

// requestReturned handles a request that has ended: it frees the claim's permits and queues the outcome for the log.
func (h *Host) requestReturned(c *claim) {
	c.state = claimReturned
	if c.inherited {
		h.sending--
		h.settleInherited(c)
		return
	}
	c.delivery = delivery.Request{}
	c.target.took = c.took
	c.target.adjustConcurrency(c)
	c.target.measureNeed(c, h.mono)
	h.releaseResources(c)
	side, disposition := c.outcome.SideEffect, c.outcome.Disposition
	if !policy.LegalOutcome(side, disposition) {
		// The adapter's side effect and disposition contradict each other. The state machine records that as UNKNOWN
		// and ADAPTER_BUG, so the Host treats it the same way.
		side = policy.Unknown
		disposition = policy.AdapterBug
	}
	h.opt.Observer.Returned(c.target.lane.name, c.took)
	if c.overdue && side == policy.Unknown {
		h.retire(c) // settleOverdue has already reported UNKNOWN, so the outcome adds nothing
		return
	}
	h.charge(c, side, disposition)
	h.adjustPace(c)
	h.settler.add(c, c.outcome)
}

// adjustPace speeds a lane up after a delivery, and slows it down after a throttle that named no time.
func (h *Host) adjustPace(c *claim) {
	switch l := c.target.lane; {
	case c.effect == policy.CircuitSuccess:
		l.pace.Delivered()
	case c.effect == policy.CircuitThrottle && !c.outcome.HasRetryAfter && l.circuit.Adaptive && !c.export:
		l.pace.Throttled()
	}
}

// charge counts an outcome against its lane and target until the log has applied it. The replicated circuit learns of a
// failure only then, and in the meantime a target that fails fast must not be sent more requests than its failure
// threshold allows.
func (h *Host) charge(c *claim, side policy.SideEffect, disposition policy.Disposition) {
	c.target.lane.unsettled++
	_, c.effect = policy.EffectOf(side, disposition)
	if c.export {
		_, c.effect = policy.ExportEffectOf(side, disposition)
	} else {
		evidence := &c.outcome.Evidence
		failure := policy.Failure{Class: evidence.ErrorClass, Fault: evidence.Details.Get(policy.FaultDetail)}
		refusal := failure.Refusal(c.target.lane.circuit, side, disposition)
		if refusal != policy.NoRefusal {
			c.effect = policy.CircuitFailure
			// Only a generation's first refusal counts towards the failure threshold, so that one bad message cannot
			// open a closed circuit alone. If this attempt is a trial, the state machine still opens the circuit again
			// (lane.FailureRefusedAgain). The Host need not anticipate that, because a half-open circuit admits nothing
			// until the trial's outcome is applied.
			if c.refusedBefore {
				c.effect = policy.CircuitNone
			}
		}
		c.target.trials.noteOutcome(c, refusal)
	}
	switch c.effect {
	case policy.CircuitFailure:
		c.target.pendingFailures++
	case policy.CircuitThrottle:
		c.target.pendingThrottles++
	}
}

// discharge reverses charge, once the log has answered the outcome.
func (h *Host) discharge(c *claim) {
	if c.target == nil || c.state != claimReturned {
		return
	}
	c.target.lane.unsettled--
	switch c.effect {
	case policy.CircuitFailure:
		c.target.pendingFailures--
	case policy.CircuitThrottle:
		c.target.pendingThrottles--
	}
	if l := c.target.lane; h.lanes[l.id] == l {
		// The lane's record is read again to learn the circuit's new state. The usual case skips that read: a success
		// after no failures leaves the count of failures at zero.
		if c.effect != policy.CircuitSuccess || c.target.circuit.ConsecutiveFailures > 0 {
			h.reloadLane(l.id)
		}
		h.pokeLane(l)
	}
}

// settled is called when the log has given its verdict on an outcome, and ends the outcome's claim. The claim of an
// overdue request stays, because the request is still running or has a second outcome to report.
func (h *Host) settled(s *settlement) {
	c := s.claim
	if c == nil || c.state != claimReturned || c.overdue && s == &c.settle {
		return
	}
	h.discharge(c)
	h.retire(c)
}

// retire forgets a claim that has nothing more to report.
func (h *Host) retire(c *claim) { delete(h.flight, c.key()) }

// settledInState handles the effect of an attempt's first outcome, whichever process proposed it.
func (h *Host) settledInState(e *command.Effect) {
	if !e.First {
		return
	}
	key := attemptKey{ref: e.Ref, export: e.Export, attempt: e.Attempt}
	h.recovery.settled(h, key)
	if l := h.lanes[e.Lane]; l != nil && e.SideEffect != policy.Published {
		h.reloadLane(e.Lane)
	}
	if e.SideEffect == policy.Unknown && !e.Export && h.leading != 0 {
		h.probes.BecameUnknown(e.Ref)
	}
}

// notSent settles an admitted attempt that the send gate has stopped before it was handed to its connection.
func (h *Host) notSent(c *claim, err error) {
	cause := NotSentWindow
	if errors.Is(err, ErrDeposed) {
		cause = NotSentDeposed
	} else if errors.Is(err, errWithdrawn) {
		cause = NotSentWithdrawn
	}
	h.opt.Observer.NotSent(c.target.lane.name, cause)
	c.outcome = h.gateOutcome(cause, err)
	c.state = claimReturned
	h.releaseResources(c)
	h.charge(c, c.outcome.SideEffect, c.outcome.Disposition)
	h.settler.add(c, c.outcome)
}

// gateOutcome returns the outcome of an attempt that was admitted and certainly not sent.
func (h *Host) gateOutcome(cause NotSentCause, err error) record.Outcome {
	evidence := record.Evidence{
		Rule:       RuleSendGate,
		Statement:  delivery.StatementBefore,
		ErrorClass: string(cause),
		At:         h.stamp,
	}
	o := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.Fenced, Evidence: evidence}
	if err != nil {
		o.Evidence.Detail = errorText(err)
	}
	return o
}

// settleOverdue records UNKNOWN for the requests that have not returned within their timeout and sendGrace. Such a
// request keeps its permit until it really ends, so that the lane's limit still bounds the requests on the network.
func (h *Host) settleOverdue() {
	if len(h.flight) == 0 || h.mono < h.watchAt {
		return
	}
	h.watchAt = h.mono + time.Second
	for _, c := range h.flight {
		if c.state != claimSending || c.overdue || h.mono < c.expires {
			continue
		}
		c.overdue = true
		evidence := record.Evidence{
			Rule: RuleSendOverdue, Statement: delivery.StatementNone, ErrorClass: RuleSendOverdue, At: h.stamp,
			Detail: "the request did not return after its timeout",
		}
		outcome := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.LaneUnavailable, Evidence: evidence}
		h.settler.add(c, outcome)
		// This turn has already proposed its outcomes, so another turn follows at once to propose this one.
		h.turnAgain = true
	}
}

// errorText returns an error's text as valid UTF-8. The log accepts nothing else, and an attempt whose evidence could
// not be written would never be settled.
func errorText(err error) string { return strings.ToValidUTF8(err.Error(), "?") }
