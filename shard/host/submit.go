package host

import (
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Submitted is a new message on its way into the log. It is proposed as a Command in place of the embedded Submit, and
// carries the encoded form of that Submit.
type Submitted struct {
	*command.Submit
	Encoded []byte
	// Done receives the log's answer. It is called exactly once, from any goroutine, and must be cheap.
	Done func(command.Result, error)
}

// submitVector and submitBytes bound one vector of new messages with their admissions, so that the vector fits one log
// entry and is applied or lost as a whole. A vector has up to submitVector arrivals, an admission for each submit, and
// as many admissions again for its publishes.
const (
	submitVector = 80
	submitBytes  = 128 << 10
	// maxSubmits bounds the new messages that wait for the Host's loop. Beyond it, callers propose their messages
	// themselves. That loses little, because a loop that is so far behind could not send the messages at once anyway.
	maxSubmits = 4096
)

// Submit proposes a new message for its caller. If the message could be sent at once (its lane has nothing due, and a
// connection and every permit are available), its admission goes in the same vector, which saves one log entry. If the
// log refuses or deduplicates the message, the admission is stale and the claim costs nothing. False means that this
// process does not lead, or is busy; the caller then proposes the message itself.
func (h *Host) Submit(s *Submitted) bool {
	if !h.wantsWork.Load() {
		return false
	}
	if h.queuedSubmits.Add(1) > maxSubmits || !h.inbox.put(message{submit: s}) {
		h.queuedSubmits.Add(-1)
		return false
	}
	return true
}

// arrival is a Submitted or a Published that waits for the end of the loop's turn.
type arrival struct {
	command   command.Command
	namespace string
	bytes     int
	done      func(command.Result, error)
	claims    int // how many admissions follow the command
}

func (s *Submitted) arrival() arrival {
	return arrival{command: s, namespace: s.Namespace, bytes: len(s.Encoded), done: s.Done}
}

func (p *Published) arrival() arrival {
	return arrival{command: p, namespace: p.Namespace, bytes: len(p.Encoded), done: p.Done}
}

// proposeArrivals proposes the new messages and entries of this turn, in their order. Each vector holds those of only
// one namespace, because the log lets namespaces take turns.
func (h *Host) proposeArrivals() {
	for len(h.arrivals) > 0 {
		all := h.arrivals
		n, size, namespace := 1, all[0].bytes, all[0].namespace
		for n < min(len(all), submitVector) && size+all[n].bytes <= submitBytes && all[n].namespace == namespace {
			size += all[n].bytes
			n++
		}
		h.proposeWithAdmissions(all[:n:n])
	}
	h.arrivals = nil
}

// proposeWithAdmissions proposes the first arrivals as one vector. Each is followed by the admissions of those of its
// messages that can be claimed. If a claim panics, the arrivals stay queued, and are proposed without admissions.
func (h *Host) proposeWithAdmissions(batch []arrival) {
	cmds := make([]command.Command, 0, 2*len(batch))
	var claimed []*claim
	var publishes int64
	for i := range batch {
		before := len(claimed)
		switch c := batch[i].command.(type) {
		case *Submitted:
			if claim := h.claimNew(c.Submit); claim != nil {
				claimed = append(claimed, claim)
			}
		case *Published:
			publishes++
			// A command that fills a log entry by itself would leave its admissions to the next entry.
			if batch[i].bytes <= submitBytes {
				claimed = h.claimPublished(c.Publish, claimed)
			}
		}
		batch[i].claims = len(claimed) - before
		cmds = append(cmds, batch[i].command)
		for _, c := range claimed[before:] {
			cmds = append(cmds, &c.admit)
		}
	}
	if len(claimed) > 0 {
		h.opt.Observer.Claimed(len(claimed))
	}
	h.arrivals = h.arrivals[len(batch):]
	defer h.queuedPublishes.Add(-publishes)
	defer h.queuedSubmits.Add(publishes - int64(len(batch)))
	h.proposeVector(batch, cmds, claimed)
}

func (h *Host) proposeVector(batch []arrival, cmds []command.Command, claimed []*claim) {
	want := len(cmds)
	verdict := &proposal{done: func(results []command.Result, err error) { h.admissionsDone(claimed, results, err) }}
	verdict.restarts = h.inbox.restarts
	// The callers get their results on the log's goroutine, without waiting for the loop. Only the results of the
	// admissions go through the inbox.
	answer := func(results []command.Result, err error) {
		if verdict.answered.Swap(true) {
			return // after a panic in Propose, both the log and dropMemory may call answer
		}
		err = checkAnswer(want, results, err)
		admissions := answerArrivals(batch, results, err)
		if len(claimed) > 0 {
			h.inbox.put(message{verdict: verdict, results: admissions, err: err})
		}
	}
	h.proposing = answer
	if err := h.opt.Log.Propose(cmds, ClassAdmission, answer); err != nil {
		answer(nil, err)
	}
	h.proposing = nil
}

// answerArrivals passes each arrival's result to its callback, and returns the remaining results, which are those of
// the admissions.
func answerArrivals(batch []arrival, results []command.Result, err error) []command.Result {
	var admissions []command.Result
	for _, a := range batch {
		if err != nil {
			a.done(command.Result{}, err)
			continue
		}
		a.done(results[0], nil)
		admissions = append(admissions, results[1:1+a.claims]...)
		results = results[1+a.claims:]
	}
	return admissions
}

// claimNew reserves a connection and permits for a message that is not yet in the log, so that the admission of its
// first attempt can share the message's log entry. It returns nil if the message cannot be sent at once over an idle
// connection, or if other work should go first.
func (h *Host) claimNew(s *command.Submit) *claim {
	if s.OrderingKey != "" || s.DeliverAt > h.stamp || s.LostAt != 0 {
		return nil
	}
	l := h.laneOf(s)
	if l == nil {
		return nil
	}
	if h.windows.get(job{ref: record.Ref{ID: s.ID, Generation: 1}}) != nil {
		return nil // the message is a repeat of one that is already in memory
	}
	i, known := l.find(l.newestTarget)
	if !known {
		return nil
	}
	t := l.targets[i]
	size := uint64(len(s.Payload))
	if !h.mayClaimBeforeDue(t) || l.tooLarge(size) || !h.opt.Payloads.allows(l, size) {
		return nil
	}
	opened := h.opened[versionName{lane: l.id, version: l.newest, opening: l.opening}]
	if opened == nil {
		return nil
	}
	if h.goesEarly(t, opened, 1) {
		opened.users++
		return h.newClaim(s, t, opened, nil)
	}
	if why, _ := h.requestObstacle(t); why != WhySending {
		return nil
	}
	conn, ok := h.dialer.idleConn(t, opened)
	if !ok {
		return nil
	}
	return h.newClaim(s, t, opened, conn)
}

func (h *Host) newClaim(s *command.Submit, t *target, opened *openedTarget, conn delivery.Conn) *claim {
	it := &item{
		job:     job{ref: record.Ref{ID: s.ID, Generation: 1}},
		target:  t,
		due:     max(s.DeliverAt, h.stamp),
		attempt: 1,
		version: t.lane.newest,
		era:     t.lane.era,
		pos:     -1,
	}
	c := &claim{host: h, item: it, target: t, opened: opened, conn: conn, term: h.leading, due: it.due}
	c.render(s)
	c.addAdapterFields()
	h.windows.track(it)
	h.takePermits(c)
	return c
}

// laneOf returns the lane that a new message will enter, or nil if that lane is not in memory.
func (h *Host) laneOf(s *command.Submit) *laneState {
	for _, l := range h.byName[destinationName{namespace: s.Namespace, name: s.Destination}] {
		if l.name.Slot == s.Slot {
			return l
		}
	}
	return nil
}
