package ingest

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/grpc/metadata"

	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/shard/command"
)

// envelope holds the values that all messages of one call share, such as the namespace and the trace context.
type envelope struct {
	namespace               string
	traceParent, traceState string
	rawHeaders              http.Header       // of a raw submit
	sequence                *propose.Sequence // keeps the order of each ordering key; nil in a call of Submit
	perRequest
}

// perRequest holds what the items of one request share. A streaming call resets it for each request.
type perRequest struct {
	refused     map[string]error // by namespace; see refuseRest
	epochLimit  uint64           // for their commands; see Service.fence
	wholeEvents *bool            // see Publisher.takesWholeEvents
}

// refuseRest makes a refusal apply to the request's later items of the same namespace, so that none is accepted ahead
// of an earlier one with its ordering key.
func (r *perRequest) refuseRest(namespace string, err error) error {
	if r.refused == nil {
		r.refused = map[string]error{}
	}
	r.refused[namespace] = err
	return err
}

// envelopeOf builds the envelope of a call from its context. An invalid traceparent is ignored, as W3C Trace Context
// requires.
func envelopeOf(ctx context.Context) envelope {
	e := envelope{namespace: auth.NamespaceOf(ctx), rawHeaders: request.RawHeaders(ctx)}
	if v := metadata.ValueFromIncomingContext(ctx, "traceparent"); len(v) == 1 && request.ValidTraceparent(v[0]) {
		e.traceParent = v[0]
		e.traceState = request.TraceState(metadata.ValueFromIncomingContext(ctx, "tracestate"))
	}
	return e
}

// traceOf returns a message's traceparent and tracestate. A message without a traceparent inherits the call's. The
// tracestate is dropped if there is no traceparent.
func traceOf(parent, state string, e *envelope) (string, string) {
	if parent == "" {
		parent = e.traceParent
		state = cmp.Or(state, e.traceState)
	}
	if parent == "" {
		state = ""
	}
	return parent, state
}

// setHeaders applies the destination's allow-list. A header that a client names explicitly must be allowed. In a raw
// submit, headers that are not on the list belong to the HTTP call and are ignored.
func setHeaders(cmd *command.Submit, d *catalog.Destination, raw http.Header) error {
	if len(cmd.Headers) == 0 && (raw == nil || d.Target == nil) {
		return nil
	}
	target, err := kinds.TargetOf(d)
	if err != nil {
		return err
	}
	var c request.Checker
	for _, h := range cmd.Headers {
		if !target.Forwards(h.Name) {
			c.Fail("headers."+request.Clipped(h.Name),
				"is not allowed by the destination's %s.forward_headers", target.Kind)
		}
	}
	if raw != nil {
		allowed := map[string]string{}
		for name, values := range raw {
			if target.Forwards(strings.ToLower(name)) && !httpguts.HeaderValuesContainsToken(raw["Connection"], name) {
				allowed[name] = strings.Join(values, ", ")
			}
		}
		cmd.Headers = c.Headers(allowed)
	}
	return c.Err()
}
