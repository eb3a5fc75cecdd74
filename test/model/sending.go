package model

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Behaviour is how a receiver, or a group of workers, answers.
type Behaviour string

const (
	Healthy    Behaviour = ""           // 200, or an ack
	Failing    Behaviour = "failing"    // 500, after which it may have acted; or a nack
	Refusing   Behaviour = "refusing"   // 422, or a permanent nack
	Gone       Behaviour = "gone"       // 410
	Throttling Behaviour = "throttling" // 429
	Hanging    Behaviour = "hanging"    // it acts, and its answer never comes
	Away       Behaviour = "away"       // workers that do not read
)

// Receiver changes the behaviour of a host.
type Receiver struct {
	Host    string
	Becomes Behaviour
}

func (s Receiver) do(w *World) Answer {
	w.Receivers[s.Host] = s.Becomes
	return Accepted
}

// Request is a webhook that a receiver got, or a delivery to a worker.
type Request struct {
	Customer, Target string
	Event            string
	Version          int
	Type, User       string
	Withdrawn        bool // the mark that a Reader sees
	Host             string
	Secrets          [2]int // the numbers of the secrets that have signed it, the newer one first
}

// Circuit is what Sealane has seen of one host since its last delivery there. Messages that keep a former host wait for
// that host's circuit, and do not hold up the others.
type Circuit struct {
	Failures, Stranded int       // in a row; and how many of the last ones have left their message waiting for a verdict
	Last, Asked        time.Time // the last failure, and the last harmless request that may have had no answer
}

// open reports whether the circuit may be open.
func (c Circuit) open() bool { return c.Failures >= circuitOpensAt }

func (t *Target) circuitOf(m *Message) Circuit { return t.Circuits[t.policyOf(m).Host] }

// Health is what Sealane has seen of a target since its last delivery, at any host.
type Health struct {
	Since                   time.Time // the first failure
	GoneSince               time.Time // it has answered nothing but 410 since then,
	GoneFor                 []string  // for these events
	Interrupted             bool      // at some time since the first failure, there was nothing that could be sent
	Quiet                   bool      // the nodes were down in between
	MayDisable, MustDisable bool
}

// retryWaits is the default schedule. A wait may be a fifth longer.
var retryWaits = []time.Duration{
	time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute, 30 * time.Minute,
	2 * time.Hour, 5 * time.Hour, 10 * time.Hour, 14 * time.Hour, 20 * time.Hour,
}

// After so many failures in a row the circuit may be open. Messages then use no attempts, and one is tried at least
// every trialEvery. A webhook that holds unknown outcomes first gets a harmless request, and while it answers none, a
// message only every riskEvery.
const (
	circuitOpensAt = 5
	trialEvery     = 10 * time.Minute
	riskEvery      = time.Hour
	roundTrip      = 50 * time.Millisecond // from a request until Sealane knows its answer
)

// stopped reports whether nothing may be sent to a target. What waits goes on waiting, except at a closed or deleted one.
// New events are queued during a pause, skipped while the target is off, and stay in the stream while it is disabled or
// closed.
func (w *World) stopped(c *Customer, t *Target) bool {
	return w.halted(c) || t.Paused || t.Off || t.Disabled || t.Closed || t.Deleted
}

// halted reports whether the platform has stopped all sending of a customer.
func (w *World) halted(c *Customer) bool { return w.Paused || w.Restored || c.Paused || c.suspended() }

// forbidden says why a queued message must not be sent now, or returns nil.
func (w *World) forbidden(c *Customer, t *Target, m *Message) error {
	switch {
	case w.stopped(c, t):
		return errors.New("sending is stopped")
	case w.Now.Before(m.Due):
		return errors.New("it is not due")
	case c.Event(m.Event).Withdrawn() && m.Round == 0 && t.Kind != Reader: // only a replay by ID sends it
		return errors.New("it was withdrawn")
	case m.is(Uncertain) && t.policyOf(m).OnUnknown == Hold && !m.MayRetry:
		return errors.New("its outcome is unknown, and nobody has allowed a retry")
	}
	if ahead := w.ahead(c, t, m); ahead != nil {
		return fmt.Errorf("%s is ahead of it with the same ordering key", ahead.Event)
	}
	return nil
}

// ahead returns a message that holds up another one with its ordering key, or nil. One that is being retried, or is
// uncertain, comes first. The others go in the order in which they became due, and then in that of their acceptance.
// Messages that are sent again keep the order of their events, and only among themselves. A recover also puts those that
// it makes due back into that order, even one that is being retried.
func (w *World) ahead(c *Customer, t *Target, m *Message) *Message {
	e := c.Event(m.Event)
	if e.OrderingKey == "" {
		return nil
	}
	for _, other := range t.Messages {
		if other == m || !other.Queued() || c.Event(other.Event).OrderingKey != e.OrderingKey {
			continue
		}
		if m.Recovery != 0 && other.Recovery == m.Recovery && m.Rescheduled.IsZero() && other.Rescheduled.IsZero() {
			if cmp.Or(c.Event(other.Event).At.Compare(e.At), other.Turn-m.Turn) < 0 {
				return other
			}
			continue
		}
		earlier := cmp.Or(other.Due.Compare(m.Due), other.Turn-m.Turn) < 0
		if !m.started() && (other.started() || other.Round == m.Round && earlier) {
			return other
		}
	}
	return nil
}

