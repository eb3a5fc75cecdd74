package host

import (
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// claimState is how far a claim's attempt has come.
type claimState uint8

const (
	claimProposed claimState = iota // the admission has been proposed, or the attempt waits for a permit
	claimSending                    // the attempt is admitted, and the request has been handed to its connection
	claimReturned                   // the outcome is known to the Host, but not yet applied
)

// claim is one attempt, from the moment that it is prepared until the log has its outcome. Before its admission a claim
// can be released at no cost to the message. After its admission the Host reports an outcome for it, even if this
// process stops leading.
type claim struct {
	host     *Host
	item     *item // the claimed work; nil once the attempt is admitted
	target   *target
	opened   *openedTarget
	share    *allowance    // the namespace's allowance that counts the admission; nil if none does
	conn     delivery.Conn // nil once released
	state    claimState
	export   bool // the attempt exports a dead letter
	ordered  bool // the next message with the same ordering key waits for this one
	expiring bool // the message has an expire_at
	trial    bool // the attempt is the trial of a half-open circuit
	// sample says that the attempt tests whether the earliest messages succeed again after an outage; see trialState.
	sample        bool
	quietLane     bool   // the attempt is a trial, and hardly any new message had become due since the last one
	refusedBefore bool   // the receiver has refused an earlier attempt of the generation
	unknownBefore bool   // an earlier attempt of the generation is UNKNOWN
	inherited     bool   // the claim was made before the loop failed; see restart
	early         bool   // the attempt is committed early, and has no permit yet
	recalled      bool   // such an attempt is to be withdrawn
	era           uint32 // the lane's era when the claim was made
	term          uint64 // the term in which the claim was made

	admit         command.Admit
	delivery      delivery.Request
	size          uint64 // payload bytes
	due           policy.Time
	deadline      policy.Time   // when the generation expires
	answersBefore int           // the target's answers when the claim was made
	claimedAt     time.Duration // mono time at which the claim was made
	applied       time.Duration // mono time at which the admission was applied here
	expires       time.Duration // mono time by which the request must have returned
	overdue       bool          // the request did not return by then, and UNKNOWN has been reported for it
	settleBy      time.Duration // mono time after which a stopping node no longer waits for the log to take the outcome
	took          time.Duration // how long the request took
	began         answerMark    // the target's answer counters when the request began
	outcome       record.Outcome
	// effect is the outcome's effect on the circuit, which the Host anticipates until the log has applied the outcome;
	// see charge.
	effect policy.CircuitEffect
	settle settlement // holds the attempt's first reported outcome while it is proposed to the log
}

func (c *claim) key() attemptKey {
	ref := record.Ref{ID: c.admit.ID, Generation: c.admit.Generation}
	return attemptKey{ref: ref, export: c.export, attempt: c.admit.Attempt}
}

// outcomeClass returns the class in which an outcome of the claim is proposed.
func (c *claim) outcomeClass(o *record.Outcome) Class {
	switch {
	case c.inherited || c.awaited(o):
		return ClassEngine
	case c.retriedIfLost():
		return ClassDeferred
	}
	return ClassLowPriority
}

// retriedIfLost reports whether the message would be sent again, and not held for an operator, if a crash lost this
// attempt's outcome. A later attempt may have used up the retries, and a short deadline may pass during the crash.
func (c *claim) retriedIfLost() bool {
	return c.opened.retriesLost() && c.admit.Attempt == 1 && !c.expiring && !c.export
}

// awaited reports whether other work waits until the log has this outcome. That may be the retry after a failure, the
// next message of an ordering key, a Drain, a circuit that the outcome may close, or a lane that has reached its limit
// of unsettled outcomes.
func (c *claim) awaited(o *record.Outcome) bool {
	t := c.target
	return t == nil || o.SideEffect != policy.Published || c.ordered || c.host.draining() ||
		t.circuit.Phase != lane.CircuitClosed || t.lane.unsettled >= t.lane.maxInFlight
}

// admitting reports whether the shard as a whole may start new attempts now, whatever the state of each lane.
func (h *Host) admitting() bool {
	return h.leading != 0 && !h.draining() && h.clockOpen && !h.recovering() && h.mono >= h.admitAfter
}

// claimPass prepares the new attempts of one turn of the loop. It checks the targets that were marked as changed
// (poked), serves in fair order the targets that have due work and can send, and proposes all their admissions
// together.
func (h *Host) claimPass() {
	if !h.admitting() {
		return
	}
	h.dialer.offerSlots()
	h.examinePoked()
	batch := make([]*claim, 0, min(h.fair.Len()*2, maxClaimsPerTurn))
	for len(batch) < maxClaimsPerTurn && h.sending < h.opt.MaxInFlight {
		id, budget, ok := h.fair.Next()
		if !ok {
			break
		}
		t := h.fairIDs[id]
		if namespace := t.lane.name.Namespace; !h.shares.allows(namespace) {
			h.fair.Suspend(namespace) // shares.grant resumes the namespace
			continue
		}
		var cost int64
		batch, cost = h.serve(t, budget, batch)
		h.fair.Served(id, cost, t.active)
		if h.leading == 0 {
			return // a failed read has ended the term
		}
	}
	h.turnAgain = h.turnAgain || len(batch) == maxClaimsPerTurn || len(h.poked) > 0 || h.dialer.canOffer()
	h.proposeAdmissions(batch)
}

// examinePoked checks each target that was marked as changed. A target that can send joins the fair schedule, and any
// other is set aside until its obstacle may have ended (see park).
func (h *Host) examinePoked() {
	for len(h.poked) > 0 {
		poked := h.poked
		h.poked = nil
		for _, t := range poked {
			t.poked = false
			if t.active {
				continue
			}
			why, at := h.obstacle(t)
			if why != WhySending {
				h.park(t, why, at)
				continue
			}
			h.wakes.clear(t)
			t.active = true
			t.why = WhySending
			h.fair.Activate(t.lane.name.Namespace, t.fairID, 1)
		}
		if len(h.poked) >= len(poked) {
			// Checking a target can mark targets as changed again, which adds them to h.poked. This round has marked
			// at least as many targets as it checked, so further rounds might repeat for ever. The marked targets wait
			// for the next turn of the Host's loop instead.
			h.turnAgain = true
			return
		}
	}
}

// park records why a target cannot send, and the mono time at which to examine it again. The connections that were
// dialled for the target and not claimed are released.
func (h *Host) park(t *target, why Why, at time.Duration) {
	t.why = why
	h.useOffer(t, why)
	if why != WhyNothingDue {
		h.timers.notePassed(t.win.next())
	}
	t.releaseReady()
	h.wakes.set(t, at)
}

func (h *Host) deactivate(t *target) {
	if t.active {
		t.active = false
		h.fair.Deactivate(t.fairID)
	}
}

// serve appends claims for one target to batch, and returns the batch and their cost. It stops when their cost reaches
// budget, which the fair schedule has granted for this visit, or at an obstacle, which takes the target out of the fair
// schedule.
func (h *Host) serve(t *target, budget int64, batch []*claim) ([]*claim, int64) {
	var cost int64
	for h.leading != 0 && cost < budget && len(batch) < maxClaimsPerTurn && h.sending < h.opt.MaxInFlight {
		why, at := h.obstacle(t)
		if why == WhySending {
			var c *claim
			c, why, at = h.claim(t)
			if c != nil {
				batch = append(batch, c)
				cost += int64(c.size) + costPerMessage
				if !h.shares.allows(t.lane.name.Namespace) {
					break
				}
				continue
			}
			if why == WhySending {
				continue // the chosen item was out of date, so another is tried
			}
		}
		t.active = false
		h.park(t, why, at)
		break
	}
	h.dialer.endOffer(t)
	return batch, cost
}

// claim claims the next item of a target. Without a claim, it returns the obstacle and the mono time at which to try
// again. WhySending without a claim means that the caller should try again at once.
func (h *Host) claim(t *target) (*claim, Why, time.Duration) {
	if h.fails(h.windows.refill(t)) {
		return nil, WhyFailed, never
	}
	if len(t.win.heap) == 0 || t.win.heap[0].due > h.stamp {
		return nil, WhySending, never // the refill found nothing due, which the next call of obstacle reports
	}
	it, err := h.choose(t)
	if h.fails(err) {
		return nil, WhyFailed, never
	}
	if it == nil || it.version == 0 && !h.resolveItem(it) {
		return nil, WhySending, never
	}
	return h.claimItem(it)
}

// claimItem prepares the next attempt of a due job whose destination version is known: it reserves a connection,
// renders the request and takes the permits. Like claim, it returns the claim, or else the obstacle and when to try
// again.
func (h *Host) claimItem(it *item) (*claim, Why, time.Duration) {
	t := it.target
	opened, conn, why, at := h.reserveFor(it)
	if opened == nil {
		return nil, why, at
	}
	c := &claim{
		host:   h,
		item:   it,
		target: t,
		opened: opened,
		conn:   conn,
		export: it.export,
		term:   h.leading,
		due:    it.due,
	}
	h.rendering = c
	rendered := h.renderDelivery(c)
	h.rendering = nil
	if !rendered {
		h.dialer.releaseInHand()
		opened.users--
		return nil, WhySending, never // the item was gone, or is pinned to another version
	}
	if t.lane.tooLarge(c.size) {
		h.dialer.releaseInHand()
		opened.users--
		return nil, WhyMaxInFlight, never
	}
	if !h.opt.Payloads.allows(t.lane, c.size) {
		h.dialer.releaseInHand()
		opened.users--
		t.lane.waitingSize = c.size
		return nil, WhyMaxInFlight, h.mono + payloadRetry
	}
	c.addAdapterFields()
	if h.failed != nil {
		h.dialer.releaseInHand()
		opened.users--
		return nil, WhyFailed, never // the earlier attempts could not be read
	}
	t.noteClaim(c, h.mono)
	h.windows.take(it)
	h.takePermits(c)
	return c, WhySending, never
}

// takePermits marks the item as claimed, and charges the claim to the limits of its target, lane, namespace and shard.
func (h *Host) takePermits(c *claim) {
	c.item.claim = c
	t := c.target
	if c.conn == nil {
		c.early = true
		t.lane.early++
		h.early = append(h.early, c)
		h.commitsEarly.Store(true)
	} else {
		h.takeRequestPermit(t)
	}
	t.claimed++
	c.claimedAt = h.mono
	c.answersBefore = t.concurrency.answers
	c.era = t.lane.era
	t.lane.lastServed = t.id
	t.lane.bytes += c.size
	t.lane.waitingSize = 0
	h.countPayload(int64(c.size))
	t.lane.usedAt = h.mono
	h.sending++
	namespace := t.lane.name.Namespace
	if h.opt.Contention.note(namespace, h.mono) {
		c.share = h.shares.take(namespace, h.mono)
	}
}

// takeRequestPermit charges a claim that has got its connection to the limits on requests.
func (h *Host) takeRequestPermit(t *target) {
	h.dialer.inHand = nil
	t.inFlight++
	t.lane.inFlight++
	t.lane.rate.Take(h.mono)
	t.lane.pace.Take(h.mono)
}

// resolveItem reads an item's destination version and attempt number from the store. If the item cannot be sent now,
// resolveItem removes it from memory and returns false.
func (h *Host) resolveItem(it *item) bool {
	if it.export {
		return h.resolveExport(it)
	}
	g, err := query.GetGeneration(h.opt.Store.Reader(), it.ref)
	if h.fails(err) {
		return false
	}
	// The store may be ahead of the window: the generation may have ended, been moved to another target or been
	// postponed, or it may wait behind its ordering key.
	hasWork := g != nil && g.Work != record.WorkNone
	if !hasWork || g.Ordered && !g.OrderHead || g.Target != it.target.id || g.NextAt > h.stamp {
		h.windows.forget(it)
		if hasWork && g.NextAt > h.stamp {
			it.target.win.miss(g.NextAt)
		}
		h.poke(it.target)
		return false
	}
	if g.Work == record.WorkUncertainRetry && h.probes.DeferRetry(it.ref, g) {
		h.windows.forget(it) // releaseRetry adds the item again once the receiver has been probed
		return false
	}
	it.version = g.DestinationVersion
	it.attempt = g.Attempts + 1
	if l := it.target.lane; it.submit != nil && it.era == l.era {
		l.submitVersion = g.DestinationVersion
	}
	return true
}

// renderDelivery builds a claim's request, from the message in memory or else from the store. It returns false if the
// item turns out to be out of date, or the read fails.
func (h *Host) renderDelivery(c *claim) bool {
	it := c.item
	if it.export {
		return h.loadExport(c)
	}
	if it.submit == nil {
		return h.loadDelivery(c)
	}
	c.render(it.submit)
	return true
}

// render builds the request from a message that is still in memory.
func (c *claim) render(s *command.Submit) {
	c.delivery = delivery.Request{
		MessageID:   s.ID.String(),
		Generation:  c.item.ref.Generation,
		Attempt:     c.item.attempt,
		Payload:     s.Payload,
		PayloadHash: s.PayloadHash,
		ContentType: s.ContentType,
		Attributes:  s.Attributes,
		Headers:     s.Headers,
		TraceParent: s.TraceParent,
		TraceState:  s.TraceState,
		OrderingKey: s.OrderingKey,
		EventID:     s.EventID(),
		ExpireAt:    s.ExpireAt,
	}
	var publishedAt policy.Time
	event := s.OfEvent()
	if s.Source != nil {
		publishedAt = event.PublishedAt(s.Source.PublishedAt)
	}
	c.delivery.SetEvent(&event, s.Source != nil, publishedAt)
	c.expiring = s.ExpireAt != 0
	c.prepareAdmission(c.item)
}

// loadDelivery builds the request from the store. Its result is that of renderDelivery.
func (h *Host) loadDelivery(c *claim) bool {
	it := c.item
	d, ok, err := query.LoadDelivery(h.opt.Store.Reader(), it.ref)
	if h.fails(err) {
		return false
	}
	if !ok || d.Generation.Work == record.WorkNone {
		h.windows.forget(it)
		return false
	}
	if d.Generation.DestinationVersion != it.version {
		it.version = d.Generation.DestinationVersion
		// The reserved connection is for another destination version than the message needs.
		return false
	}
	it.attempt = d.Generation.Attempts + 1
	c.refusedBefore = d.Generation.Refused
	c.unknownBefore = d.Generation.OpenUnknown > 0
	m := d.Message
	c.expiring = m.ExpireAt != 0
	c.delivery = delivery.Request{
		MessageID:   m.ID.String(),
		Generation:  it.ref.Generation,
		Attempt:     it.attempt,
		Payload:     d.Payload,
		PayloadHash: m.PayloadHash,
		ContentType: m.ContentType,
		Attributes:  m.Attributes,
		Headers:     m.Headers,
		TraceParent: m.TraceParent,
		TraceState:  m.TraceState,
		OrderingKey: m.OrderingKey,
		EventID:     m.EventID(),
		ExpireAt:    d.Generation.ExpireAt,
	}
	c.delivery.SetEvent(&m.OfEvent, m.Source != nil, m.Publication().At)
	c.prepareAdmission(it)
	return true
}

// prepareAdmission fills in the Admit command of a claim whose request has been built.
func (c *claim) prepareAdmission(it *item) {
	c.size = uint64(len(c.delivery.Payload))
	c.ordered = c.delivery.OrderingKey != ""
	c.admit = command.Admit{ID: it.ref.ID, Generation: it.ref.Generation, Attempt: it.attempt, Version: it.version}
}

// addAdapterFields completes the admission with the request's hash, the version of its credentials, and the
// connection's checkpoint.
func (c *claim) addAdapterFields() {
	c.host.rendering = c
	c.admit.RequestHash = c.requestHash()
	c.admit.CredentialsVersion = c.opened.credentials
	if c.conn != nil {
		c.admit.Checkpoint = c.conn.Checkpoint(&c.delivery)
	}
	if c.admit.Checkpoint != "" {
		c.addEarlierAttempts()
	}
	c.host.rendering = nil
}

// requestHash returns the hash that the admission records. An admission that goes with a publish does not know the
// event ID yet. So that all attempts of a generation have one hash, the message ID stands for the event ID in each.
func (c *claim) requestHash() [32]byte {
	d := &c.delivery
	if eventID := d.EventID; eventID != d.MessageID && !c.export {
		d.EventID = d.MessageID
		defer func() { d.EventID = eventID }()
	}
	return c.opened.adapter.RequestHash(d)
}

// addEarlierAttempts adds the generation's earlier attempts to the request. An adapter needs them to replace a
// deduplication ID that an earlier attempt has used up at the broker.
func (c *claim) addEarlierAttempts() {
	h := c.host
	if c.admit.Attempt == 1 || c.export {
		return
	}
	view, _, err := query.GetLedger(h.opt.Store.Reader(), c.item.ref)
	if h.fails(err) {
		return
	}
	for _, a := range view.Attempts {
		e := delivery.EarlierAttempt{Number: a.Number, SideEffect: policy.Unknown}
		if a.Settled {
			e.SideEffect = a.Outcome.SideEffect
			e.ErrorClass = a.Outcome.Evidence.ErrorClass
		}
		c.delivery.Earlier = append(c.delivery.Earlier, e)
	}
}
