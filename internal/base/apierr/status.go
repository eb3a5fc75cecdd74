package apierr

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/record"
)

// Domain is the domain of every google.rpc.ErrorInfo that Sealane makes.
const Domain = "sealane.io"

// RowOf returns the row of errorTable that matches an error, or a row for an internal error if none does.
func RowOf(err error) Row {
	for _, row := range errorTable {
		if !errors.Is(err, row.err) {
			continue
		}
		if rej, ok := errors.AsType[*record.Rejection](err); ok && row.Reason == "" {
			row.Reason = string(rej.Reason)
		}
		return row
	}
	return Row{err: err, code: codes.Internal, Reason: reasonInternal, internal: true}
}

// Violation is one field of a request and the limit it breaks.
type Violation struct{ Field, Reason string }

// InvalidRequest is an ErrInvalidRequest (or an ErrTooLarge) with the fields that caused it.
type InvalidRequest struct {
	Kind       error
	Violations []Violation
}

func (e *InvalidRequest) Error() string {
	s := ""
	for i, v := range e.Violations {
		if i > 0 {
			s += "; "
		}
		s += v.Field + " " + v.Reason
	}
	return s
}

func (e *InvalidRequest) Unwrap() error { return e.Kind }

// Invalid returns an ErrInvalidRequest about one field of a request.
func Invalid(field, format string, args ...any) error {
	return &InvalidRequest{Kind: ErrInvalidRequest, Violations: []Violation{{field, fmt.Sprintf(format, args...)}}}
}

// metadataError is an error that adds one entry to the metadata of its ErrorInfo.
type metadataError struct {
	error
	name, value string
}

func (e *metadataError) Unwrap() error { return e.error }

// FieldError attributes an error from another package to one field of a request. It returns nil for a nil error.
func FieldError(field string, err error) error {
	if err == nil {
		return nil
	}
	return &InvalidRequest{Kind: err, Violations: []Violation{{field, "is refused: " + Plain(err)}}}
}

// Plain returns an error's text for a client: package prefixes are stripped, and a rejection becomes a sentence.
func Plain(err error) string {
	if rej, ok := errors.AsType[*record.Rejection](err); ok {
		s, ok := rejectionTexts[rej.Reason]
		if !ok {
			s = string(rej.Reason)
		}
		if rej.Reason == record.ErrDestinationUnknown.Reason && rej.Field == "version" {
			s = "no such version of the destination"
		}
		detail := rej.Detail
		if !frozen.HasSubject(rej.Field, detail) {
			detail = strings.TrimSpace(rej.Field + " " + detail)
		}
		if detail != "" {
			s += ": " + detail
		}
		return s
	}
	s := err.Error()
	if peerText, ok := errors.AsType[peerDetail](err); ok {
		s = strings.Replace(s, ": "+string(peerText), "", 1)
	}
	for _, prefix := range []string{
		"issuer: ",
		"server: ", "access: ", "shard: ", "catalog: ", "replication: ", "storage: ", "delivery: ", "host: ", "lane: ",
	} {
		s = strings.ReplaceAll(s, ": "+prefix, ": ")
		s = strings.ReplaceAll(s, "\n"+prefix, "\n")
		s = strings.TrimPrefix(s, prefix)
	}
	return s
}

