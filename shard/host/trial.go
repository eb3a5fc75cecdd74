package host

import (
	"slices"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// This file chooses which due message a target sends next. Normally that is the earliest. The choice matters after
// failures have opened the circuit, because a status such as 404 does not say whether the receiver is down or the
// message is bad, and so a run of bad messages looks like an outage.
//
// A half-open circuit admits one request at a time, called a trial. A trial fails, and so opens the circuit again, if
// its outcome counts against the target. That includes a repeated refusal of the same message, although such a refusal
// does not count while the circuit is closed (see lane.CircuitState.OnFailure). Enough successful trials close the
// circuit. If every trial took the earliest message, a few bad messages at the front would keep the circuit open for
// all the healthy messages behind them. Three things prevent that:
//
//   - A trial prefers a message that has never been attempted. Each time that failures open the circuit, the search
//     switches between the earliest and the latest end of the due work, because bad messages tend to come in runs
//     (chooseTrial, circuitChanged).
//   - If trials from the latest end close the circuit, the target goes on sending from that end, and tests the earliest
//     end with one message at a time (choose).
//   - The open time ends early when there is a reason to expect that a trial will succeed (awaitTrial).
//
// In this file a message is "new" if its first attempt has become due since the last trial was claimed. Any other
// message is "old", even if it has never been attempted.
//
// When a trial may start is decided by openObstacle and trialObstacle in obstacle.go.

const (
	// untriedScan is how many due messages a trial searches, from each end, for one that has never been attempted. It
	// also bounds the search for a test message among the messages with the same due time.
	untriedScan = 1024
	// trialScan is how many entries of the due index chooseLatest reads at a time, and how many chooseTrial reads for
	// an export lane.
	trialScan = 128
	// quietFor is the least time between two trials for a lane to count as quiet despite one new message in between.
	quietFor = time.Minute
)

// trialState is what a target remembers for choosing its next message. It is not in the log, so a new leader starts
// over.
type trialState struct {
	// fromLatest says that messages are taken from the latest end of the due work instead of the earliest.
	fromLatest bool
	// latestPage holds the index entries that choose has read from the latest end and not yet used up.
	latestPage []query.DueItem

	// A sample is the earliest due message, sent while the circuit is closed and fromLatest is set. It shows whether
	// the target can return to the normal order.
	sampling  bool // the earliest due message is claimed or in flight as a sample
	sampleDue bool // a message has been delivered since the last sample failed, so another sample may follow

	// blameOld says that perhaps only the old messages are bad, so that a new message may end the open time early.
	// noteOutcome sets it if the receiver refuses a trial whose message was refused before, or that was claimed on a
	// quiet lane. addTarget may also set it for a circuit that is already open, because a new leader does
	// not know which messages were tried.
	blameOld bool
	// arrivals counts the messages whose first attempts have become due since the last trial was claimed, which was at
	// the mono time triedAt.
	arrivals int
	triedAt  time.Duration
	// testMessage is the message with the attribute record.AttributeTest that is to be the next trial. It is zero if
	// there is none.
	testMessage record.Ref
	testDue     policy.Time // when testMessage is due, which is its place in the due index
	// sawUnknown says that an outcome was UNKNOWN since the last delivery.
	sawUnknown bool
}

func (s *trialState) hasTest() bool { return s.testMessage != record.Ref{} }

// choose returns the item that a target should claim next. The target's window must have an item that is due. A nil
// item means that the window has changed, and the caller should try again.
func (h *Host) choose(t *target) (*item, error) {
	s := &t.trials
	switch {
	case t.circuit.Phase == lane.CircuitHalfOpen:
		return h.chooseTrial(t)
	case !s.fromLatest:
		// The normal case: messages are sent in the order of their due times.
		return t.win.heap[0], nil
	case s.sampleDue && !s.sampling && t.lane.circuit.FailureThreshold > 1:
		// The earliest messages may be bad, and several failures in a row would open the circuit again. So only one is
		// sent at a time, as a sample, and only after a delivery has reset the count of failures. With a threshold of 1
		// even a single failed sample would open the circuit.
		return t.win.heap[0], nil
	}
	return h.chooseLatest(t)
}

// chooseLatest returns a due item from the latest end. The window holds only the earliest work, so the item comes from
// the due index, which is read one page at a time.
func (h *Host) chooseLatest(t *target) (*item, error) {
	if it := h.nextOfLatestPage(t); it != nil {
		return it, nil
	}
	// Claimed messages are still in the index, so the page is larger by their number.
	page, err := query.ScanLatestDue(h.opt.Store.Reader(), t.lane.id, t.id, h.stamp, trialScan+t.claimed)
	t.trials.latestPage = page
	if err != nil {
		return nil, err
	}
	if it := h.nextOfLatestPage(t); it != nil {
		return it, nil
	}
	return h.firstDue(t), nil
}

// nextOfLatestPage returns the first item of latestPage that can be claimed, or nil. It drops the entries before that
// item.
func (h *Host) nextOfLatestPage(t *target) *item {
	s := &t.trials
	for ; len(s.latestPage) > 0; s.latestPage = s.latestPage[1:] {
		if it := h.claimable(t, &s.latestPage[0]); it != nil {
			return it
		}
	}
	return nil
}

// chooseTrial picks the message that tests a half-open circuit. The first of five rules that finds a message decides.
func (h *Host) chooseTrial(t *target) (*item, error) {
	limit := untriedScan
	if t.lane.exports() {
		limit = trialScan
	}
	reader := h.opt.Store.Reader()
	earliest, err := query.ScanDue(reader, t.lane.id, t.id, nil, limit)
	if err != nil {
		return nil, err
	}

	// Rule 1: an export lane tries the dead letter with the fewest export attempts. Otherwise an export that the target
	// always refuses would come first each time, and keep the circuit open for all others.
	if t.lane.exports() {
		return h.leastTriedExport(t, earliest)
	}

	// Rule 2: a test message goes first. Its sender has probably just repaired the receiver, and waits for the result.
	test, err := h.testItem(t)
	if err != nil {
		return nil, err
	}
	if test != nil {
		return test, nil
	}

	// Rule 3: if the receiver deduplicates, the retry of an UNKNOWN attempt goes next. That retry is safe only until
	// the dedup window ends, so it should not wait behind other messages. For other receivers the rule is skipped,
	// because the message itself may have caused the UNKNOWN outcome, for example by making the receiver hang. A retry
	// that is held back for a probe is never chosen (see package probe).
	if t.lane.dedups {
		if it := h.firstClaimable(t, earliest, record.WorkUncertainRetry); it != nil {
			return it, nil
		}
	}

	// Rule 4: a message that has never been attempted. A message that has failed may fail again although the receiver
	// is healthy, whatever the answer was, since a receiver may throttle a single message too. The neighbours of a bad
	// message are often bad too, so the search starts from the other end after each opening by failures; circuitChanged
	// flips fromLatest. awaitTrial overrides that with the latest end when it starts an early trial for a new message.
	latest, err := query.ScanLatestDue(reader, t.lane.id, t.id, h.stamp, limit)
	if err != nil {
		return nil, err
	}
	first, second := earliest, latest
	if t.trials.fromLatest {
		first, second = latest, earliest
	}
	if it := h.firstClaimable(t, append(first, second...), record.WorkInitial); it != nil {
		return it, nil
	}

	// Rule 5: with no better candidate, the trial is the earliest due message, as in normal operation.
	return h.firstDue(t), nil
}

// leastTriedExport returns the due export with the fewest attempts among the given index entries, which are ordered by
// due time. If none of them can be used, it returns the first item of the window.
func (h *Host) leastTriedExport(t *target, entries []query.DueItem) (*item, error) {
	var chosen *query.DueItem
	fewest := uint32(0)
	for i := range entries {
		d := &entries[i]
		if d.Due > h.stamp {
			break
		}
		if it := h.windows.get(job{ref: d.Ref, export: true}); it != nil && it.claim != nil {
			continue
		}
		x, err := record.GetExport(h.opt.Store.Reader(), d.Ref)
		if err != nil {
			return nil, err
		}
		if x != nil && (chosen == nil || x.Attempts < fewest) {
			chosen = d
			fewest = x.Attempts
		}
	}
	if chosen != nil {
		if it := h.windows.indexed(t, chosen); it != nil {
			return it, nil
		}
	}
	return t.win.heap[0], nil
}

// testItem returns the item of the test message that waits for a trial, or nil. The search goes back from the test
// message's due time, so that work which has become due since then cannot hide the test message.
func (h *Host) testItem(t *target) (*item, error) {
	if !t.trials.hasTest() {
		return nil, nil
	}
	latest, err := query.ScanLatestDue(h.opt.Store.Reader(), t.lane.id, t.id, t.trials.testDue, untriedScan)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(latest, func(d query.DueItem) bool { return d.Ref == t.trials.testMessage })
	if at < 0 {
		return nil, nil
	}
	return h.claimable(t, &latest[at]), nil
}

// firstClaimable returns the item of the first index entry that has the given kind of work and can be claimed, or nil.
func (h *Host) firstClaimable(t *target, entries []query.DueItem, work record.Work) *item {
	for i := range entries {
		if entries[i].Work != work {
			continue
		}
		if it := h.claimable(t, &entries[i]); it != nil {
			return it
		}
	}
	return nil
}

// claimable returns the item of an index entry if the item can be claimed now, and otherwise nil.
func (h *Host) claimable(t *target, d *query.DueItem) *item {
	if h.leading == 0 || d.Due > h.stamp {
		return nil
	}
	if d.Work == record.WorkUncertainRetry && h.probes.IsDeferred(d.Ref) {
		return nil
	}
	// The entry may be out of date: since it was read, its message may have been claimed, moved or postponed.
	it := h.windows.indexed(t, d)
	if it == nil || it.claim != nil || it.target != t || it.due > h.stamp {
		return nil
	}
	if it.version == 0 && !h.resolveItem(it) {
		return nil
	}
	return it
}

// firstDue returns a target's earliest due item, with its destination version known, or nil if nothing is due.
func (h *Host) firstDue(t *target) *item {
	for h.leading != 0 {
		if h.fails(h.windows.refill(t)) {
			break
		}
		if len(t.win.heap) == 0 || t.win.heap[0].due > h.stamp {
			break
		}
		// resolveItem removes an item that cannot be sent, so the next round sees another one.
		if it := t.win.heap[0]; it.version != 0 || h.resolveItem(it) {
			return it
		}
	}
	return nil
}

// awaitTrial handles a circuit whose open time has not yet passed, and returns the mono time at which to examine the
// target again. If a trial is likely to succeed now, it proposes to end the open time early.
func (h *Host) awaitTrial(t *target) time.Duration {
	s := &t.trials
	openUntil := h.monoTimeOf(t.circuit.OpenUntil)
	hasTest := s.hasTest()
	switch {
	case !t.lane.circuit.Adaptive && !hasTest:
		return openUntil // the destination has a fixed open time, which only a test message overrides
	case t.circuit.Reason == lane.ReasonThrottled:
		return openUntil // the receiver has asked for this pause
	case t.eventPending:
		return openUntil // the proposal cannot be made now
	}
	if ok, nextCheck := h.healthy(t); !ok {
		return min(nextCheck, openUntil)
	}

	// The health check has just passed, or there is none. If an earlier check failed, the receiver has come back.
	recovered := t.health.failed
	// If only the old messages are bad, a new message will succeed, and should not wait for the open time.
	tryNew := s.blameOld && s.arrivals > 0
	if hasTest || recovered || tryNew {
		if tryNew {
			s.fromLatest = true // take the most recently due message next, which is the new one
		}
		t.health.failed = false
		s.blameOld = false
		h.laneEvent(t, command.LaneTryNow, "", "")
	}
	return openUntil
}

// circuitChanged copies a target's circuit from the replicated state, and updates the trial state to match.
func (t *target) circuitChanged(stored *record.TargetRecord) {
	next := stored.Circuit
	t.circuitChangedAt = stored.ChangedAt
	if next.Openings > t.circuit.Openings && !t.lane.exports() {
		// Failures have opened the circuit, perhaps because the messages at one end are bad, so the next trial comes
		// from the other end. A throttle does not count in Openings, and so changes nothing here.
		t.trials.fromLatest = !t.trials.fromLatest
		t.trials.latestPage = nil
	}
	if next.Phase == lane.CircuitClosed {
		// fromLatest stays, because the messages at the earliest end may still be bad. A delivered sample clears it.
		t.health = health{}
		t.trials.blameOld = false
		t.trials.testMessage = record.Ref{}
	}
	t.circuit = next
}

// noteArrival records what an EffectWork means for the next trial: whether its message is new, and whether it is a test
// message. now is the current stamp.
func (t *target) noteArrival(e *command.Effect, now policy.Time) {
	if e.Attempt == 1 && e.Due <= now.Add(stamp.MaxClockSkew) {
		t.trials.arrivals++
	}
	test := record.Attribute{Name: record.AttributeTest, Value: "true"}
	if e.Submit == nil || !slices.Contains(e.Submit.Attributes, test) {
		return
	}
	t.endDialBackoff()
	// A test message gets no priority while the circuit is closed, or during a pause that the receiver has asked for.
	if t.circuit.Phase != lane.CircuitClosed && t.circuit.Reason != lane.ReasonThrottled {
		t.trials.testMessage = e.Ref
		t.trials.testDue = e.Due
	}
}

// noteClaim marks a new attempt as a trial if the circuit is half open, or as a sample if it tests whether the earliest
// messages succeed again after an outage. The claim's item must still be in the window.
func (t *target) noteClaim(c *claim, now time.Duration) {
	s := &t.trials
	switch {
	case t.circuit.Phase == lane.CircuitHalfOpen:
		t.trial = c
		c.trial = true
		c.quietLane = s.arrivals == 0 || s.arrivals == 1 && now-s.triedAt >= quietFor
		// This trial uses up the passed health check and every reason for an early trial.
		t.health.validUntil = 0
		t.health.failed = false
		s.blameOld = false
		s.arrivals = 0
		s.triedAt = now
		s.testMessage = record.Ref{}
	case s.fromLatest && !s.sampling && c.item == t.win.heap[0]:
		s.sampling = true
		c.sample = true
	}
}

// noteOutcome updates the trial state with the outcome of a request.
func (s *trialState) noteOutcome(c *claim, refusal policy.Refusal) {
	published := c.effect == policy.CircuitSuccess
	s.sawUnknown = !published && (s.sawUnknown || c.outcome.SideEffect == policy.Unknown)
	switch {
	case c.sample && published:
		*s = trialState{} // the oldest message was delivered, so the target returns to oldest-first order
	case c.sample:
		s.sampleDue = false
	case published:
		s.sampleDue = true
	case c.trial:
		// The refusal of a new message points to the receiver. The refusal of an old message leaves open whether a new
		// one would succeed. The trial's message counts as old if it was refused before. On a quiet lane every message
		// counts as old, because trying each new one at once costs the receiver at most one more request per quietFor.
		old := c.refusedBefore || c.quietLane
		s.blameOld = old && refusal != policy.NoRefusal
	}
}
