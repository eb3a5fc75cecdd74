package model

import (
	"cmp"
	"slices"
	"time"
)

// Wait lets time pass. Whoever makes this step calls Advance.
type Wait struct{ For time.Duration }

func (Wait) do(*World) Answer { return Accepted }

// Advance lets the time pass until now, with no request in between.
func (w *World) Advance(now time.Time) {
	w.Now = latest(w.Now, now)
	for _, c := range w.Customers {
		for t, m := range c.messages() {
			if m.Queued() {
				w.age(c, t, m)
			}
		}
	}
	w.Clock = w.Now
	w.settle()
}

// Outage lets the time pass until now, while no node runs. That counts as any other time, except towards a grace.
func (w *World) Outage(now time.Time) {
	w.HadOutage = true
	for _, c := range w.Customers {
		if c.suspended() {
			c.SuspendedUntil = c.SuspendedUntil.Add(now.Sub(w.Clock))
		}
		c.KeptUntil = c.KeptUntil.Add(now.Sub(w.Clock))
		for _, t := range c.Targets {
			t.Health.Quiet = !t.Health.Since.IsZero()
		}
	}
	w.Advance(now)
}

// age counts the time since the Clock against a message's lifetime. That begins when the message is due and has its turn.
// The default lifetime does not run while sending is stopped, but a written one does. Neither runs after the message's
// expire_at, so that its age tells which of the two has ended it.
func (w *World) age(c *Customer, t *Target, m *Message) {
	until := w.Now
	if passed(m.ExpireAt, until) {
		until = m.ExpireAt
	}
	elapsed := max(0, until.Sub(latest(w.Clock, m.Due)))
	switch {
	case t.Kind.Webhook() && w.ahead(c, t, m) != nil:
		m.Age = 0
		m.AgeStopped = 0
	case !w.stopped(c, t):
		m.Age += elapsed
	case t.policyOf(m).Lifetime > 0:
		m.Age += elapsed
		m.AgeStopped += elapsed
	}
	if !w.heldByPlatform(c, t) {
		m.Held += elapsed
	}
}

// abandoned reports whether a customer's endpoint may be dead: it is disabled or switched off, or the customer has paused
// it. What waits for such an endpoint is kept for 30 days. What the platform has paused is kept for ever.
func (w *World) abandoned(c *Customer, t *Target) bool {
	stopped := t.Disabled || t.Paused || t.Off
	return c.Name != Own && t.Kind.Webhook() && stopped && !w.heldByPlatform(c, t)
}

func (w *World) heldByPlatform(c *Customer, t *Target) bool {
	return w.halted(c) || t.Paused && t.PausedBy == ByPlatform
}

// settle does what Sealane does by itself, apart from sending requests.
func (w *World) settle() {
	w.relay()
	for _, c := range ByName(w.Customers) {
		if passed(c.SuspendedUntil, w.Now) && !w.Restored {
			w.archive(EndGrace{For{Customer: c.Name}})
			continue
		}
		byTime := func(a, b *Event) int { return a.At.Compare(b.At) }
		for _, e := range slices.SortedStableFunc(slices.Values(c.Events), byTime) {
			if e.Delayed && passed(e.ExpireAt, w.Now) && !w.Restored {
				e.cancel() // a pause has kept it from the stream for too long
			}
			if e.Delayed && passed(e.At, w.Now) && !w.halted(c) {
				w.append(c, e)
			}
		}
		for t, m := range c.messages() {
			if m.inStream() {
				m.Version = t.versionOf(c.Event(m.Event))
			}
			if (m.inStream() || m.Unread || m.Unsure) && w.Takes(c, t) {
				w.take(c, t, m)
			}
			if m.inStream() && t.Kind == Endpoint && !w.Awaits(c, t, m) {
				w.take(c, t, m) // an endpoint needs no room to come past an event that it refuses
				m.Unsure = true
			}
			if m.Queued() && w.outOfTime(c, t, m) && !w.Restored {
				w.expire(c, t, m)
			}
			if m.Exporting && !w.halted(c) {
				m.Exporting = false
				m.Exported = true
				c.Exports = append(c.Exports, m.Event)
				c.Usage.Published++
			}
		}
		for _, t := range c.Targets {
			idle := w.stopped(c, t) || !t.Has(func(m *Message) bool { return m.Queued() && w.forbidden(c, t, m) == nil })
			t.Health.Interrupted = t.Health.Interrupted || idle && !t.Health.Since.IsZero()
			for host, circuit := range t.Circuits {
				if !w.asksInVain(t, host) {
					continue
				}
				circuit.Asked = w.Now
				t.Circuits[host] = circuit
				t.Health.MayDisable = t.Health.MayDisable || t.DisableAfter > 0 && w.Now.Sub(t.Health.Since) >= t.DisableAfter
			}
		}
		if !w.Restored {
			w.applyRetention(c)
		}
	}
}