// rejectionTexts hold a short text for each reason for which a shard rejects a command. In the error that a client
// sees, the rejection's field and detail follow that text.
var rejectionTexts = map[record.Reason]string{
	record.ErrIdempotencyConflict.Reason:  "the idempotency key was used for another message",
	record.ErrMessageIDConflict.Reason:    "the message id exists already",
	record.ErrSubmitByPassed.Reason:       "it is too late for this submit",
	record.ErrDestinationUnknown.Reason:   "no such destination",
	record.ErrDeliveryWindow.Reason:       "the times of the delivery are out of bounds",
	record.ErrWithdrawn.Reason:            "the event is withdrawn",
	record.ErrOrderingKey.Reason:          "this destination cannot keep an order",
	record.ErrLaneDisabled.Reason:         "the lane is disabled",
	record.ErrSwitchedOff.Reason:          "no message is taken",
	record.ErrLaneClosed.Reason:           "the lane is closed",
	record.ErrBacklogFull.Reason:          "the backlog is full",
	record.ErrMessageNotFound.Reason:      "no such message",
	record.ErrLaneNotFound.Reason:         "no such lane",
	record.ErrTooLate.Reason:              "too late",
	record.ErrAlreadyTerminal.Reason:      "the message has ended",
	record.ErrVersionConflict.Reason:      "another generation is current",
	record.ErrStale.Reason:                "overtaken by an earlier change",
	record.ErrAttemptNotUncertain.Reason:  "the attempt is not uncertain",
	record.ErrBudgetUsed.Reason:           "the attempts that the policy allows are used up",
	record.ErrOperationConflict.Reason:    "the operation id was used for another operation",
	record.ErrAlreadyOpen.Reason:          "the lane is open already",
	record.ErrAlreadyPaused.Reason:        "the lane is paused already",
	record.ErrNotReplayable.Reason:        "the message has nothing to replay",
	record.ErrPayloadRemoved.Reason:       "the message no longer has its payload",
	record.ErrAllowDuplicate.Reason:       "the receiver may already have the message",
	record.ErrExpireAtPassed.Reason:       "the message is past its expire_at",
	record.ErrHeld.Reason:                 "something still needs the message",
	record.ErrNotHeld.Reason:              "no export of it is open",
	record.ErrNotInPreview.Reason:         "the dry run did not count it",
	record.ErrMessageRemoved.Reason:       "the message was purged",
	record.ErrNotSupported.Reason:         "not in this version",
	record.ErrOutcomeIllegal.Reason:       "an outcome that cannot be",
	record.ErrInvalidArgument.Reason:      "a field is out of its limits",
	record.ErrStreamNotFound.Reason:       "not found",
	record.ErrSubscriptionNotFound.Reason: "not found",
	record.ErrStreamFull.Reason:           "the stream is full",
	record.ErrInvalidReceipt.Reason:       "invalid receipt",
	record.ErrLeaseEnded.Reason:           "the lease has ended",
	record.ErrAlreadyOwned.Reason:         "the subscription has an owner",
	record.ErrNotOwner.Reason:             "not the owner",
	record.ErrOffsetOutOfRange.Reason:     "out of range",
}

// responseError is an error returned to a client. It holds the status that the client gets, and the cause, which is
// only logged.
type responseError struct {
	cause error
	st    *status.Status
}

func (a *responseError) Error() string { return a.cause.Error() }

func (a *responseError) Unwrap() error { return a.cause }

// GRPCStatus returns the status that both the gRPC and the REST API send.
func (a *responseError) GRPCStatus() *status.Status { return a.st }

// Response wraps an error in the gRPC status that a client should get. The listener does that for the errors of unary
// handlers, and a streaming handler does it itself.
func Response(err error) error { return &responseError{err, StatusOf(err)} }

// StatusOf turns an error into what a client gets: code, text, ErrorInfo with the stable reason, and the fields
// concerned.
func StatusOf(err error) *status.Status {
	if st, ok := status.FromError(err); ok {
		return st
	}
	return withDetails(err)
}

