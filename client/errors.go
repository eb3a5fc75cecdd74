package client

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Violation is one field of a request that was refused.
type Violation struct {
	// Field is the field's path in the request, for example `idempotency_key`.
	Field string
	// Description says what is wrong with the field, and names the limit.
	Description string
}

// Error is the decoded error of a failed call.
type Error struct {
	// Code is the gRPC code.
	Code codes.Code
	// Reason is the stable reason, for example ReasonDestinationNotFound. It is empty for transport errors, such as a
	// failed connection or an expired deadline.
	Reason string
	// Message is a human-readable description.
	Message string
	// Field is the request field that caused the error, or empty if no field did.
	Field string
	// Violations are all refused fields.
	Violations []Violation
	// Metadata holds details that depend on the reason, for example the limit.
	Metadata map[string]string
	// Acceptance says whether the request took effect. It is set for submits, and for any call that a proxy rejected.
	Acceptance sealanev1.Acceptance_Value
	// RetryAfter is how long the node asks the caller to wait before the next try, or 0. The client's own retries wait
	// at least that long.
	RetryAfter time.Duration
	// ProxyStatus is the HTTP status of a response that came from a proxy instead of a node, or 0.
	ProxyStatus int

	cause error
}

func (e *Error) Error() string {
	if e.Reason == "" {
		return fmt.Sprintf("%s: %s", e.Code, e.Message)
	}
	return fmt.Sprintf("%s: %s", e.Reason, e.Message)
}

// Unwrap returns the original gRPC error.
func (e *Error) Unwrap() error { return e.cause }

// NotAcceptedError means that this Submit certainly did not store the message. Fix what Refusal names, or submit again
// later. A new idempotency key is as safe as the old one, unless an earlier Submit with the old one ended as maybe
// accepted.
type NotAcceptedError struct {
	// Refusal says why.
	Refusal *Error
}

func (e *NotAcceptedError) Error() string { return "not accepted: " + e.Refusal.Error() }

// Unwrap returns the refusal.
func (e *NotAcceptedError) Unwrap() error { return e.Refusal }

// MaybeAcceptedError means that no try had a definite result, so the message may have been accepted. Submit the same
// content again with Message.IdempotencyKey set to IdempotencyKey and Message.SubmitBy to SubmitBy; that is safe to
// repeat any number of times. After SubmitBy such a submit is refused unless the message had been accepted, so a
// refusal with SUBMIT_BY_PASSED proves that it had not.
type MaybeAcceptedError struct {
	// IdempotencyKey is the key of all tries.
	IdempotencyKey string
	// SubmitBy is the last time at which a try can still be accepted.
	SubmitBy time.Time
	// Tries is the number of tries.
	Tries int
	// Last is the error of the last try.
	Last error
}

func (e *MaybeAcceptedError) Error() string {
	return fmt.Sprintf("maybe accepted (%d tries, idempotency key %s): %v", e.Tries, e.IdempotencyKey, e.Last)
}

// Unwrap returns the error of the last try.
func (e *MaybeAcceptedError) Unwrap() error { return e.Last }

// AsError decodes a call's error. ok is false if err is nil or did not come from a call.
func AsError(err error) (e *Error, ok bool) {
	if err == nil {
		return nil, false
	}
	if errors.As(err, &e) {
		return e, true
	}
	// Avoid status.FromError, which would add the text of wrapping errors to the message.
	var call interface{ GRPCStatus() *status.Status }
	if !errors.As(err, &call) {
		return nil, false
	}
	return fromStatus(call.GRPCStatus(), err), true
}

