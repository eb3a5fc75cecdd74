package record

import (
	"fmt"

	"github.com/sealane/sealane/internal/stream"
)

// Rejection is the error of a command that was applied and refused: nothing was stored for it. Compare with errors.Is
// against the sentinels below; Field and Detail say what exactly.
type Rejection struct {
	Reason Reason
	Field  string
	Detail string
}

// Reason is a stable code for why a command did not do what it asked. It is what clients and documents name.
type Reason string

func (r *Rejection) Error() string {
	s := "shard: " + string(r.Reason)
	if r.Field != "" {
		s += " (" + r.Field + ")"
	}
	if r.Detail != "" {
		s += ": " + r.Detail
	}
	return s
}

// Is matches any rejection with the same reason.
func (r *Rejection) Is(target error) bool {
	t, ok := target.(*Rejection)
	return ok && t.Reason == r.Reason
}

// With returns a new rejection with the same reason, for a field and with a formatted detail.
func (r *Rejection) With(field, format string, args ...any) *Rejection {
	return &Rejection{Reason: r.Reason, Field: field, Detail: fmt.Sprintf(format, args...)}
}

// Rejections. Each is decided at apply, from committed state, and stores nothing.
var (
	// ErrIdempotencyConflict: the idempotency key was used with other content; Field names the first that differs. Use
	// a new key.
	ErrIdempotencyConflict = &Rejection{Reason: "IDEMPOTENCY_CONFLICT"}
	// ErrMessageIDConflict: the id exists already, or was made for another shard or incarnation. A fresh id never
	// collides; the caller reused one.
	ErrMessageIDConflict = &Rejection{Reason: "MESSAGE_ID_CONFLICT"}
	// ErrSubmitByPassed: the stamp is later than submit_by, so a retry could no longer be distinguished from a new
	// message.
	ErrSubmitByPassed = &Rejection{Reason: "SUBMIT_BY_PASSED"}
	// ErrDestinationUnknown: no version is installed in this shard. The API layer checks the control group before it
	// reports this.
	ErrDestinationUnknown = &Rejection{Reason: "DESTINATION_NOT_FOUND"}
	// ErrDeliveryWindow: deliver_at or expire_at is out of bounds.
	ErrDeliveryWindow = &Rejection{Reason: "INVALID_DELIVERY_WINDOW"}
	// ErrOrderingKey: this destination cannot keep an order (uncertain retries without receiver dedup).
	ErrOrderingKey = &Rejection{Reason: "ORDERING_KEY_NOT_SUPPORTED"}
	// ErrLaneClosed: the lane's gate is permanently CLOSED.
	ErrLaneClosed = &Rejection{Reason: "LANE_CLOSED"}
	// ErrBacklogFull: the lane holds its maximum of messages or bytes. Retry later with the same key.
	ErrBacklogFull = &Rejection{Reason: "LANE_BACKLOG_FULL"}
	// ErrMessageNotFound: no such message here (or not in the caller's namespace; the two look the same).
	ErrMessageNotFound = &Rejection{Reason: "MESSAGE_NOT_FOUND"}
	// ErrLaneNotFound: no message was ever accepted for this lane in this shard.
	ErrLaneNotFound = &Rejection{Reason: "LANE_NOT_FOUND"}
	// ErrTooLate: an attempt was admitted before (cancel, reschedule), so the point of no return has passed.
	ErrTooLate = &Rejection{Reason: "TOO_LATE"}
	// ErrAlreadyTerminal: the generation ended before; Detail names its state.
	ErrAlreadyTerminal = &Rejection{Reason: "ALREADY_TERMINAL"}
	// ErrVersionConflict: the generation named is not the current one.
	ErrVersionConflict = &Rejection{Reason: "VERSION_CONFLICT"}
	// ErrStale: an engine command lost a race with an earlier one; Field names the check that failed. The leader drops
	// its claim.
	ErrStale = &Rejection{Reason: "STALE"}
	// ErrAttemptNotUncertain: resolution names an attempt that is not UNKNOWN.
	ErrAttemptNotUncertain = &Rejection{Reason: "ATTEMPT_NOT_UNCERTAIN"}
	// ErrBudgetUsed: one more attempt would pass the total the pinned policy allows.
	ErrBudgetUsed = &Rejection{Reason: "ATTEMPT_BUDGET_USED"}
	// ErrOperationConflict: the operation ID was used for another operation.
	ErrOperationConflict = &Rejection{Reason: "OPERATION_CONFLICT"}
	// ErrAlreadyOpen and ErrAlreadyPaused: the gate is where the operation wants it.
	ErrAlreadyOpen   = &Rejection{Reason: "LANE_ALREADY_OPEN"}
	ErrAlreadyPaused = &Rejection{Reason: "LANE_ALREADY_PAUSED"}
	// ErrNotReplayable: a replay begins from DEAD_LETTERED, EXPIRED or DELIVERED, or from a replay that was CANCELLED
	// before it was sent; Detail names the state.
	ErrNotReplayable = &Rejection{Reason: "NOT_REPLAYABLE"}
	// ErrWithdrawn: the message's event is withdrawn, so it is not sent again.
	ErrWithdrawn = &Rejection{Reason: "EVENT_WITHDRAWN"}
	// ErrPayloadRemoved: the message cannot be replayed, because payload_retention or an erasure has removed its
	// payload.
	ErrPayloadRemoved = &Rejection{Reason: "PAYLOAD_REMOVED"}
	// ErrAllowDuplicate: the receiver may already have the message; a replay needs allow_duplicate.
	ErrAllowDuplicate = &Rejection{Reason: "ALLOW_DUPLICATE_REQUIRED"}
	// ErrExpireAtPassed: the sender's expire_at has passed; a replay needs ignore_expire_at.
	ErrExpireAtPassed = &Rejection{Reason: "EXPIRE_AT_PASSED"}
	// ErrNotHeld: there is no export to give up: none was configured, or it is settled. Detail says which.
	ErrNotHeld = &Rejection{Reason: "NOT_HELD"}
	// ErrNotInPreview: the dry run that the operation confirms did not count the item.
	ErrNotInPreview = &Rejection{Reason: "NOT_IN_PREVIEW"}
	// ErrHeld: the message cannot be removed: something still needs it. Detail says what.
	ErrHeld = &Rejection{Reason: "MESSAGE_HELD"}
	// ErrMessageRemoved: the message was purged; its tombstone says by whom and why.
	ErrMessageRemoved = &Rejection{Reason: "MESSAGE_REMOVED"}
	// ErrNotSupported: the command is known but not supported at this version.
	ErrNotSupported = &Rejection{Reason: "NOT_SUPPORTED"}
	// ErrInvalidArgument: a field breaks a bound that needs no state to check; Field names it. The API layer checks the
	// same before it proposes.
	ErrInvalidArgument = &Rejection{Reason: "INVALID_ARGUMENT"}
	// ErrOutcomeIllegal: the side effect and the disposition contradict each other.
	ErrOutcomeIllegal = &Rejection{Reason: "OUTCOME_ILLEGAL"}
)