// outOfTime reports whether a message may no longer be sent. A Reader gets an event even after its expire_at.
func (w *World) outOfTime(c *Customer, t *Target, m *Message) bool {
	return t.Kind != Reader && (passed(m.ExpireAt, w.Now) || w.lifetimeOver(c, t, m))
}

func (w *World) lifetimeOver(c *Customer, t *Target, m *Message) bool {
	if written := t.policyOf(m).Lifetime; written > 0 {
		return m.Age >= written
	}
	return t.Kind.Webhook() && m.Age-m.AgeStopped >= 3*day || w.abandoned(c, t) && m.Held >= 30*day
}

// expire ends a message whose time has run out. One that may have arrived never counts as expired: it is given up if its
// target retries unknown outcomes, and otherwise still waits for a verdict.
func (w *World) expire(c *Customer, t *Target, m *Message) {
	switch {
	case m.is(Waiting):
		w.end(c, t, m, Expired)
	case t.policyOf(m).OnUnknown == Retry, t.Kind == Group:
		w.end(c, t, m, DeadLetter)
	default:
		m.MayRetry = false
	}
}

// applyRetention removes what has been kept for long enough, which may take an hour more. A replay stays with its failure.
func (w *World) applyRetention(c *Customer) {
	for t, m := range c.messages() {
		outlived := func(failed time.Time) bool { return passed(failed.Add(w.failureKeptFor(c, t, m)), w.Now) }
		keptFor := cmp.Or(t.KeepMessages, 7*day)
		old := passed(m.Ended.Add(keptFor), w.Now) && (m.FailedAt.IsZero() || outlived(m.FailedAt))
		if m.failed() {
			old = outlived(m.Ended) && (old || !m.is(Cancelled))
		}
		old = old && !w.Now.Before(m.Rescheduled.Add(keptFor))
		ended := m.Listed() && !m.Queued() && !m.Exporting
		remembered := c.Event(m.Event).SubmittedTo != "" && w.Remembers(c, c.Event(m.Event))
		if ended && old && !remembered {
			m.Gone = true
		}
		unneeded := t.Kind == Group && passed(c.Event(m.Event).RemovedAt, w.Now.Add(-keptFor))
		if m.is(Delivered) && (unneeded || t.KeepPayloads > 0 && passed(m.Ended.Add(t.KeepPayloads), w.Now)) {
			m.Emptied = true
		}
	}
	// A stream removes its oldest events first, so one that must stay keeps all later ones.
	for _, e := range c.Events {
		if e.inStream() && !w.removable(c, e) {
			break
		}
		if e.inStream() {
			e.RemovedAt = w.Now
		}
		for _, m := range c.messages() {
			if m.Event == e.Name && m.inStream() {
				m.State = Skipped
			}
			m.Unread = m.Unread && m.Event != e.Name
		}
	}
}

// protected reports whether retention removes nothing undelivered: during a grace, and for a day after a customer's return.
func (w *World) protected(c *Customer) bool { return c.suspended() || w.Now.Before(c.KeptUntil) }

const forever = 100 * 365 * day

// failureKeptFor returns for how long a dead letter or an expired message is kept. By default it stays until somebody has
// dealt with it, but a customer's webhook keeps it for only 30 days, so that a dead one keeps no personal data for ever.
func (w *World) failureKeptFor(c *Customer, t *Target, m *Message) time.Duration {
	dealtWith := !m.failed() || m.Exported || c.Event(m.Event).Erased || t.covered(m) || t.Deleted
	meant := m.is(Expired) && (m.Late || m.Policy.Lifetime > 0)
	switch {
	case w.protected(c):
		return forever
	case t.KeepFailures > 0:
		return t.KeepFailures
	case c.Name == Own || t.Kind == Group:
		if !dealtWith && !meant {
			return forever
		}
	case w.heldByPlatform(c, t):
		return forever
	}
	return 30 * day
}

// removable reports whether the stream's retention removes an event. A written age removes even an event that targets
// still need. By default a customer's stream keeps events for 30 days, and then for as long as a target that is not
// abandoned needs them. The platform's own stream keeps everything.
func (w *World) removable(c *Customer, e *Event) bool {
	aged := passed(e.At.Add(cmp.Or(c.KeepEvents, 30*day)), w.Now)
	if !aged || c.KeepEvents == 0 && c.Name == Own {
		return false
	}
	for t, m := range c.messages() {
		needed := m.Event == e.Name && (m.Unread || m.inStream() || m.Queued() && !t.Kind.Webhook())
		if needed && (w.protected(c) || c.KeepEvents == 0 && !w.abandoned(c, t)) {
			return false
		}
	}
	return true
}