func (m *Message) started() bool { return m.is(Uncertain) || !m.RetryBy.IsZero() }

// Owed returns the requests that must come without further delay. Any other request that Arrive accepts may come.
func (w *World) Owed() (owed []Request) {
	for _, c := range ByName(w.Customers) {
		for t, m := range c.messages() {
			circuit := t.circuitOf(m)
			unanswered := min(max(circuit.Asked.Sub(circuit.Last), 0), riskEvery)
			awaitsTrial := circuit.open() && w.Now.Before(circuit.Last.Add(unanswered+trialEvery))
			// After a restart, a group waits for a lease's length before it delivers a message that may crash its worker.
			awaitsTrial = awaitsTrial || t.Kind == Group && t.Health.Quiet
			due := m.Queued() && !w.Now.Before(m.RetryBy) && !awaitsTrial && w.Receivers[t.policyOf(m).Host] != Away
			if due && w.forbidden(c, t, m) == nil {
				owed = append(owed, w.request(c, t, m))
			}
		}
	}
	return owed
}

func (w *World) request(c *Customer, t *Target, m *Message) Request {
	e := c.Event(m.Event)
	r := Request{Customer: c.Name, Target: t.Name, Event: e.Name, Version: m.Version, Type: e.Type, User: e.User}
	r.Host = t.policyOf(m).Host
	r.Withdrawn = t.Kind == Reader && e.Withdrawn()
	r.Secrets[0] = t.Secret
	if w.Now.Before(t.OldSecretUntil) {
		r.Secrets[1] = t.OldSecret
	}
	return r
}

// Arrive judges a request, and applies the answer that it got.
func (w *World) Arrive(r Request, answer Behaviour) error {
	c := w.Customers[r.Customer]
	if c == nil || c.Target(r.Target) == nil || c.Event(r.Event) == nil {
		return errors.New("there is no such target or event")
	}
	t := c.Target(r.Target)
	waiting := t.where(func(m *Message) bool { return m.Event == r.Event && m.Version == r.Version && m.Pending() })
	if len(waiting) > 0 && t.Kind == Group {
		w.take(c, t, waiting[0]) // in an outage, a group takes only the events that it tries
	}
	if len(waiting) == 0 || !waiting[0].Queued() {
		return fmt.Errorf("it does not wait to be sent in this version; its fate is %s", w.fate(t, c.Event(r.Event), t.of(r.Event)...))
	}
	m := waiting[0]
	if ahead := w.ahead(c, t, m); ahead != nil && t.mayBeExhausted(ahead) {
		w.end(c, t, ahead, DeadLetter)
	}
	if err := w.forbidden(c, t, m); err != nil {
		return err
	}
	circuit := t.circuitOf(m)
	pause := w.Now.Sub(circuit.Last)
	stranded := circuit.Stranded >= circuitOpensAt && r.Host == t.Host
	if stranded && w.asksInVain(t, r.Host) && pause > roundTrip && pause < riskEvery {
		return errors.New("the receiver has answered no harmless request")
	}
	if want := w.request(c, t, m); r != want {
		return fmt.Errorf("it should be %+v", want)
	}
	w.answered(c, t, m, answer)
	w.settle()
	return nil
}

func (w *World) asksInVain(t *Target, host string) bool {
	holds := t.Has(func(m *Message) bool { return t.policyOf(m).OnUnknown == Hold })
	return holds && t.Kind.Webhook() && t.Circuits[host].open() && w.Receivers[host] == Hanging
}

