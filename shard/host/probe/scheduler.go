package probe

import (
	"cmp"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Scheduler resolves UNKNOWN attempts by asking the receiver whether it has the message. When a response is lost,
// sending again risks a duplicate and not sending risks a loss. If the destination describes a probe, the receiver's
// answer can settle which of the two applies. A probe is not an attempt: it needs no admission, takes no permit of the
// lane, and does not affect the circuit.
//
// A generation passes through these steps:
//
//  1. startProbing queues the generation, when an attempt ends UNKNOWN or scanUncertain finds an older one.
//  2. sendProbe asks the receiver.
//  3. handleAnswer discards an answer that may be out of date.
//  4. evaluateProbe proposes the evidence that the answer gives, or schedules the next probe.
//
// Meanwhile a retry that the uncertainty policy permits waits for the probe; see retry.go.
//
// Each term has a new Scheduler, which only the loop goroutine uses. Its state exists only in memory: an inconclusive
// answer writes nothing to the log, and a new leader probes again.
type Scheduler struct {
	loop     Loop
	onAnswer func(policy.ProbeAnswer)

	queue    probeQueue
	inFlight int  // probes that have been sent and have not returned
	stopped  bool // the scheduler's term has ended

	scanAt     time.Duration // mono time at which scanUncertain reads its next page
	scanCursor []byte        // where that page begins; nil for the start of the index
	missed     bool          // this scan may have missed generations, as when the queue was full, so the next comes sooner
}

// New returns a Scheduler for one term. onAnswer receives each probe's result, for metrics.
func New(loop Loop, onAnswer func(policy.ProbeAnswer)) *Scheduler {
	return &Scheduler{loop: loop, onAnswer: onAnswer, queue: newProbeQueue()}
}

// probeCall is one probe that has been sent, with the facts from that moment that are needed to judge its answer.
type probeCall struct {
	state    *probeState
	receiver *Receiver
	sentAt   policy.Time   // on the shard clock
	sentMono time.Duration // the same moment in mono time
}

// Stop makes the scheduler ignore the answers that arrive after the end of its term.
func (p *Scheduler) Stop() { p.stopped = true }

// Next returns the mono time at which Step has work to do.
func (p *Scheduler) Next() time.Duration {
	if p.inFlight >= maxProbes {
		// No further probe may be sent now. That needs no timer, because the answer to a running probe wakes the loop.
		return p.scanAt
	}
	return min(p.scanAt, p.queue.next())
}

// Step looks for generations to probe, and sends the probes that are due, at most maxProbes in one turn.
func (p *Scheduler) Step() {
	p.scanUncertain()
	for range maxProbes {
		if p.stopped || p.inFlight >= maxProbes || p.queue.next() > p.loop.Mono() {
			return
		}
		s := p.queue.pop()
		p.sendProbe(s)
		p.queue.reorder(s.lane)
	}
}

// paused reports whether a lane's namespace or the cluster is paused. Unlike the pause of one lane, that stops probes.
func (p *Scheduler) paused(id record.LaneID) (bool, error) {
	l, _, err := record.GetLane(p.loop.Reader(), id)
	if err != nil {
		return false, err
	}
	return record.Stopped(p.loop.Reader(), l.Namespace)
}

// BecameUnknown schedules an immediate probe for a generation whose attempt has just ended UNKNOWN.
func (p *Scheduler) BecameUnknown(ref record.Ref) {
	if s := p.queue.get(ref); s != nil {
		if s.queued() {
			p.queue.schedule(s, p.loop.Mono())
		}
		return
	}
	if !p.makeRoom() {
		return // scanUncertain finds the generation later
	}
	p.startProbing(ref)
}

// GenerationEnded stops probing for a generation that has reached a terminal state.
func (p *Scheduler) GenerationEnded(ref record.Ref) {
	if s := p.queue.get(ref); s != nil {
		p.queue.remove(s)
	}
}

// ScanSoon looks again for generations to probe, after a new destination version, which may have added a probe.
func (p *Scheduler) ScanSoon() {
	if p.scanCursor != nil {
		p.missed = true
		return
	}
	p.scanAt = min(p.scanAt, p.loop.Mono()+probeScanSoon)
}

// scanUncertain reads one page of the index of uncertain attempts, and queues the generations that are not yet being
// probed. They became UNKNOWN under an earlier leader, or while the queue was full.
func (p *Scheduler) scanUncertain() {
	now := p.loop.Mono()
	if now < p.scanAt {
		return
	}
	if !p.makeRoom() {
		p.scanAt = now + probeScanBusy
		return
	}
	page, err := query.ScanUncertain(p.loop.Reader(), p.scanCursor, probePage)
	if err != nil {
		p.loop.Fail(err)
		return
	}
	for i := range page {
		if p.queue.full() {
			p.missed = true
			break
		}
		p.scanCursor = page[i].Cursor
		if p.queue.get(page[i].Ref) != nil {
			continue
		}
		p.startProbing(page[i].Ref)
		if p.stopped {
			return // a failed read has ended the term
		}
	}
	if len(page) == probePage {
		p.scanAt = now + probePagePause
		return
	}
	// The scan has reached the end of the index. The next scan follows sooner if generations may have been left out.
	p.scanCursor = nil
	p.scanAt = now + probeScanIdle
	if p.missed {
		p.missed = false
		p.scanAt = now + probeScanBusy
	}
}

// makeRoom reports whether the queue can take another generation. From a full queue it first removes the generations
// that have had a probe and hold back no retry. Otherwise generations whose answers never prove anything would fill the
// queue, and the others would never be probed.
func (p *Scheduler) makeRoom() bool {
	if !p.queue.full() {
		return true
	}
	p.missed = true
	for _, s := range p.queue.states {
		if s.attemptsCleared > 0 && !s.defersRetry && s.queued() {
			p.queue.remove(s)
		}
	}
	return !p.queue.full()
}

// startProbing queues a generation for an immediate probe. It returns nil if the generation needs no probe or its
// receiver cannot be probed.
func (p *Scheduler) startProbing(ref record.Ref) *probeState {
	g, err := query.GetGeneration(p.loop.Reader(), ref)
	if err != nil {
		p.loop.Fail(err)
		return nil
	}
	switch {
	case g == nil || g.State.Terminal() || g.OpenUnknown == 0:
		return nil // no attempt is left to resolve
	case g.UnknownElsewhere:
		return nil // the UNKNOWN attempt went to another target, so the current one knows nothing of it
	case g.Consumer() != "":
		return nil // the message is leased to consumers, and has no receiver to ask
	}
	if p.loop.Receiver(g) == nil {
		return nil
	}
	return p.queue.add(ref, g, p.loop.Mono())
}

// sendProbe starts the probe for a generation that has been popped from the queue. The answer arrives in handleAnswer.
func (p *Scheduler) sendProbe(s *probeState) {
	view, unresolved := p.readUnresolved(s)
	if !unresolved {
		return
	}
	g := view.Generation
	if g.OpenInFlight > 0 || p.loop.IsClaimed(s.ref) {
		// A newer attempt is under way. The receiver's answer could be about that attempt and not the UNKNOWN one.
		p.queue.schedule(s, p.loop.Mono()+probeRecheck)
		return
	}
	stopped, err := p.paused(g.Lane)
	if err != nil {
		p.loop.Fail(err)
		return
	}
	if stopped {
		p.queue.schedule(s, p.loop.Mono()+probeScanBusy)
		return
	}
	receiver := p.loop.Receiver(g)
	if p.stopped {
		return // a failed read has ended the term
	}
	if receiver == nil || g.UnknownElsewhere {
		// Since it was queued, the generation has been moved to a version that has no probe or another target.
		p.stopProbing(s)
		return
	}
	request, err := p.identify(s.ref, receiver)
	if err != nil {
		p.loop.Fail(err)
		return
	}
	call := &probeCall{state: s, receiver: receiver, sentAt: p.loop.Stamp(), sentMono: p.loop.Mono()}
	p.noteStoppedSenders(s, view.Attempts)
	s.attemptsProbed = g.Attempts
	s.lane.pace.Set(cmp.Or(receiver.Promises.Interval, DefaultInterval))
	s.lane.pace.Take(p.loop.Mono())
	s.lane.inFlight++
	p.inFlight++
	receiver.Ask(request, unknownOf(view.Attempts), func(result delivery.Finding) { p.handleAnswer(call, result) })
}

// readUnresolved reads the ledger of a generation that is being probed, and reports whether the generation still has an
// UNKNOWN attempt. If it has none, probing for it stops.
func (p *Scheduler) readUnresolved(s *probeState) (query.GenerationView, bool) {
	view, ok, err := query.GetLedger(p.loop.Reader(), s.ref)
	if err != nil {
		p.loop.Fail(err)
		return view, false
	}
	if ok && !view.Generation.State.Terminal() && view.Generation.OpenUnknown > 0 {
		return view, true
	}
	p.stopProbing(s)
	return view, false
}

// stopProbing removes a generation from the queue, and releases its retry if one is held back.
func (p *Scheduler) stopProbing(s *probeState) {
	p.releaseRetry(s)
	p.queue.remove(s)
}

// identify returns the fields of a generation's request by which the receiver may know it.
func (p *Scheduler) identify(ref record.Ref, receiver *Receiver) (*delivery.Request, error) {
	r := &delivery.Request{MessageID: ref.ID.String(), Generation: ref.Generation}
	view, err := query.GetMessage(p.loop.Reader(), ref.ID, false)
	if err != nil || view == nil {
		// If the message was removed after its ledger was read, any ID will do, because the answer will be discarded.
		return r, err
	}
	stable, err := query.HasStableID(p.loop.Reader(), view.Message)
	r.StableID = stable && receiver.StableIDs
	r.EventID = view.Message.EventID()
	return r, err
}

func unknownOf(attempts []*record.Attempt) (unknown []delivery.UnknownAttempt) {
	for _, a := range attempts {
		if endedUnknown(a) {
			unknown = append(unknown, delivery.UnknownAttempt{
				Number:     a.Number,
				Checkpoint: a.Checkpoint,
				ErrorClass: a.Outcome.Evidence.ErrorClass,
			})
		}
	}
	return unknown
}

func endedUnknown(a *record.Attempt) bool { return a.Settled && a.SideEffect == policy.Unknown }

// noteStoppedSenders records, for each UNKNOWN attempt, when this leader first knew that its sender had stopped
// writing. A request can still take effect for the destination's in-flight bound after that, so an ABSENT proves
// nothing until the bound has passed. The bound is measured in mono time, because the shard clock may jump ahead with a
// new leader. A new leader therefore waits for the whole bound again.
func (p *Scheduler) noteStoppedSenders(s *probeState, attempts []*record.Attempt) {
	for _, a := range attempts {
		_, noted := s.senderStoppedAt[a.Number]
		if noted || !endedUnknown(a) || !p.loop.SenderStopped(s.ref, a) {
			continue
		}
		if s.senderStoppedAt == nil {
			s.senderStoppedAt = map[uint32]time.Duration{}
		}
		s.senderStoppedAt[a.Number] = p.loop.Mono()
	}
}

// handleAnswer frees what a probe held, and passes its result to evaluateProbe unless the result may be out of date.
func (p *Scheduler) handleAnswer(call *probeCall, result delivery.Finding) {
	s := call.state
	p.inFlight--
	s.lane.inFlight--
	p.queue.reorder(s.lane)
	if !p.isCurrent(s) {
		return
	}
	p.onAnswer(result.Answer)
	view, unresolved := p.readUnresolved(s)
	if !unresolved {
		return
	}
	g := view.Generation
	if g.Attempts != s.attemptsProbed || g.OpenInFlight > 0 || p.loop.IsClaimed(s.ref) {
		// Another attempt has begun since the probe was sent. A FOUND could be about that attempt, and an ABSENT does
		// not cover it, so the receiver is asked again.
		p.queue.schedule(s, p.loop.Mono()+probeRecheck)
		return
	}
	p.evaluateProbe(call, view, result)
}

// isCurrent reports whether a generation is still being probed under this state, in the term that created the state.
func (p *Scheduler) isCurrent(s *probeState) bool {
	return !p.stopped && p.queue.get(s.ref) == s
}

// evaluateProbe acts on the result of a probe. If the result settles an attempt, it proposes the evidence. Otherwise it
// schedules the next probe, and decides whether a retry must go on waiting.
func (p *Scheduler) evaluateProbe(call *probeCall, view query.GenerationView, result delivery.Finding) {
	s, g := call.state, view.Generation
	now := p.loop.Mono()
	if result.Answer == policy.ProbeUnanswered {
		s.lane.backOff(now)
		p.releaseUnanswered(s.lane)
	} else {
		s.lane.endBackoff()
	}
	result.Detail = delivery.Clean(result.Detail)
	s.last = Report{Finding: result, At: call.sentAt}

	verdict := p.judgeAttempts(call, view.Attempts)
	if len(verdict.evidence) > 0 {
		p.proposeEvidence(s, verdict.evidence)
		return
	}

	// The pause grows with the age of the oldest UNKNOWN attempt. But if an ABSENT only came too early, the receiver is
	// asked again as soon as the same answer would be proof.
	nextProbe := now + policy.ProbePause(p.loop.Stamp().Sub(verdict.oldestUnknown))
	awaitsProof := verdict.provableAt > 0
	if awaitsProof {
		nextProbe = min(nextProbe, max(verdict.provableAt, now))
	}

	// If an ABSENT will soon be proof, a retry that waits for that proof spares the receiver a possible duplicate. In
	// all other cases a retry gains nothing by waiting: either no proof is in sight, or the receiver drops duplicates
	// itself.
	dedups := call.receiver.Dedups
	if !awaitsProof || dedups {
		s.attemptsCleared = g.Attempts
		p.releaseRetry(s)
	}

	// The receiver drops duplicates only within its dedup window, and a backlog may take longer than that to drain. So
	// a retry that is due goes ahead of the backlog.
	if dedups && g.Work == record.WorkUncertainRetry && g.NextAt <= p.loop.Stamp() {
		p.loop.Expedite(s.retry(g.NextAt))
	}
	p.queue.schedule(s, nextProbe)
}

// probeVerdict is what one answer means for all UNKNOWN attempts of a generation.
type probeVerdict struct {
	// evidence has one command for each attempt that the answer settles.
	evidence []command.Command
	// provableAt is the mono time at which the last of the in-flight bounds that kept an ABSENT from being proof ends.
	// It is 0 if no such bound is running.
	provableAt time.Duration
	// oldestUnknown is the earliest outcome time among the attempts that the answer does not settle.
	oldestUnknown policy.Time
}

// judgeAttempts applies policy.AfterProbe to each UNKNOWN attempt. It reads the answer from the generation's latest
// report, and adds the conclusion to that report.
func (p *Scheduler) judgeAttempts(call *probeCall, attempts []*record.Attempt) probeVerdict {
	s := call.state
	report := &s.last
	// If the receiver says which of the UNKNOWN attempts it has, the answer is about that attempt alone.
	named := report.Answer == policy.ProbeFound && slices.ContainsFunc(attempts, func(a *record.Attempt) bool {
		return a.Number == report.Attempt && a.SideEffect == policy.Unknown
	})
	verdict := probeVerdict{oldestUnknown: p.loop.Stamp()}
	for _, a := range attempts {
		if !endedUnknown(a) || named && a.Number != report.Attempt {
			continue
		}
		stoppedAt, stopped := s.senderStoppedAt[a.Number]
		d := policy.AfterProbe(call.receiver.Promises, policy.ProbeInput{
			Answer:   report.Answer,
			Released: stopped,
			Quiet:    call.sentMono - stoppedAt,
		})
		report.Reason = d.Reason
		if d.CountsIn > 0 {
			report.CountsFrom = max(report.CountsFrom, call.sentAt.Add(d.CountsIn))
			verdict.provableAt = max(verdict.provableAt, call.sentMono+d.CountsIn)
		}
		if d.SideEffect == policy.Unknown {
			verdict.oldestUnknown = min(verdict.oldestUnknown, a.OutcomeAt)
			continue
		}
		verdict.evidence = append(verdict.evidence, evidenceOf(s.ref, a.Number, d.SideEffect, *report))
		if d.SideEffect == policy.Published {
			// A FOUND proves only that one attempt arrived. Unless the receiver has named it, the first attempt gets
			// the credit. The other attempts stay UNKNOWN.
			break
		}
	}
	return verdict
}

// proposeEvidence proposes the commands that settle attempts. Whatever the log answers, the generation is queued again.
// sendProbe then reads its ledger, and stops probing if no UNKNOWN attempt is left.
func (p *Scheduler) proposeEvidence(s *probeState, cmds []command.Command) {
	p.loop.Propose(cmds, func(_ []command.Result, err error) {
		if !p.isCurrent(s) || s.queued() {
			return
		}
		at := p.loop.Mono()
		if err != nil {
			at += retryPause
		}
		p.queue.schedule(s, at)
	})
}

// Report returns the latest report for a generation, with the time of its next probe. The report is zero if the
// generation is not being probed.
func (p *Scheduler) Report(ref record.Ref) Report {
	s := p.queue.get(ref)
	if s == nil {
		return Report{}
	}
	report := s.last
	report.Asking = !s.queued()
	if s.queued() {
		report.Next = p.loop.Stamp().Add(max(s.at-p.loop.Mono(), 0))
	}
	return report
}

// evidenceOf returns the command that settles an UNKNOWN attempt with the side effect that a probe has proved.
func evidenceOf(ref record.Ref, attempt uint32, side policy.SideEffect, r Report) *command.AttachEvidence {
	e := record.Evidence{
		Rule:       RuleFound,
		Statement:  delivery.StatementAccepted,
		Status:     uint32(r.Status),
		RemoteAddr: r.RemoteAddr,
		At:         r.At,
		Detail:     "the receiver was asked and has the message",
		Details:    record.NewDetails(r.Details...),
	}
	if side == policy.NotPublished {
		e.Rule = RuleAbsent
		e.Statement = delivery.StatementReceiver
		e.Detail = "the receiver was asked and does not have the message"
	}
	return &command.AttachEvidence{
		ID:         ref.ID,
		Generation: ref.Generation,
		Attempt:    attempt,
		SideEffect: side,
		Evidence:   e,
		Reason:     "probe",
	}
}
