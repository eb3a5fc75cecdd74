package webhook

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/delivery/oauth"
	"github.com/sealane/sealane/internal/secrecy/redact"
)

// sideTimeout bounds a health check.
const sideTimeout = 10 * time.Second

// sideTransport makes the requests that are not deliveries: probes, health checks and token requests. Each request gets
// a new HTTP/1.1 connection, so it takes no pooled connection away from deliveries and is never retried.
type sideTransport struct {
	t              *Target
	secrets        *secrets
	alwaysSendCert bool   // present the client certificate to other origins too
	remote         string // remote address of the last connection
}

// RoundTrip implements http.RoundTripper. Its error is a *delivery.ConnectError. The connection is closed when the
// request's context ends.
func (st *sideTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	config := st.t.tlsFor(req.URL, st.secrets, st.alwaysSendCert)
	l, f := st.t.dialer().Connect(ctx, egress.HTTPAddress(req.URL), config)
	if f != nil {
		return nil, f
	}
	context.AfterFunc(ctx, func() { l.Raw.Close() })
	st.remote = l.Raw.RemoteAddr().String()
	req = req.Clone(ctx)
	req.Close = true
	if _, set := req.Header["User-Agent"]; !set {
		req.Header.Set("User-Agent", delivery.UserAgent)
	}
	b := &scratch{wire: newWire(l.Raw, l.Top, false), left: MaxResponseHeader}
	b.in = bufio.NewReader(b)
	var resp *http.Response
	err := req.Write(l.Top)
	if err == nil {
		resp, err = b.finalHead()
	}
	if err != nil {
		return nil, st.unanswered(req, l, err)
	}
	b.left = math.MaxInt
	resp.Body = io.NopCloser(resp.Body) // the original body's Close would read to the end
	return resp, nil
}

// unanswered returns the error for a probe, health check or token request that got no valid response. The error's class
// gives the cause: a cancellation, a timeout, a renegotiation, a rejected client certificate, or a broken response.
func (st *sideTransport) unanswered(req *http.Request, l *egress.Link, err error) *delivery.ConnectError {
	switch cause := req.Context().Err(); {
	case errors.Is(cause, context.Canceled):
		return egress.Failure(egress.ClassCancelled, cause.Error(), cause)
	case cause != nil:
		return egress.Failure(classTimeout, cause.Error(), cause)
	case egress.IsRenegotiation(err):
		return egress.Failure(classRenegotiation, egress.RenegotiationDetail, err)
	}
	if f := l.LateRejection(); f != nil {
		return f
	}
	if st.t.spec.sendsSecrets() {
		return egress.Failure(classGarbled, withheld, nil)
	}
	inClear := st.t.spec.inClear(req.URL.String(), redact.Words) // the error quotes the response, which may echo them
	return egress.Failure(classGarbled, redact.Text(err.Error(), delivery.MaxDetailBytes, false, inClear), nil)
}

func (t *Target) sameOrigin(u *url.URL) bool {
	return u.Scheme == t.url.Scheme && strings.EqualFold(egress.HTTPAddress(u), t.address)
}

// sideResponse is what a probe or a health check has learned.
type sideResponse struct {
	status      int
	gatewayPage bool // it is the 503 of a gateway that may have forwarded the request
	remote      string
}

// ask sends a request without a body, for a probe or a health check. The destination's headers and credentials are sent
// only to the origin of the destination's own URL. The request is not signed, because the receiver could mistake a
// signed request for a delivery. The error is a *delivery.ConnectError.
func (t *Target) ask(ctx context.Context, method, where string) (got sideResponse, err error) {
	u, errs := checkURL(where)
	if errs != nil {
		return got, egress.Failure(classBuild, "the URL cannot be used", nil)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	st := &sideTransport{t: t, secrets: noSecrets}
	own := t.sameOrigin(u)
	if own || t.spec.CA.isSet() {
		st.secrets, err = t.resolve(t.a.opt.Now())
		if err != nil {
			return got, err
		}
	}
	req := &http.Request{Method: method, URL: u, Header: http.Header{}}
	var bearer *oauth.Token
	if own {
		for _, f := range t.spec.commonFields(t.fixed, st.secrets.headers) {
			if f.is("User-Agent") {
				f.Name = "User-Agent" // net/http adds its own User-Agent unless it finds this exact spelling
			}
			req.Header[f.Name] = append(req.Header[f.Name], f.Value)
		}
		bearer, err = t.token(ctx, st.secrets)
		if err != nil {
			return got, err
		}
		if bearer != nil {
			req.Header.Set("Authorization", bearer.Header)
		}
	}
	resp, err := st.RoundTrip(req.WithContext(ctx))
	got.remote = st.remote
	if err != nil {
		return got, err
	}
	t.tokens.Observe(bearer, resp.StatusCode)
	got.status = resp.StatusCode
	if method == http.MethodOptions && got.status == http.StatusServiceUnavailable {
		page, _ := io.ReadAll(io.LimitReader(resp.Body, MaxResponseBody)) // a part of the page may be enough
		got.gatewayPage = forwardingGateway(page) != ""
	}
	return got, nil
}