// answered applies the answer to a request.
func (w *World) answered(c *Customer, t *Target, m *Message, answer Behaviour) {
	// A repeat is always marked, unless the receiver has refused every earlier request.
	receiver := actedKey(c, t, m)
	acts := answer == Healthy || answer == Hanging || answer == Failing && t.Kind.Webhook()
	m.MustBeMarked = m.MustBeMarked || acts && w.Acted[receiver]
	m.MayBeMarked = m.MayBeMarked || w.Acted[receiver] || acts && answer != Healthy
	w.Acted[receiver] = w.Acted[receiver] || acts
	m.Requests++
	m.MayRetry = false

	if answer == Healthy {
		w.end(c, t, m, Delivered)
		// A failure at the same moment may still have disabled the target.
		t.Health = Health{MayDisable: t.Health.MayDisable || t.DisableAfter > 0 && len(t.Circuits) > 0}
		delete(t.Circuits, t.policyOf(m).Host)
		return
	}
	if answer == Hanging {
		m.State = Uncertain
		m.Unknown = true
	}
	// An endpoint that refuses a message may refuse all of them, as with a wrong secret, so it gets retries too.
	permanent := answer == Refusing && t.Kind != Endpoint
	if (answer == Failing || answer == Hanging && t.Kind.Webhook()) && t.circuitOf(m).Failures < circuitOpensAt-1 {
		m.Counted++
	}
	// A message that has waited for long, as in an outage, may be further along its schedule than its requests say.
	wait := max(retryWaits[min(m.Requests, len(retryWaits))-1], min(5*w.Now.Sub(m.Due), slices.Max(retryWaits)))
	m.RetryBy = w.Now.Add(wait * 6 / 5)
	if t.Kind == Group {
		m.RetryBy = w.Now.Add(time.Second)
	}
	held := m.is(Uncertain) && t.policyOf(m).OnUnknown == Hold
	if !held && (permanent || m.Counted >= t.policyOf(m).Attempts || w.retryComesTooLate(t, m)) {
		w.end(c, t, m, DeadLetter)
	}
	if !permanent || t.Kind == Group {
		w.noteFailure(t, m, answer)
	}
}

// retryComesTooLate reports whether the next retry of an unknown outcome would come after the message's expire_at or
// written lifetime. The message is then given up at once.
func (w *World) retryComesTooLate(t *Target, m *Message) bool {
	if !m.is(Uncertain) || !t.Kind.Webhook() || m.Counted == 0 {
		return false
	}
	wait, lifetime := retryWaits[min(m.Counted, len(retryWaits))-1]*4/5, t.policyOf(m).Lifetime
	return passed(m.ExpireAt, w.Now.Add(wait)) || lifetime > 0 && m.Age+wait >= lifetime
}

// mayBeExhausted reports whether a message may have used up its attempts, which can depend on how other messages fare.
func (t *Target) mayBeExhausted(m *Message) bool {
	return m.Queued() && m.Requests >= t.policyOf(m).Attempts
}

// noteFailure allows Sealane to disable a target at its first failure after 5 days without a delivery, or an endpoint
// after an hour of nothing but 410 for at least three messages. It must do so unless nothing was tried for a while.
// Throttling also slows the target down as an open circuit does.
func (w *World) noteFailure(t *Target, m *Message, answer Behaviour) {
	circuit := t.circuitOf(m)
	circuit.Stranded++
	if answer != Hanging || t.policyOf(m).OnUnknown != Hold || t.policyOf(m).Host != t.Host {
		circuit.Stranded = 0
	}
	if t.Kind != Group || m.Requests == 1 || circuit.Failures == 0 { // a group counts each run of a message once
		circuit.Failures++
	}
	h := &t.Health
	if answer == Throttling {
		circuit.Failures += circuitOpensAt
		h.Interrupted = true
	}
	circuit.Last = w.Now
	t.Circuits[t.policyOf(m).Host] = circuit

	h.GoneSince = cmp.Or(h.GoneSince, w.Now)
	if !slices.Contains(h.GoneFor, m.Event) {
		h.GoneFor = append(h.GoneFor, m.Event)
	}
	if answer != Gone {
		h.GoneSince = time.Time{}
		h.GoneFor = nil
	}
	h.Since = cmp.Or(h.Since, w.Now)
	after := t.DisableAfter
	if t.Kind == Endpoint {
		after = cmp.Or(after, 5*day)
	}
	gone := t.Kind == Endpoint && len(h.GoneFor) >= 3 && w.Now.Sub(h.GoneSince) >= time.Hour
	beyond := func(margin time.Duration) bool { return after > 0 && w.Now.Sub(h.Since) >= after+margin }
	h.MayDisable = h.MayDisable || gone || beyond(-roundTrip)
	h.MustDisable = h.MustDisable || !h.Interrupted && (gone || beyond(roundTrip) && !h.Quiet)
}

// end gives a message a final state.
func (w *World) end(c *Customer, t *Target, m *Message, state State) {
	if state == Expired {
		m.Late = !w.lifetimeOver(c, t, m)
	}
	m.State = state
	m.Ended = w.Now
	switch {
	case state == Delivered:
		m.Had = true
		if t.Kind != Reader {
			c.Usage.Delivered++
		}
	case t.Export && state != Cancelled && w.deadLetter(t, m):
		m.Exporting = true
	}
}

// deadLetter reports whether a message is a dead letter. What a webhook's lifetime has ended is one like any other,
// although its state is Expired. A sender's expire_at and a group's lifetime mean "not late", so they make none.
func (w *World) deadLetter(t *Target, m *Message) bool {
	outage := m.failure() == Expired && t.Kind.Webhook() && !m.Late
	return m.failure() == DeadLetter || outage && w.Upgraded
}

func actedKey(c *Customer, t *Target, m *Message) string {
	return fmt.Sprint(c.Name, "/", t.Name, "/", m.Event)
}
