package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Message is a message to submit for delivery. Limits are those of SubmitRequest in the API.
type Message struct {
	// Destination is the name of a registered destination. Required.
	Destination string
	// Namespace is the destination's namespace, as in an Entry.
	Namespace *string
	// Payload is delivered byte for byte; it may be empty. Do not modify it until the result is known.
	Payload []byte
	// ContentType is passed on to the receiver. Empty: application/octet-stream.
	ContentType string
	// IdempotencyKey makes repeated submits one message. If it is empty, a random one is generated.
	IdempotencyKey string
	// OrderingKey puts messages with the same key in order. Empty: no order.
	OrderingKey string
	// DeliverAt is the earliest delivery. Zero: at once.
	DeliverAt time.Time
	// ExpireAt is the last instant at which an attempt may begin. Zero: only the destination's lifetime bounds it.
	ExpireAt time.Time
	// SubmitBy bounds how late this submit can be accepted. Zero: the first try plus Options.SubmitBy.
	SubmitBy time.Time
	// Attributes are passed on as headers sealane-attr-<name>.
	Attributes map[string]string
	// Traceparent is a W3C traceparent, passed on. Empty: that of Options.Trace, or none.
	Traceparent string
	// Tracestate is the W3C tracestate that goes with Traceparent, up to 512 bytes.
	Tracestate string
	// Headers are sent with every attempt. The destination must allow each name in http.forward_headers.
	Headers map[string]string
	// EventType is passed on as the attribute event-type, and messages can be listed by it.
	EventType string
}

// Accepted is the result of a successful submit: the message is durable, and Sealane is responsible for it.
type Accepted struct {
	// MessageID is the permanent ID of the message.
	MessageID string
	// Generation is 1, the message's first delivery.
	Generation uint32
	// Position is the message's place in the shard's log, as shard:index. A read at this position sees the message.
	Position string
	// Deduplicated means that an earlier submit with this idempotency key was accepted, and this is its result.
	Deduplicated bool
	// IdempotencyKey is the key that was used.
	IdempotencyKey string
	// State is the message's state now, if Deduplicated is set. A repeated submit does not send a message that has
	// ended, for example as CANCELLED.
	State sealanev1.GenerationState_Value
}

// request builds the request for a message. It chooses the idempotency key and submit_by once, so that all tries that
// may be accepted share them.
func (c *Client) request(ctx context.Context, m Message) *sealanev1.SubmitRequest {
	if m.IdempotencyKey == "" {
		m.IdempotencyKey = NewKey()
	}
	if m.SubmitBy.IsZero() {
		m.SubmitBy = c.now().Add(c.submitBy(namedTarget(m.Namespace, m.Destination)))
	}
	if m.Traceparent == "" && c.options.Trace != nil {
		m.Traceparent, m.Tracestate = c.options.Trace(ctx)
	}
	return &sealanev1.SubmitRequest{
		Destination:    m.Destination,
		Namespace:      m.Namespace,
		Payload:        m.Payload,
		ContentType:    m.ContentType,
		IdempotencyKey: m.IdempotencyKey,
		OrderingKey:    m.OrderingKey,
		DeliverAt:      optionalTime(m.DeliverAt),
		ExpireAt:       optionalTime(m.ExpireAt),
		SubmitBy:       timestamppb.New(m.SubmitBy),
		Attributes:     m.Attributes,
		Traceparent:    m.Traceparent,
		Tracestate:     m.Tracestate,
		Headers:        m.Headers,
		EventType:      m.EventType,
	}
}

func optionalTime(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

// Submit submits one message. While no try has a definite result, it retries with the same idempotency key, first at
// once on another node and then with backoff, until the context ends or Options.RetryFor has passed. The error is nil,
// a *NotAcceptedError or a *MaybeAcceptedError.
func (c *Client) Submit(ctx context.Context, m Message) (Accepted, error) {
	req := c.request(ctx, m)
	resp, err := c.send(ctx, req, m.SubmitBy.IsZero())
	return accepted(resp, req.GetIdempotencyKey()), err
}

// send is the retry loop of one submit or publish. autoSubmitBy means that the client chose submit_by, and so may
// correct it.
func (c *Client) send(ctx context.Context, req writeRequest, autoSubmitBy bool) (writeResponse, error) {
	if err := ctx.Err(); err != nil {
		return nil, notSent(err)
	}
	if refusal := unsendable(req); refusal != nil {
		return nil, &NotAcceptedError{refusal}
	}
	ctx, cancel := context.WithTimeout(ctx, c.options.RetryFor)
	defer cancel()
	v := tryHistory{key: req.GetIdempotencyKey(), submitBy: req.GetSubmitBy().AsTime()}
	p := retryBackoff{}
	for {
		e, err := c.nodes.acquire(ctx, c.preferredNode(req), p.last)
		if err != nil {
			v.unsent(err)
			if c.options.FailFast && !v.inDoubt || c.ctx.Err() != nil || !p.wait(ctx) {
				return nil, v.giveUp()
			}
			continue
		}
		resp, err := c.submitTo(ctx, e, req, p.tries)
		if autoSubmitBy && v.correct(c, &req, err) {
			continue
		}
		if done, answer := v.take(err); done {
			return resp, answer
		}
		if !p.again(ctx, e, err, c.nodes.size(), false) {
			return nil, v.giveUp()
		}
	}
}

// submitTo makes one try on one node. If another node is available the try has a timeout, so that an unresponsive node
// cannot use up the retry time.
func (c *Client) submitTo(ctx context.Context, e *endpoint, req writeRequest, tries int) (writeResponse, error) {
	if c.nodes.size() > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.tryFor(tries))
		defer cancel()
	}
	if err := c.checkUnderstood(ctx, e, req); err != nil {
		return nil, err
	}
	resp, err := writeOnce(c.scope.outgoing(ctx), e.link, req)
	c.noteResult(e, err)
	if err == nil {
		c.submitted(req, resp)
	}
	return resp, err
}

