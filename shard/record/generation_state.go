package record

import "github.com/sealane/sealane/policy"

// GenerationState is the state of one delivery of a message.
type GenerationState uint8

// States. A claim exists only in the leader's memory and is not one of them. Numbers are part of the state format.
const (
	StateUnspecified  GenerationState = 0
	StateScheduled    GenerationState = 1
	StateInFlight     GenerationState = 2
	StateRetryWait    GenerationState = 3
	StateUncertain    GenerationState = 4
	StateDelivered    GenerationState = 5
	StateDeadLettered GenerationState = 6
	StateCancelled    GenerationState = 7
	StateExpired      GenerationState = 8
	StateSuperseded   GenerationState = 9
)

var stateNames = [...]string{
	"STATE_UNSPECIFIED", "SCHEDULED", "IN_FLIGHT", "RETRY_WAIT", "UNCERTAIN", "DELIVERED", "DEAD_LETTERED", "CANCELLED",
	"EXPIRED", "SUPERSEDED",
}

func (s GenerationState) String() string { return policy.NameOf(s, stateNames[:], stateNames[0]) }

// Terminal reports whether a generation in this state never changes state again.
func (s GenerationState) Terminal() bool { return s >= StateDelivered && s <= StateSuperseded }

// IsFailure reports whether a generation that ended in this state is listed in the dead letter indexes.
func IsFailure(s GenerationState) bool { return s == StateDeadLettered || s == StateExpired }

// Work is the one sendable item of a generation, apart from its state: an UNCERTAIN generation may have a permitted
// retry waiting.
type Work uint8

// Kinds of work.
const (
	WorkNone           Work = 0
	WorkInitial        Work = 1
	WorkRetry          Work = 2
	WorkUncertainRetry Work = 3
	WorkOperatorRetry  Work = 4
	WorkExport         Work = 5 // of a dead letter's export, never of a generation
)

// TerminalReason says why a generation ended. The list is closed, and problems with credentials, the target or its
// capabilities are deliberately not in it: they block the lane instead.
type TerminalReason uint8

// Reasons.
const (
	ReasonNone              TerminalReason = 0
	ReasonPublished         TerminalReason = 1 // an attempt was published
	ReasonEvidence          TerminalReason = 2 // evidence showed that an unknown attempt was published
	ReasonPermanent         TerminalReason = 3 // the receiver refused the message permanently
	ReasonExhausted         TerminalReason = 4 // the attempt budget is used up
	ReasonUncertaintyGiveUp TerminalReason = 5 // the policy gave up on an uncertainty
	ReasonOperatorGiveUp    TerminalReason = 6 // a named operator gave up on an uncertainty
	ReasonLaneClosed        TerminalReason = 7 // the lane was closed before admission
	ReasonExpireAt          TerminalReason = 8 // expire_at passed
	ReasonLifetime          TerminalReason = 9 // the lifetime passed
	ReasonCancelled         TerminalReason = 10
	ReasonRescheduled       TerminalReason = 11
	ReasonReplayed          TerminalReason = 12
	ReasonDiscarded         TerminalReason = 13 // it failed permanently in a group that keeps no dead letters
	ReasonErased            TerminalReason = 14 // its entry was erased; from apply version 9
)

// The reasons of dead letters, followed by those of expired generations, form one range, which indexes
// LaneCounts.Failed.
const (
	FirstFailure = ReasonPermanent
	FirstExpiry  = ReasonExpireAt
	LastFailure  = ReasonLifetime
	failures     = LastFailure - FirstFailure + 1
)

var reasonNames = [...]string{
	"NONE", "PUBLISHED", "EVIDENCE", "PERMANENT_FAILURE", "EXHAUSTED", "UNCERTAINTY_GIVEN_UP", "OPERATOR_GAVE_UP",
	"LANE_CLOSED", "EXPIRE_AT", "LIFETIME", "CANCELLED", "RESCHEDULED", "REPLAYED", "DISCARDED", "ERASED",
}

func (r TerminalReason) String() string { return policy.NameOf(r, reasonNames[:], reasonNames[0]) }