func withDetails(err error, more ...protoadapt.MessageV1) *status.Status {
	row := RowOf(err)
	code := row.code
	if row.Reason == reasonMaybe {
		// If the caller's own context has ended, keep that status code, as client libraries expect. The reason still
		// says that the message may have been accepted.
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			code = codes.DeadlineExceeded
		case errors.Is(err, context.Canceled):
			code = codes.Canceled
		}
	}
	if errors.Is(row.err, replication.ErrContext) && errors.Is(err, context.Canceled) {
		code = codes.Canceled
	}
	text := valid(Plain(err))
	if row.internal {
		text = "the node cannot do this now (" + row.Reason + "); its log says why"
	}
	info := &errdetails.ErrorInfo{Reason: row.Reason, Domain: Domain}
	details := append([]protoadapt.MessageV1{info}, overloadHint(err)...)
	violations := ViolationsOf(err)
	if len(violations) > 0 {
		info.Metadata = map[string]string{"field": valid(violations[0].Field)}
		if slices.ContainsFunc(violations, func(v Violation) bool { return strings.HasSuffix(v.Field, "submit_by") }) {
			// A client whose own clock is wrong can correct submit_by with the server's time.
			info.Metadata["server_time"] = time.Now().UTC().Format(time.RFC3339Nano)
		}
		if code == codes.InvalidArgument {
			bad := &errdetails.BadRequest{}
			for _, v := range violations {
				bad.FieldViolations = append(bad.FieldViolations, &errdetails.BadRequest_FieldViolation{
					Field: valid(v.Field), Description: valid(v.Reason), Reason: row.Reason,
				})
			}
			details = append(details, bad)
		}
	}
	for also, ok := errors.AsType[*metadataError](err); ok; also, ok = errors.AsType[*metadataError](also.error) {
		if info.Metadata == nil {
			info.Metadata = map[string]string{}
		}
		info.Metadata[also.name] = valid(also.value)
	}
	st, failed := status.New(code, text).WithDetails(append(details, more...)...)
	if failed != nil {
		return status.New(code, text) // WithDetails fails only for the code OK, which no row has
	}
	return st
}

// valid replaces invalid UTF-8 in a text. Protobuf refuses to encode such a text, so an error would lose its details,
// and a batch all of its results.
func valid(s string) string { return strings.ToValidUTF8(s, "?") }

// ViolationsOf returns the field violations of an error.
func ViolationsOf(err error) []Violation {
	if bad, ok := errors.AsType[*InvalidRequest](err); ok {
		return bad.Violations
	}
	if rej, ok := errors.AsType[*record.Rejection](err); ok && rej.Field != "" {
		return []Violation{{rej.Field, rej.Detail}}
	}
	return nil
}

// SubmitStatus is StatusOf with a SubmitErrorDetail. certain means that the caller knows the message was not proposed.
// A rejection by the shard and a refusal before the log also count as not accepted. After any other error the message
// may have been accepted.
func SubmitStatus(err error, certain bool) *status.Status {
	detail := &sealanev1.SubmitErrorDetail{Acceptance: sealanev1.Acceptance_MAYBE_ACCEPTED}
	if certain || NotAccepted(err) {
		detail.Acceptance = sealanev1.Acceptance_NOT_ACCEPTED
	}
	if v := ViolationsOf(err); len(v) > 0 {
		detail.Field = valid(v[0].Field)
	}
	return withDetails(err, detail)
}

// NotAccepted reports whether an error proves that a proposed command did not and will not take effect.
func NotAccepted(err error) bool {
	if errors.Is(err, replication.ErrMaybeAccepted) {
		return false
	}
	var rej *record.Rejection
	return errors.As(err, &rej) || errors.Is(err, ErrNoSpace) || errors.Is(err, ErrLeaderUnreachable) ||
		errors.Is(err, ErrDraining) || errors.Is(err, bug.ErrShardFailed) ||
		replication.NotAccepted(err)
}

// WithStatus returns an error that is sent to the client as st. cause is kept for the log.
func WithStatus(cause error, st *status.Status) error { return &responseError{cause, st} }

// WithMetadata adds one entry to the ErrorInfo of an error about a field.
func WithMetadata(err error, name, value string) error {
	return &metadataError{error: err, name: name, value: value}
}

// Violated returns an error that matches the sentinel kind, such as ErrTooLarge, and that names one invalid field of a
// request and what is wrong with it.
func Violated(kind error, field, reason string) error {
	return &InvalidRequest{Kind: kind, Violations: []Violation{{field, reason}}}
}

// ReasonOf returns the reason in a status's Sealane ErrorInfo, or "" if it has none.
func ReasonOf(st *status.Status) string {
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == Domain {
			return info.GetReason()
		}
	}
	return ""
}

// MessageNotFound returns the rejection for an unknown message ID.
func MessageNotFound(id record.MessageID) error {
	return &record.Rejection{Reason: record.ErrMessageNotFound.Reason, Field: "message_id", Detail: id.String()}
}
