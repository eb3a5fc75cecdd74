package policy

import "fmt"

// SideEffect is the first dimension of an outcome: what the attempt did at its destination.
type SideEffect uint8

// Side effects. Numbers are part of the state and log formats.
const (
	SideEffectUnspecified SideEffect = 0
	// Published means that there is evidence that the destination has the message.
	Published SideEffect = 1
	// NotPublished means that there is evidence that the attempt had no effect at the destination.
	NotPublished SideEffect = 2
	// Unknown means that the destination may have the message. Only later evidence or an operator can resolve that.
	Unknown SideEffect = 3
)

var sideEffectNames = [...]string{"SIDE_EFFECT_UNSPECIFIED", "PUBLISHED", "NOT_PUBLISHED", "UNKNOWN"}

// String gives the name that records, protos and metrics use.
func (s SideEffect) String() string { return NameOf(s, sideEffectNames[:], sideEffectNames[0]) }

// Disposition is the second dimension of an outcome: whether the message, the lane or the sender is at fault.
type Disposition uint8

// Dispositions. Numbers are part of the state and log formats.
const (
	DispositionUnspecified Disposition = 0
	OK                     Disposition = 1
	// MessageRetriable: this message was refused temporarily.
	MessageRetriable Disposition = 2
	// MessagePermanent: this message is refused permanently.
	MessagePermanent Disposition = 3
	// LaneUnavailable: the destination accepts no message at all, because of its credentials, address or capabilities.
	LaneUnavailable Disposition = 4
	// LaneThrottled: the destination asked for a pause.
	LaneThrottled Disposition = 5
	// Fenced: the sender had lost its connection or the right to send, which says nothing about message or target.
	Fenced Disposition = 6
	// AdapterBug: the adapter contradicted itself.
	AdapterBug Disposition = 7
)

var dispositionNames = [...]string{
	"DISPOSITION_UNSPECIFIED", "OK", "MESSAGE_RETRIABLE", "MESSAGE_PERMANENT", "LANE_UNAVAILABLE", "LANE_THROTTLED",
	"FENCED", "ADAPTER_BUG",
}

// String gives the name that records, protos and metrics use.
func (d Disposition) String() string { return NameOf(d, dispositionNames[:], dispositionNames[0]) }

// LegalOutcome reports whether the two dimensions are consistent: the side effect is PUBLISHED exactly when the
// disposition is OK.
func LegalOutcome(s SideEffect, d Disposition) bool {
	if d == DispositionUnspecified || d > AdapterBug {
		return false
	}
	switch s {
	case Published:
		return d == OK
	case NotPublished, Unknown:
		return d != OK
	}
	return false
}

// Budget is what an outcome does to the message's attempt budget.
type Budget uint8

// Budget effects.
const (
	BudgetNone     Budget = 0 // the attempt keeps its number in the ledger, but does not count
	BudgetCounts   Budget = 1 // the attempt counts towards MaxAttempts
	BudgetTerminal Budget = 2 // no further attempt follows, whatever is left of the budget
)

// CircuitEffect is what an outcome says about the lane's target.
type CircuitEffect uint8

// Circuit effects.
const (
	CircuitSuccess  CircuitEffect = 0
	CircuitAnswered CircuitEffect = 1 // the target refused this message, so it is up; ends a run of failures
	CircuitFailure  CircuitEffect = 2
	CircuitThrottle CircuitEffect = 3 // the circuit opens at once
	CircuitNone     CircuitEffect = 4 // the outcome says nothing about the target
)

// EffectOf returns what one settled outcome does to the message's budget and to the circuit.
//
// Lane-level outcomes (LANE_UNAVAILABLE, LANE_THROTTLED, FENCED) never count towards the budget, so that an outage does
// not use up the budgets of messages. An UNKNOWN does not count while it is unresolved. For the circuit an UNKNOWN is a
// failure, unless its disposition is FENCED: then the sender or its connection was gone, which says nothing about the
// target. A pair that LegalOutcome refuses has no effect; the caller first turns such a pair into UNKNOWN and
// ADAPTER_BUG.
//
// The state machine overrides both results for some of the responses that Refusal classifies.
func EffectOf(s SideEffect, d Disposition) (Budget, CircuitEffect) {
	switch {
	case !LegalOutcome(s, d), d == Fenced:
		return BudgetNone, CircuitNone
	case s == Published:
		return BudgetNone, CircuitSuccess
	case s == Unknown:
		return BudgetNone, CircuitFailure
	}
	switch d {
	case MessageRetriable:
		return BudgetCounts, CircuitAnswered
	case MessagePermanent:
		return BudgetTerminal, CircuitAnswered
	case LaneUnavailable:
		return BudgetNone, CircuitFailure
	case LaneThrottled:
		return BudgetNone, CircuitThrottle
	}
	// What remains is ADAPTER_BUG with evidence that nothing was published. It counts towards the budget, because
	// otherwise a message that triggers the bug would be retried until its lifetime ends.
	return BudgetCounts, CircuitNone
}

// Problem is one invalid setting of a policy. Field is named as in a destination's file ("retry.max_attempts"), and
// Reason states the limit that the setting breaks.
type Problem struct{ Field, Reason string }

// NameOf returns the name of an enum's value, or unknown if it has none.
func NameOf[E ~uint8](value E, names []string, unknown string) string {
	if int(value) < len(names) {
		return names[value]
	}
	return unknown
}

// checker returns a function that adds a problem with a field of a section to ps, unless ok is true.
func checker(section string, ps *[]Problem) func(ok bool, field, format string, args ...any) {
	return func(ok bool, field, format string, args ...any) {
		if !ok {
			*ps = append(*ps, Problem{Field: section + "." + field, Reason: fmt.Sprintf(format, args...)})
		}
	}
}
