package lane

import (
	"errors"

	"github.com/sealane/sealane/policy"
)

// Gate says whether an operator lets a lane send. It changes through the shard's log. The zero value is open.
type Gate uint8

// Gates. Numbers are part of the state format.
const (
	GateOpen   Gate = 0 // claims and admissions may start
	GatePaused Gate = 1 // no admission may start; admitted attempts continue and are settled
	GateClosed Gate = 2 // no admission may start, and no GateEvent opens the gate again
)

var gateNames = [...]string{"OPEN", "PAUSED", "CLOSED"}

// String gives the name that records, protos and metrics use.
func (g Gate) String() string { return policy.NameOf(g, gateNames[:], "GATE_UNSPECIFIED") }

// GateEvent is what an operator asks of a gate.
type GateEvent uint8

// Gate events.
const (
	GateEventPause  GateEvent = 1
	GateEventResume GateEvent = 2
	GateEventClose  GateEvent = 3
)

var gateEventNames = [...]string{"NONE", "PAUSE", "RESUME", "CLOSE"}

// String names the event for logs and tests.
func (ev GateEvent) String() string { return policy.NameOf(ev, gateEventNames[:], gateEventNames[0]) }

// The errors of Gate.On. Each means that the gate has not changed, and is the answer to the operation that asked.
var (
	// ErrAlreadyOpen is returned for resuming a lane that is open.
	ErrAlreadyOpen = errors.New("lane: gate is already open")
	// ErrAlreadyPaused is returned for pausing a lane that is paused.
	ErrAlreadyPaused = errors.New("lane: gate is already paused")
	// ErrClosed is returned for any event on a closed lane. A closed lane cannot be resumed; register another
	// destination instead.
	ErrClosed = errors.New("lane: gate is closed for ever")
	// ErrUnknownEvent is returned for an event or a gate that this version does not know, which is a programming error.
	ErrUnknownEvent = errors.New("lane: unknown gate or gate event")
)

// On returns the gate after an event. If the event is not allowed, On returns the unchanged gate and an error.
func (g Gate) On(ev GateEvent) (Gate, error) {
	if ev < GateEventPause || ev > GateEventClose || g > GateClosed {
		return g, ErrUnknownEvent
	}
	switch {
	case g == GateClosed:
		return g, ErrClosed
	case ev == GateEventClose:
		return GateClosed, nil
	case ev == GateEventPause && g == GatePaused:
		return g, ErrAlreadyPaused
	case ev == GateEventPause:
		return GatePaused, nil
	case g == GateOpen:
		return g, ErrAlreadyOpen
	}
	return GateOpen, nil
}