// submitted caches the shard that accepted a request, so that later requests go straight to that shard's leader.
func (c *Client) submitted(req writeRequest, resp writeResponse) {
	c.view.learn(c.scope.target(targetOf(req)), req.GetOrderingKey(), resp.GetPosition())
	c.refreshDue()
}

func accepted(resp writeResponse, key string) Accepted {
	r, ok := resp.(*sealanev1.SubmitResponse)
	if !ok {
		return Accepted{}
	}
	return Accepted{
		MessageID:      r.GetMessageId(),
		Generation:     r.GetGeneration(),
		Position:       r.GetPosition(),
		Deduplicated:   r.GetDeduplicated(),
		State:          r.GetState(),
		IdempotencyKey: key,
	}
}

// tryHistory accumulates the results of the tries of one submit or publish. It decides whether a failure is reported as
// "not accepted" or "maybe accepted".
type tryHistory struct {
	key      string
	submitBy time.Time
	tries    int
	inDoubt  bool // an earlier try had no definite result, and nothing has resolved it since
	last     error

	corrections int // how often submitBy was corrected
}

// take processes the answer to one try. If done is true, answer is the caller's final result, nil for accepted.
func (v *tryHistory) take(err error) (done bool, answer error) {
	if err == nil {
		return true, nil
	}
	e, ok := AsError(err)
	if !ok || e.Acceptance != sealanev1.Acceptance_NOT_ACCEPTED {
		v.lost(err)
		if ok && e.unrecoverable() {
			return true, v.giveUp()
		}
		return false, nil
	}
	v.refused(e)
	// The shard looked up the idempotency key before it refused, so earlier tries are no longer in doubt.
	if decidedAtApply[e.Reason] {
		return true, &NotAcceptedError{e}
	}
	if e.worthAnotherTry() {
		return false, nil
	}
	// The refusal is permanent, but covers only this try: an earlier one may still have been accepted.
	return true, v.giveUp()
}

// refused records a try that had no effect.
func (v *tryHistory) refused(err error) {
	v.tries++
	v.last = simplifyProxyError(err)
}

// lost records a try that ended without a definite result. A timeout is less informative than an earlier try's error,
// so it does not replace that error.
func (v *tryHistory) lost(err error) {
	v.tries++
	v.inDoubt = true
	e, ok := AsError(err)
	ranOut := ok && e.Reason == "" && (e.Code == codes.DeadlineExceeded || e.Code == codes.Canceled)
	switch {
	case ranOut && v.last != nil:
	case ok:
		v.last = e
	default:
		v.last = err
	}
}

// unsent records that a try was not sent because no node was reachable. That does not change whether an earlier try may
// have been accepted.
func (v *tryHistory) unsent(err error) {
	if e, ok := AsError(err); ok && v.last == nil {
		v.last = e
	}
}

// giveUp returns the final error of a request that will not be tried again.
func (v *tryHistory) giveUp() error {
	if e, ok := errors.AsType[*Error](v.last); ok && !v.inDoubt {
		return &NotAcceptedError{e}
	}
	return &MaybeAcceptedError{IdempotencyKey: v.key, SubmitBy: v.submitBy, Tries: v.tries, Last: v.last}
}

func tooLarge(n int) *Error {
	return &Error{
		Code:       codes.InvalidArgument,
		Reason:     "TOO_LARGE",
		Field:      "payload",
		Acceptance: sealanev1.Acceptance_NOT_ACCEPTED,
		Message:    fmt.Sprintf("payload has %d bytes; one call carries at most %d", n, maxMessageBytes),
	}
}

// notSent returns the error of a request whose context had ended before the first try.
func notSent(err error) error {
	return &NotAcceptedError{&Error{Code: codes.Canceled, Message: "nothing was sent: " + err.Error(), cause: err}}
}
