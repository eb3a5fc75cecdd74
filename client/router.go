package client

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/contract/idempotent"
)

// router is the connection that the generated clients use. It sends each call to a reachable node, and retries calls
// when that is safe.
type router struct {
	c *Client
	// watch, if set, is called with the result of each try. everywhere means that no untried node is left.
	watch func(err error, everywhere bool)
}

func (r *router) tried(ctx context.Context, err error, everywhere bool) {
	if r.watch != nil && ctx.Err() != context.Canceled {
		r.watch(err, everywhere)
	}
}

// retryPolicy says after which errors a call may be retried.
type retryPolicy uint8

const (
	// refusedOnly retries only after a refusal that proves that the call had no effect.
	refusedOnly retryPolicy = iota
	// repeatable also retries when there was no response, since the call is idempotent.
	repeatable
)

// retryPolicyOf returns the retry policy of a call. A call is repeatable if its request has an ID that the server
// remembers, or if its proto definition marks it as idempotent.
func retryPolicyOf(method string, args any) retryPolicy {
	if r, ok := args.(interface{ GetRequestId() string }); ok && r.GetRequestId() != "" {
		return repeatable
	}
	if r, ok := args.(interface{ GetOperationId() string }); ok && r.GetOperationId() != "" {
		return repeatable
	}
	if r, ok := args.(*sealanev1.CreateApiKeyRequest); ok && r.GetSha256() != "" {
		return repeatable
	}
	if _, ok := args.(*sealanev1.ReadRequest); ok {
		return repeatable // Invoke gives each try an ID
	}
	if idempotent.Call(method) {
		return repeatable
	}
	return refusedOnly
}

func (r retryPolicy) allows(err error) bool {
	e, ok := AsError(err)
	switch {
	case !ok:
		return false
	case r == refusedOnly:
		return changedNothing[e.Reason] || e.transient() && (e.notForwarded() || NeverSent(err))
	}
	return e.transient()
}

// Invoke makes a unary call, and retries it on other nodes as far as the call's retryPolicy and Options.RetryFor allow.
func (r *router) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	c := r.c
	within, cancel := context.WithTimeout(ctx, c.options.RetryFor)
	defer cancel()
	policy := retryPolicyOf(method, args)
	p, tried := retryBackoff{}, false
	var last error
	for {
		e, err := c.nodes.acquire(tryContext(ctx, within, p.tries), c.preferredNode(args), p.last)
		if err != nil {
			r.tried(ctx, err, true)
			last = moreInformative(last, err)
			if c.options.FailFast || c.ctx.Err() != nil || !p.wait(within) {
				return last
			}
			continue
		}
		if read, ok := args.(*sealanev1.ReadRequest); ok {
			args = nextRead(read, tried)
			tried = true
		}
		err = c.try(ctx, e, policy, p.tries, method, args, reply, options)
		r.tried(ctx, err, p.tries+1 >= c.nodes.size())
		if err == nil && !c.options.FailFast {
			c.refreshDue() // discover the other nodes while this one is still reachable
		}
		if err == nil || ctx.Err() != nil || !policy.allows(err) {
			return moreInformative(last, err)
		}
		last = moreInformative(last, err)
		if !p.again(within, e, err, c.nodes.size(), c.options.FailFast) {
			return last
		}
	}
}

// tryContext returns the context for a try. The first try may use the caller's whole deadline, because RetryFor bounds
// only retries.
func tryContext(ctx, within context.Context, tries int) context.Context {
	if tries == 0 {
		return ctx
	}
	return within
}

// try sends a call to one node. If the call is repeatable and another node is available, the try has a timeout, so that
// an unresponsive node cannot use up the caller's deadline.
func (c *Client) try(
	ctx context.Context, e *endpoint, policy retryPolicy, tries int, method string, args, reply any,
	options []grpc.CallOption,
) error {
	others := c.nodes.size() - 1
	if c.options.FailFast {
		others -= tries
	}
	if policy == repeatable && others > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.tryFor(tries)+waitOf(args))
		defer cancel()
	}
	if policy == refusedOnly && others > 0 && !c.nodes.answeredRecently(e) {
		if err := c.checkAlive(ctx, e, tries); err != nil {
			return err
		}
	}
	if err := c.checkUnderstood(ctx, e, args); err != nil {
		return simplifyProxyError(err)
	}
	for _, o := range options {
		if last, ok := o.(*lastTry); ok {
			last.request = args
		}
	}
	err := e.link.Invoke(c.scope.outgoing(ctx), method, args, reply, options...)
	err = checkResponse(args, reply, err)
	c.noteResult(e, err)
	return simplifyProxyError(err)
}

