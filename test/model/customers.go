package model

import (
	"cmp"
	"slices"
	"time"
)

// AddVersion adds the second version of InvoicePaid to the catalog, and says which is the Default of new endpoints.
type AddVersion struct{ Default int }

func (s AddVersion) do(w *World) Answer {
	w.Platform.HasVersions = true
	w.Platform.DefaultVersion = s.Default
	return Accepted
}

// Retire lets a publish leave out the first version of InvoicePaid. Whoever still asks for that gets the second then.
type Retire struct{}

func (Retire) do(w *World) Answer {
	w.Platform.Retired = true
	return Accepted
}

// ApplyDefaults gives a customer's endpoints the platform's present defaults. Nothing else changes their defaults.
type ApplyDefaults struct{ For }

func (ApplyDefaults) do(w *World, c *Customer) Answer {
	for _, t := range c.Targets {
		t.DefaultVersion = w.Platform.DefaultVersion
	}
	return Accepted
}

// SetGrace says for how long the customers that are deleted from now on can be restored.
type SetGrace struct{ To time.Duration }

func (s SetGrace) do(w *World) Answer {
	w.Platform.Grace = s.To
	return Accepted
}

// PauseCluster stops all sending. Events are still accepted.
type PauseCluster struct{}

func (PauseCluster) do(w *World) Answer {
	w.Paused = true
	return Accepted
}

// ResumeCluster lifts one pause: that of a restore, or else that of an operator.
type ResumeCluster struct{}

func (ResumeCluster) do(w *World) Answer {
	switch {
	case len(w.Undone) > 0:
		return "CHANGES_UNDONE"
	case w.Restored:
		w.Restored = false
		w.putBack()
		for _, c := range w.Customers {
			if c.suspended() {
				c.SuspendedUntil = w.Now.Add(w.grace()) // the grace starts again
			}
		}
	case w.Paused:
		w.Paused = false
	default:
		return "CLUSTER_NOT_PAUSED"
	}
	return Accepted
}

// SignUp creates a customer with its streams and keys. It gets nothing of a former owner of its name.
type SignUp struct {
	Customer   string
	Partitions int // of its stream, which changes nothing that arrives
}

func (s SignUp) do(w *World) Answer {
	if c := w.Customers[s.Customer]; c != nil && c.suspended() {
		return "NAMESPACE_DELETED"
	} else if c != nil {
		return "NAMESPACE_EXISTS"
	}
	w.Owners++
	w.Customers[s.Customer] = &Customer{
		Name:       s.Customer,
		Owner:      w.Owners,
		Partitions: s.Partitions,
		Revoked:    map[Caller]bool{},
		Targets:    map[string]*Target{},
	}
	return Accepted
}

// PauseCustomer stops all sending of one customer, which the customer cannot undo.
type PauseCustomer struct{ For }

func (PauseCustomer) do(_ *World, c *Customer) Answer {
	c.Paused = true
	return Accepted
}

// ResumeCustomer lifts that pause.
type ResumeCustomer struct{ For }

func (ResumeCustomer) do(_ *World, c *Customer) Answer {
	c.Paused = false
	return Accepted
}

// DeleteCustomer suspends a customer for the grace, at whose end its data is removed. With Now it is removed at once.
type DeleteCustomer struct {
	For
	Now bool
}

func (s DeleteCustomer) do(w *World, c *Customer) Answer {
	switch {
	case s.Now, w.Platform.Grace == 0 && !c.suspended() && c.empty():
		w.remove(c)
	case !c.suspended():
		c.SuspendedUntil = w.Now.Add(w.grace())
	}
	return Accepted
}

func (w *World) grace() time.Duration { return cmp.Or(w.Platform.Grace, 7*day) }

// empty reports whether a deletion would lose nothing: no target, no undelivered message and no event.
func (c *Customer) empty() bool {
	for _, t := range c.Targets {
		if !t.Deleted || t.Has(func(m *Message) bool { return m.Listed() && m.failed() && !t.covered(m) }) {
			return false
		}
	}
	return len(c.Exports) == 0 && !slices.ContainsFunc(c.Events, func(e *Event) bool { return e.inStream() || e.Delayed })
}

// EndGrace is the one step that Sealane makes by itself. It removes a customer that waits for its deletion.
type EndGrace struct{ For }

func (EndGrace) do(w *World, c *Customer) Answer {
	if c.suspended() {
		w.remove(c)
	}
	return Accepted
}

// RestoreCustomer takes back a deletion during its grace. Keys work again, and what waits is sent.
type RestoreCustomer struct{ For }

func (RestoreCustomer) do(w *World, c *Customer) Answer {
	if !c.suspended() {
		return "NAMESPACE_NOT_DELETED"
	}
	c.SuspendedUntil = time.Time{}
	c.KeptUntil = w.Now.Add(day)
	return Accepted
}

// RevokeKey ends one of a customer's API keys. Its endpoints go on getting events.
type RevokeKey struct {
	For
	Key Caller
}

func (s RevokeKey) do(_ *World, c *Customer) Answer {
	c.Revoked[s.Key] = true
	return Accepted
}

// SetQuota limits the number of a customer's endpoints and destinations. Lowering it removes none.
type SetQuota struct {
	For
	Destinations int
}

func (s SetQuota) do(_ *World, c *Customer) Answer {
	c.MaxTargets = s.Destinations
	return Accepted
}

// KeepEvents writes the age at which the stream removes events, even those that a target has not taken.
type KeepEvents struct {
	For
	Age time.Duration
}

func (s KeepEvents) do(_ *World, c *Customer) Answer {
	c.KeepEvents = s.Age
	return Accepted
}
