package webhook

import (
	"context"
	"net/http"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/secrecy/redact"
)

// API makes a target call a service's HTTP API in place of a webhook. The API builds each request and reads each
// response. The target still owns the connections, the address guard, the send gate and the outcome of a request that
// gets no response. An API must be safe for concurrent use.
type API interface {
	// Ready reports whether Call has the credentials that it needs. It does not block.
	Ready(now time.Time) bool
	// Prepare obtains those credentials. Requests through side pass the address guard, and their connections close
	// when ctx ends. The error is a *delivery.ConnectError.
	Prepare(ctx context.Context, side http.RoundTripper, now time.Time) error
	// Call builds the request of one attempt. If the message cannot be sent, it returns the outcome instead.
	Call(m *APIMessage) (*APICall, *delivery.Outcome)
}

// APIMessage is what an API builds a request from.
type APIMessage struct {
	*delivery.Request
	WebhookID string
	// Sign returns the value of webhook-signature for a payload, which is empty without signing secrets.
	Sign   func(payload []byte) string
	Secret string // the value of Spec.APISecret
	Now    time.Time
}

// APICall is one request to an API.
type APICall struct {
	// Headers must be valid, and have neither Host nor Content-Length.
	Headers []Header
	Body    []byte
	// Hidden matches the request's credentials other than Spec.APISecret, so that they are redacted from evidence.
	Hidden redact.Patterns
	// Classify returns the outcome of a response. The body may be cut off.
	Classify func(status int, h http.Header, body []byte) delivery.Outcome
}

// prepareAPI makes sure that the target's API, if it has one, is ready.
func (t *Target) prepareAPI(ctx context.Context) error {
	if t.spec.API == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sideTimeout)
	defer cancel()
	return t.spec.API.Prepare(ctx, &sideTransport{t: t, secrets: noSecrets}, t.a.opt.Now())
}

// buildCall asks the target's API for the request of an attempt.
func (rc *reservedConn) buildCall(r *delivery.Request, now time.Time) (*APICall, *delivery.Outcome) {
	id := rc.t.spec.WebhookID(r)
	return rc.t.spec.API.Call(&APIMessage{
		Request:   r,
		WebhookID: id,
		Sign:      func(payload []byte) string { return rc.secrets.signature(id, now, payload) },
		Secret:    rc.secrets.apiSecret,
		Now:       now,
	})
}

// readAPIResponse reads the body of an API's response, which decides the outcome.
func (rc *reservedConn) readAPIResponse(resp *http.Response) delivery.Outcome {
	body, broken := rc.readBody(resp)
	out := rc.call.Classify(resp.StatusCode, resp.Header, body)
	for i, h := range out.Evidence.Headers {
		out.Evidence.Headers[i] = rc.shownHeader(h.Name, h.Value, maxHeaderShown)
	}
	// To save storage, keep the response's headers and body only for a failure or a test event.
	if rc.test || out.Evidence.ErrorClass != "" {
		out.Evidence.Headers = append(out.Evidence.Headers, rc.evidenceHeaders(resp)...)
		out.Evidence.Body = rc.bodyText(resp, body, broken)
	}
	return out
}