// checkAlive pings a node before a call that cannot be repeated. If such a call went to an unresponsive node, its
// result would be unknown and the client could not try another node.
func (c *Client) checkAlive(ctx context.Context, e *endpoint, tries int) error {
	ctx, cancel := context.WithTimeout(ctx, c.tryFor(tries))
	defer cancel()
	err := ping(ctx, e.link)
	failed, _ := AsError(err)
	if !isNodeFailure(err) || failed.notForwarded() { // a proxy may reject pings and still forward the real call
		return nil
	}
	c.noteResult(e, err)
	return &unreachableError{code: failed.Code, text: e.addr + " does not answer: " + failed.Message, err: err}
}

// lastTry is a call option that receives the request as it was last sent.
type lastTry struct {
	grpc.EmptyCallOption
	request any
}

// noteResult updates the node's health from a call's result, and schedules a refresh if a leader has moved.
func (c *Client) noteResult(e *endpoint, err error) {
	c.nodes.recordResult(e, err)
	if err != nil && leaderMoved(err) {
		c.refreshSoon()
	}
}

// tryFor is how long a try may take. It doubles each time, so that a slow cluster eventually gets enough time to
// answer.
func (c *Client) tryFor(tries int) time.Duration {
	return min(c.options.TryFor<<min(tries, 10), MaxRetryFor)
}

// waitOf returns how long a node may block on a request, waiting for a log position or for entries.
func waitOf(args any) time.Duration {
	if r, ok := args.(*sealanev1.ReadRequest); ok {
		if r.TimeoutMs == nil {
			return maxWait // the subscription's own timeout applies, so assume the maximum
		}
		return time.Duration(r.GetTimeoutMs()) * time.Millisecond
	}
	r, ok := args.(interface{ GetWait() *durationpb.Duration })
	if !ok {
		return 0
	}
	if w := r.GetWait(); w != nil {
		return w.AsDuration()
	}
	return defaultWait
}

// defaultWait is how long a read waits if it does not specify a time.
const defaultWait = 5 * time.Second

// preferredNode returns the ID of the node that probably leads the shard of a request, or "" if any node will do.
func (c *Client) preferredNode(args any) string {
	switch r := args.(type) {
	case writeRequest:
		return c.view.leaderFor(c.scope.target(targetOf(r)), r.GetOrderingKey())
	case *sealanev1.ReadRequest, *sealanev1.AckRequest, *sealanev1.NackRequest, *sealanev1.ExtendRequest,
		*sealanev1.CommitRequest:
		return c.view.leaderFor(c.scope.target(subscriptionTarget(r.(interface{ GetName() string }).GetName())), "")
	case interface{ GetPosition() string }:
		if p := r.GetPosition(); p != "" {
			return c.view.leaderAt(p)
		}
	}
	return ""
}

// moreInformative chooses between the errors of an earlier try and the current one. A node's own error is preferred to
// a later timeout or connection failure.
func moreInformative(earlier, now error) error {
	if now == nil || earlier == nil {
		return now
	}
	if NeverSent(now) {
		return earlier // a never-sent error would hide that an earlier try may have been sent
	}
	current, ok := AsError(now)
	if ok && current.Reason == "" && current.transient() && reasonOf(earlier) != "" {
		return earlier
	}
	return now
}

// NewStream opens a streaming call. Retrying is up to the caller; see Watch, WatchOperation and Stream.
func (r *router) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	e, err := r.c.nodes.acquire(ctx, "", nil)
	if err != nil {
		return nil, err
	}
	s, err := e.link.NewStream(r.c.scope.outgoing(ctx), desc, method, options...)
	if err != nil {
		r.c.noteResult(e, err)
		return nil, err
	}
	return &routedStream{ClientStream: s, ctx: ctx, c: r.c, e: e}, nil
}

// routedStream wraps a streaming call with the checks that Invoke makes for a unary call. It refuses requests that the
// node is too old to understand, and updates the node's health from errors.
type routedStream struct {
	grpc.ClientStream
	ctx context.Context
	c   *Client
	e   *endpoint
}

func (s *routedStream) SendMsg(m any) error {
	if err := s.c.checkUnderstood(s.ctx, s.e, m); err != nil {
		return err
	}
	return s.ClientStream.SendMsg(m)
}

func (s *routedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if _, ok := status.FromError(err); err != nil && ok {
		s.c.noteResult(s.e, err)
	}
	return err
}
