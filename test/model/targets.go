package model

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Settings is what a user has written about a target. A zero value stands for the default.
type Settings struct {
	Policy
	Filter
	Version      int           // the version of InvoicePaid that it has chosen
	Backlog      int           // how many messages may be queued; further events wait in the stream
	DisableAfter time.Duration // default: 5 days for an endpoint, and never for a destination
	KeepMessages time.Duration // delivered and cancelled ones; default: 7 days
	KeepPayloads time.Duration // of delivered messages; default: as long as the message
	KeepFailures time.Duration // default: see failureKeptFor
	Export       bool          // dead letters are copied to the customer's second stream
	Pinned       bool          // waiting messages keep their policy, even its host
}

// Policy is the part of the settings that a message keeps when its target changes, unless it follows. See policyOf.
type Policy struct {
	Host      string        // of the URL, or where the workers run
	Attempts  int           // default: 12, and 4 for a group
	Lifetime  time.Duration // default: 3 days for a webhook, and none for a group
	OnUnknown string        // Hold or Retry; default: Hold for a destination, and Retry otherwise
}

// What follows a request whose outcome is unknown.
const (
	Hold  = "hold"  // the message waits for an operator's verdict
	Retry = "retry" // it is sent again, and becomes a dead letter when its attempts are used up
)

// Filter selects events. An empty field selects all.
type Filter struct {
	Types string // a type, or a prefix such as "invoice.*"
	User  string // the value of the attribute user
}

// policyOf returns a message's present policy. An endpoint's messages follow every change, and others only a new URL.
func (t *Target) policyOf(m *Message) Policy {
	p := m.Policy
	if m.inStream() || t.follows(m) {
		p = t.Policy
	}
	switch t.Kind {
	case Group:
		p.Attempts = cmp.Or(p.Attempts, 4)
	case Destination:
		p.OnUnknown = cmp.Or(p.OnUnknown, Hold)
	}
	p.Attempts = cmp.Or(p.Attempts, 12)
	p.OnUnknown = cmp.Or(p.OnUnknown, Retry)
	return p
}

func (t *Target) follows(m *Message) bool {
	undecided := m.is(Uncertain) && !m.MayRetry && m.Policy.OnUnknown == Hold // it waits for a verdict, not for its turn
	return t.Kind.Webhook() && !t.Pinned && !undecided && (t.Kind == Endpoint || m.Policy.Host != t.Host)
}

// Apply creates a target, or replaces its settings. A new endpoint gets the events that are published from now on, and
// a new secret. Workers get all events that the stream has, unless they start AtEnd.
type Apply struct {
	For
	Target string
	Kind   Kind
	Settings
	AtEnd bool
}

func (s Apply) do(w *World, c *Customer) Answer {
	if t := c.Target(s.Target); t != nil {
		if t.Kind == Endpoint { // its customer may have chosen in the portal
			s.Version = cmp.Or(s.Version, t.Version)
		}
		t.change(s.Settings)
		return Accepted
	}
	webhooks := slices.DeleteFunc(ByName(c.Targets), func(t *Target) bool { return !t.Kind.Webhook() || t.Deleted })
	if s.Kind.Webhook() && c.MaxTargets > 0 && len(webhooks) >= c.MaxTargets {
		return "QUOTA_EXCEEDED"
	}
	t := &Target{Name: s.Target, Kind: s.Kind, Settings: s.Settings, DefaultVersion: w.Platform.DefaultVersion}
	t.Old = !w.Upgraded
	t.Circuits = map[string]Circuit{}
	if former := c.Targets[s.Target]; former != nil {
		t.Messages = former.Messages // a webhook goes on with the history of its name
	}
	c.Targets[s.Target] = t
	if s.Kind == Endpoint {
		w.newSecret(c, t)
	} else if !s.Kind.Webhook() { // new workers know nothing of former ones
		maps.DeleteFunc(w.Acted, func(key string, _ bool) bool { return strings.HasPrefix(key, c.Name+"/"+t.Name+"/") })
	}
	for _, e := range c.Events {
		if !s.Kind.Webhook() && !s.AtEnd && e.inStream() {
			w.offer(t, e)
		}
	}
	return Accepted
}

