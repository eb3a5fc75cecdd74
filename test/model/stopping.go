package model

import "slices"

// SwitchOff makes a webhook refuse submits, and skip the events that are published while it is off. What waits for it,
// in its queue or in the stream, goes on waiting.
type SwitchOff struct{ At }

func (s SwitchOff) do(w *World, _ *Customer, t *Target) Answer {
	t.Off = true
	t.StaysOff = t.StaysOff || s.Side() == ByPlatform && w.Upgraded
	return Accepted
}

// SwitchOn undoes SwitchOff. The skipped events stay skipped.
type SwitchOn struct{ At }

func (s SwitchOn) do(_ *World, _ *Customer, t *Target) Answer {
	if t.StaysOff && s.Side() != ByPlatform {
		return "ON_HOLD"
	}
	t.Off = false
	t.StaysOff = false
	return Accepted
}

// Pause stops sending to a target, and keeps all its new events and messages for later.
type Pause struct{ At }

func (s Pause) do(w *World, _ *Customer, t *Target) Answer {
	switch {
	case t.Closed:
		return "LANE_CLOSED"
	case !t.Paused || s.Side() == ByPlatform:
		t.Paused = true
		t.PausedBy = s.Side()
	}
	return Accepted
}

// onHold reports whether the platform has stopped the target, so that the caller cannot resume, close or delete it.
func (w *World) onHold(c *Customer, t *Target, by Caller) bool {
	paused := t.Paused && t.PausedBy == ByPlatform
	closed := t.Closed && t.ClosedBy == ByPlatform
	return (paused || closed) && by != ByPlatform || by == ByLink && w.halted(c) && !w.repeating()
}

// Resume lifts a pause, and enables a disabled target. With SkipMissed, that target skips what waits in the stream.
type Resume struct {
	At
	SkipMissed bool
}

func (s Resume) do(w *World, c *Customer, t *Target) Answer {
	switch {
	case w.onHold(c, t, s.Side()):
		return "ON_HOLD"
	case t.Closed:
		return "LANE_CLOSED"
	}
	w.noteSkip(c, t, s.Side(), s.SkipMissed)
	if s.SkipMissed && t.Disabled {
		for _, m := range t.where((*Message).inStream) {
			w.skip(m, s.Side())
		}
	}
	t.Paused = false
	t.enable()
	return Accepted
}

func (t *Target) enable() {
	if t.Disabled {
		t.Disabled = false
		t.Health = Health{}
		clear(t.Circuits)
	}
}

// ResetCircuit says that the receiver is repaired, so that its messages need not wait for a trial.
type ResetCircuit struct{ At }

func (ResetCircuit) do(_ *World, _ *Customer, t *Target) Answer {
	clear(t.Circuits)
	return Accepted
}

// Close stops a webhook until it is deleted. Its waiting messages become dead letters, and new events stay in the stream.
type Close struct{ At }

func (s Close) do(w *World, c *Customer, t *Target) Answer {
	if w.onHold(c, t, s.Side()) {
		return "ON_HOLD"
	}
	if !t.Closed || s.Side() == ByPlatform {
		t.ClosedBy = s.Side()
	}
	t.Closed = true
	t.Paused = false
	t.Disabled = false
	t.Health = Health{}
	clear(t.Circuits)
	for _, m := range t.Messages {
		if m.is(Waiting) || m.is(Uncertain) && t.policyOf(m).OnUnknown == Retry {
			w.end(c, t, m, DeadLetter)
		}
	}
	return Accepted
}

// Delete removes a target. If anything waits, that needs Force unless the deletion is repeated, and makes dead letters.
// A webhook's messages stay readable.
type Delete struct {
	At
	Force bool
}

func (s Delete) do(w *World, c *Customer, t *Target) Answer {
	exporting := func(m *Message) bool { return m.Exporting }
	waits := func(m *Message) bool { return w.Awaits(c, t, m) && (t.Kind != Endpoint || !w.tooLate(m)) }
	switch {
	case w.onHold(c, t, s.Side()), t.StaysOff && s.Side() != ByPlatform:
		return "ON_HOLD"
	case t.Has(exporting), !s.Force && !w.repeating() && t.Has(waits):
		return "IN_USE"
	}
	t.Deleted = true
	t.Paused = false
	for _, m := range t.where((*Message).Queued) {
		w.end(c, t, m, DeadLetter)
	}
	t.Messages = slices.DeleteFunc(t.Messages, func(m *Message) bool { return !m.Listed() })
	for _, m := range t.Messages {
		m.Former = true
		if m.failed() && t.KeepFailures == 0 && c.Name == Own {
			m.Ended = w.Now // it was kept for ever, and its last 30 days begin now
		}
	}
	if !t.Kind.Webhook() {
		w.settle() // its last dead letters are exported first
		delete(c.Targets, t.Name)
	}
	return Accepted
}
