package audit

import (
	"errors"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// Record is what happened outside a cluster, in one namespace. A suite fills in the evidence that it has.
type Record struct {
	Submitted []Submitted
	Requests  []Request // in the order of their arrival
	Changes   []Change
	Pauses    []Pause
	Stream    *Stream

	// Destination, if set, limits the audit to the messages of one destination or consumer group.
	Destination string
	// Exporters are the destinations that export their dead letters to the receiver.
	Exporters []string
	// Broker says that Requests are what a broker has stored. It has no trace of a refusal or of a dropped duplicate.
	Broker bool
	// Gateway says that a gateway may have answered with a 5xx in the receiver's place. Such an attempt must be UNKNOWN.
	Gateway bool
	// ClockFaults says that a node's clock may have been wrong. Early requests are then only counted.
	ClockFaults bool
	// Restored says that the cluster may come from a backup. A restore begins the terms anew, so they are not compared.
	Restored bool
	// RestoredTo, if set, is the point of that restore. What was acknowledged or arrived later may be missing.
	RestoredTo time.Time
	// Derived, if set, makes the audit check traces and counts. The cluster must have kept counts since its creation.
	Derived *Derived
	// Read, unless nil, is called with each message, one at a time.
	Read func(*sealanev1.Message)
}

// mayLack reports whether a restore excuses the absence of what happened at a time.
func (r *Record) mayLack(at time.Time) bool {
	return !r.RestoredTo.IsZero() && !at.Before(r.RestoredTo)
}

// Verdict is the final result of a submit, as the submitter saw it.
type Verdict int

// The three results of a submit.
const (
	WasAccepted Verdict = iota
	WasNotAccepted
	MaybeAccepted
)

// VerdictOf returns the verdict that an error of the Go client gives.
func VerdictOf(err error) Verdict {
	if err == nil {
		return WasAccepted
	}
	if _, refused := errors.AsType[*client.NotAcceptedError](err); refused {
		return WasNotAccepted
	}
	return MaybeAccepted
}

// Submitted records one submitted message and its result. Without a destination, position or time, the audit omits the
// checks that need it.
type Submitted struct {
	Key, Destination, OrderingKey string
	MessageID, Position           string // of an accepted one
	Payload                       [32]byte
	DeliverAt                     time.Time // zero: at once
	Began, Ended                  time.Time
	Verdict                       Verdict
	Why                           string // of the last refusal
	Sequence                      uint64 // the same for the messages of one client stream; 0 for a single submit
	Item                          int    // its place in that stream
}

// Request is a request that a receiver saw, or a message that a broker has stored.
type Request struct {
	ID      string // the webhook ID: the ID of a message or an export, and perhaps a hyphen and the generation
	Attempt uint32
	Payload [32]byte
	At      time.Time         // zero for a broker
	Took    bool              // it took effect, whatever the sender learned
	Status  int               // of the answer; 0 if there was none, and for a broker
	Place   map[string]string // where a broker has stored it, as the evidence of an attempt names that
	Sender  *Sender

	Generation uint32 // if ID lacks it; 0 for the first
	stableID   bool   // ID lacked the generation, before the audit added that
}

// Sender is what only a simulated receiver knows of a request.
type Sender struct {
	Node, EventID string
	RequestHash   [32]byte
}

// Change is an acknowledged cancel of a generation, or an acknowledged reschedule that made one.
type Change struct {
	MessageID  string
	Generation uint32
	RequestID  string    // of a reschedule; empty for a cancel
	At         time.Time // of the response
}

// Pause is an acknowledged pause of a destination, and the acknowledged resume that ended it.
type Pause struct {
	Destination     string
	Paused, Resumed *sealanev1.Operation
}

// Derived is the evidence for counts that cannot be recomputed from the messages. A nil field is not compared.
type Derived struct {
	Entries     []*sealanev1.Entry // of all streams
	FailedDials map[string]uint64  // by destination
}