func (t *Target) change(to Settings) {
	waitsThere := func(m *Message) bool { return m.Queued() && m.Policy.Host == to.Host }
	if to.Host != t.Host && !t.Has(waitsThere) {
		delete(t.Circuits, to.Host) // the new receiver has not failed
	}
	t.Settings = to
	for _, m := range t.Messages {
		if m.Queued() && t.follows(m) {
			m.Policy = t.Policy
		}
	}
}

// ChangeURL gives a webhook another host. Waiting messages go there with their IDs and in their order, unless it is Pinned.
type ChangeURL struct {
	At
	Host string
}

func (s ChangeURL) do(_ *World, _ *Customer, t *Target) Answer {
	to := t.Settings
	to.Host = s.Host
	t.change(to)
	return Accepted
}

// ChangeFilter changes the event types of an endpoint. An event that waits in the stream must pass both filters.
type ChangeFilter struct {
	At
	Types string
}

func (s ChangeFilter) do(_ *World, _ *Customer, t *Target) Answer {
	t.Types = s.Types
	return Accepted
}

// ChooseVersion holds for the events that the target takes from the stream afterwards. A message keeps its version.
type ChooseVersion struct {
	At
	Version int
}

func (s ChooseVersion) do(_ *World, _ *Customer, t *Target) Answer {
	t.Version = s.Version
	return Accepted
}

// Repin gives the waiting messages the present policy.
type Repin struct{ At }

func (Repin) do(_ *World, _ *Customer, t *Target) Answer {
	for _, m := range t.Messages {
		if m.is(Waiting) {
			m.Policy = t.Policy
		}
	}
	return Accepted
}

// RotateSecret gives an endpoint a new secret. The old one signs too for a day, unless it has Leaked.
type RotateSecret struct {
	At
	Leaked bool
	Force  bool
}

func (s RotateSecret) do(w *World, c *Customer, t *Target) Answer {
	if w.Now.Before(t.OldSecretUntil) && !s.Force && !s.Leaked {
		return "ROTATION_IN_PROGRESS"
	}
	t.OldSecret = t.Secret
	t.OldSecretUntil = w.Now.Add(day)
	if s.Leaked {
		t.OldSecretUntil = w.Now
	}
	w.newSecret(c, t)
	return Accepted
}

func (w *World) newSecret(c *Customer, t *Target) {
	w.Secrets[c.Name+"/"+t.Name]++
	t.Secret = w.Secrets[c.Name+"/"+t.Name]
}

// File is the output of destination get.
type File struct {
	Customer string
	Owner    int
	Target   Target
}

// SaveFile keeps the definition of a webhook, with its encrypted secret, in the world's one file.
type SaveFile struct{ At }

func (SaveFile) do(w *World, c *Customer, t *Target) Answer {
	w.File = &File{Customer: c.Name, Owner: c.Owner, Target: *t}
	w.File.Target.Messages = nil
	w.File.Target.Circuits = nil
	return Accepted
}

// ApplyFile creates the file's target again, as the platform. It goes to the customer that the file came from.
// A deleted endpoint gets its secret back unless that was rotated, and the next owner of the customer's name a new one.
type ApplyFile struct{}

func (ApplyFile) do(w *World) Answer {
	saved := w.File.Target
	c := w.Customers[w.File.Customer]
	replaced := c.Targets[saved.Name] != nil && c.Targets[saved.Name].Secret != saved.Secret
	generated := w.Secrets[w.File.Customer+"/"+saved.Name]
	answer := w.do(Apply{Customer: w.File.Customer, Target: saved.Name, Kind: saved.Kind, Settings: saved.Settings})
	if answer != Accepted {
		return answer
	}
	t := c.Targets[saved.Name]
	t.Off = saved.Off
	if c.Owner == w.File.Owner && !replaced {
		t.Secret = saved.Secret
		w.Secrets[c.Name+"/"+t.Name] = generated
	}
	return Accepted
}