func fromStatus(st *status.Status, cause error) *Error {
	e := &Error{Code: st.Code(), Message: st.Message(), cause: cause}
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *errdetails.ErrorInfo:
			e.Reason = d.GetReason()
			e.Metadata = d.GetMetadata()
		case *errdetails.BadRequest:
			for _, v := range d.GetFieldViolations() {
				e.Violations = append(e.Violations, Violation{Field: v.GetField(), Description: v.GetDescription()})
			}
		case *errdetails.RetryInfo:
			e.RetryAfter = min(max(d.GetRetryDelay().AsDuration(), 0), MaxRetryFor)
		case *sealanev1.SubmitErrorDetail:
			e.Acceptance = d.GetAcceptance()
			e.Field = d.GetField()
		}
	}
	if e.Field == "" && len(e.Violations) > 0 {
		e.Field = e.Violations[0].Field
	}
	e.Field = cmp.Or(e.Field, e.Metadata["field"])
	if e.Reason == "" {
		e.recognizeProxy()
	}
	return e
}

// simplifyProxyError replaces gRPC's error for a proxy's response, which quotes a page of HTML, by a short *Error.
// Other errors are returned unchanged.
func simplifyProxyError(err error) error {
	if e, ok := AsError(err); ok && e.ProxyStatus != 0 {
		return e
	}
	return err
}

// decidedAtApply are the refusals that a shard decides from its state, after it has looked up the idempotency key. Such
// an answer also proves that no earlier try of the same request was accepted. Every other refusal concerns only its own
// try.
var decidedAtApply = map[string]bool{
	"IDEMPOTENCY_CONFLICT":       true,
	"SUBMIT_BY_PASSED":           true,
	"INVALID_DELIVERY_WINDOW":    true,
	"ORDERING_KEY_NOT_SUPPORTED": true,
	"LANE_CLOSED":                true,
	"SWITCHED_OFF":               true,
	"LANE_BACKLOG_FULL":          true,
	"STREAM_FULL":                true,
}

// worthAnotherTry matches definite refusals that are likely to be temporary: the shard has no leader yet or is busy, or
// the try timed out before anything was proposed.
func (e *Error) worthAnotherTry() bool {
	return e.Code == codes.Unavailable || e.Code == codes.Aborted || e.Code == codes.DeadlineExceeded
}

// unrecoverable reports whether the error is one that no retry can change, such as a missing permission.
func (e *Error) unrecoverable() bool {
	if e.notForwarded() {
		return e.Code != codes.Unavailable
	}
	return e.Code == codes.Unimplemented || e.Code == codes.Unauthenticated || e.Code == codes.PermissionDenied
}

// reasonOf is the stable reason of a call's error, if it has one.
func reasonOf(err error) string {
	if e, ok := AsError(err); ok {
		return e.Reason
	}
	return ""
}

// NeverSent reports whether a call failed because no node could be reached. Nothing was sent, so the call had no
// effect.
func NeverSent(err error) bool {
	_, unreachable := errors.AsType[*unreachableError](err)
	return unreachable
}

// changedNothing is the set of reasons that prove that a call had no effect, so that any call may be retried.
var changedNothing = map[string]bool{
	ReasonNoLeader: true, ReasonLeadershipTransfer: true, ReasonQueueFull: true, ReasonNodeStopping: true,
	ReasonLeaderUnreachable: true,
}

// transient reports whether the error is temporary, so that an idempotent call is worth retrying on another node or
// after a pause.
func (e *Error) transient() bool {
	return e.Code == codes.Unavailable || e.Code == codes.DeadlineExceeded || e.Code == codes.Canceled
}

// isNodeFailure reports whether an error concerns the node and not the call: the connection failed or was lost, no
// response came in time, or the node is stopping.
func isNodeFailure(err error) bool {
	e, ok := AsError(err)
	if !ok {
		return false
	}
	return e.Reason == ReasonNodeStopping ||
		e.Reason == "" && (e.Code == codes.Unavailable || e.Code == codes.DeadlineExceeded)
}

// leaderMoved reports whether an error suggests that the cached leaders are out of date.
func leaderMoved(err error) bool {
	e, ok := AsError(err)
	if !ok {
		return false
	}
	switch e.Reason {
	case ReasonNoLeader, ReasonLeaderUnreachable, ReasonLeadershipTransfer, ReasonMaybeAccepted:
		return true
	}
	return isNodeFailure(err)
}