// Rejections of the commands of streams and subscriptions.
var (
	// ErrStreamNotFound means that the shard has no such partition, or that its stream was deleted.
	ErrStreamNotFound = &Rejection{Reason: "STREAM_NOT_FOUND"}
	// ErrSubscriptionNotFound means the same of a subscription.
	ErrSubscriptionNotFound = &Rejection{Reason: "SUBSCRIPTION_NOT_FOUND"}
	// ErrStreamFull means that the partition holds its max_bytes.
	ErrStreamFull = &Rejection{Reason: "STREAM_FULL"}
	// ErrInvalidReceipt means that the subscription issued no such receipt, or that its message is no longer kept.
	ErrInvalidReceipt = &Rejection{Reason: "INVALID_RECEIPT"}
	// ErrLeaseEnded means that the lease ran out or was settled otherwise.
	ErrLeaseEnded = &Rejection{Reason: "LEASE_ENDED"}
	// ErrAlreadyOwned means that another consumer owns the event_store subscription.
	ErrAlreadyOwned = &Rejection{Reason: "ALREADY_OWNED"}
	// ErrNotOwner means that the token is not that of the present owner.
	ErrNotOwner = &Rejection{Reason: "NOT_OWNER"}
	// ErrOffsetOutOfRange means that an offset is past the head, or was trimmed.
	ErrOffsetOutOfRange = &Rejection{Reason: "OFFSET_OUT_OF_RANGE"}
	// ErrLaneDisabled means that the lane takes no entries from push subscriptions until it is resumed.
	ErrLaneDisabled = &Rejection{Reason: "LANE_DISABLED"}
	// ErrSwitchedOff means that the destination takes no message until it is switched on.
	ErrSwitchedOff = &Rejection{Reason: "SWITCHED_OFF"}
)

// NotFound is the rejection for a stream or subscription that does not exist.
func (p Part) NotFound() *Rejection {
	if stream.IsStream(p.Key) {
		return ErrStreamNotFound.With("stream", "%q", stream.Name(p.Key))
	}
	return ErrSubscriptionNotFound.With("subscription", "%q", stream.Name(p.Key))
}

// Rejections lists every sentinel, for the error table's test.
func Rejections() []*Rejection {
	return []*Rejection{
		ErrIdempotencyConflict, ErrMessageIDConflict, ErrSubmitByPassed, ErrDestinationUnknown, ErrDeliveryWindow,
		ErrOrderingKey, ErrLaneClosed, ErrBacklogFull, ErrMessageNotFound, ErrLaneNotFound, ErrTooLate,
		ErrAlreadyTerminal, ErrVersionConflict, ErrStale, ErrAttemptNotUncertain, ErrBudgetUsed, ErrOperationConflict,
		ErrAlreadyOpen, ErrAlreadyPaused, ErrNotSupported, ErrInvalidArgument, ErrOutcomeIllegal, ErrNotReplayable,
		ErrAllowDuplicate, ErrHeld, ErrNotHeld, ErrMessageRemoved, ErrStreamNotFound, ErrSubscriptionNotFound,
		ErrStreamFull, ErrInvalidReceipt, ErrLeaseEnded, ErrAlreadyOwned, ErrNotOwner, ErrOffsetOutOfRange,
		ErrPayloadRemoved, ErrLaneDisabled, ErrSwitchedOff, ErrExpireAtPassed, ErrNotInPreview, ErrWithdrawn,
	}
}
