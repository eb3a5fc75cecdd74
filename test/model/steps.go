package model

import "slices"

// Step is something that a user does, or that happens. It has a method do in one of the three forms below.
type Step any

type (
	worldStep    interface{ do(w *World) Answer }
	customerStep interface {
		Who() For
		do(w *World, c *Customer) Answer
	}
	targetStep interface {
		Where() At
		do(w *World, c *Customer, t *Target) Answer
	}
)

// Caller is whoever makes a step: the platform, or the customer with an API key of one role or with a portal link.
type Caller string

const (
	ByPlatform Caller = ""
	ByAdmin    Caller = "admin" // the key has the role submitter too
	ByOperator Caller = "operator"
	ByReader   Caller = "reader"
	ByLink     Caller = "link" // it can make only the steps that the portal offers
)

// For is the part of a step that names a customer, and the caller.
type For struct {
	By       Caller
	Customer string
}

// At is the part of a step that names a target.
type At struct {
	For
	Target string
}

// Who returns the step's customer and caller.
func (f For) Who() For { return f }

// Side returns as whom the caller acts. The keys of the platform's own namespace act for the platform.
func (f For) Side() Caller {
	if f.Customer == Own && f.By != ByLink {
		return ByPlatform
	}
	return f.By
}

// Where returns the step's customer, caller and target.
func (a At) Where() At { return a }

// Answer is what the caller of a step is told: one of the constants, or the reason of an error as the manual names it.
type Answer string

const (
	Accepted     Answer = "accepted"
	Deduplicated Answer = "deduplicated"
)

// Do makes a step. Unless the answer is Accepted, nothing has changed. The step must be one that a user could make now:
// for example, a replay needs a message whose ID somebody knows.
func (w *World) Do(step Step) Answer {
	answer := w.archive(step)
	w.settle()
	return answer
}

func (w *World) do(step Step) Answer {
	if s, ok := step.(worldStep); ok {
		return s.do(w)
	}
	who := step.(interface{ Who() For }).Who()
	c := w.Customers[who.Customer]
	switch {
	case c == nil:
		return "NAMESPACE_NOT_FOUND"
	case w.repeating(): // its caller had the right
	case who.By != ByPlatform && (c.suspended() || c.Revoked[who.By]):
		return "CREDENTIAL_INVALID"
	case rank[who.By] < rank[weakestKey(step)]:
		return "ROLE_REQUIRED"
	case c.suspended() && !worksWhileSuspended(step):
		return "NAMESPACE_NOT_FOUND"
	}
	if s, ok := step.(customerStep); ok {
		return s.do(w, c)
	}
	s := step.(targetStep)
	if t := c.Target(s.Where().Target); t != nil {
		return s.do(w, c, t)
	}
	return "NOT_FOUND"
}

var rank = map[Caller]int{ByReader: 1, ByOperator: 2, ByAdmin: 3, ByLink: 3, ByPlatform: 4}

// weakestKey returns the caller with the fewest rights that may make a step.
func weakestKey(step Step) Caller {
	switch step.(type) {
	case Pause, Resume, ResetCircuit, Repin, Replay, ReplayAll, Recover, Seek, Resolve,
		Cancel, CancelDelayed, CancelAll, Withdraw, Reinstate, Reschedule:
		return ByOperator
	case Apply, ChangeURL, ChangeFilter, ChooseVersion, RotateSecret, SaveFile, SwitchOff, SwitchOn, Close, Delete,
		RevokeKey, KeepEvents, Purge, Erase, Publish, Submit, Repeat:
		return ByAdmin
	}
	return ByPlatform
}

// worksWhileSuspended lists what the platform can still do to a customer that waits for its deletion.
func worksWhileSuspended(step Step) bool {
	switch step.(type) {
	case SaveFile, Purge, Erase, Cancel, Reschedule, RevokeKey, SetQuota, ApplyDefaults,
		PauseCustomer, ResumeCustomer, DeleteCustomer, EndGrace, RestoreCustomer:
		return true
	}
	return false
}

// Departure names a known fault of the product. While it is switched on, the model expects the wrong result, or the
// driver avoids the steps that would show it. Each has a story of its name in driver/testdata/departures, and a test
// fails once that story passes without the switch. Whoever fixes a fault deletes its departure, and keeps its story.
type Departure string

// Departs reports whether a departure is switched on.
func (w *World) Departs(d Departure) bool { return slices.Contains(w.Departures, d) }
