package frontend

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/audit"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/mapping/changes"
)

const (
	// headerReason gives the reason for an audited call. It is percent-encoded, because gRPC metadata must be ASCII.
	headerReason = "sealane-reason"
	// headerReasonRecorded tells a gRPC caller that its reason was recorded. A node without an audit log omits it.
	headerReasonRecorded = "sealane-reason-recorded"
)

// httpContext carries an HTTP request in a context, for the audit code that REST shares with gRPC. It is a field of the
// request's recorder, so that a call that is not audited needs no extra allocation.
type httpContext struct {
	context.Context
	request *http.Request
}

type httpRequestKey struct{}

func (c *httpContext) Value(key any) any {
	if key == (httpRequestKey{}) {
		return c.request
	}
	return c.Context.Value(key)
}

// auditCaller describes the caller of a gRPC or HTTP call for the audit log. caller is nil if the credential was not
// accepted.
func auditCaller(ctx context.Context, caller *access.Caller) (by audit.Caller) {
	header := func(name string) []string { return metadata.ValueFromIncomingContext(ctx, name) }
	if r, ok := ctx.Value(httpRequestKey{}).(*http.Request); ok {
		by.Source = r.RemoteAddr
		header = r.Header.Values
	} else if p, ok := peer.FromContext(ctx); ok {
		by.Source = p.Addr.String()
	}
	by.ForwardedFor = strings.Join(header("x-forwarded-for"), ", ")
	by.Reason = strings.Join(header(headerReason), ", ")
	if decoded, err := url.PathUnescape(by.Reason); err == nil { // a text such as "50% fail" stays as it is
		by.Reason = decoded
	}
	if caller != nil {
		by.Actor = caller.Name
		by.Namespace = caller.Namespace
		by.Subject = caller.Subject()
	} else if shown := header("authorization"); len(shown) == 1 {
		if _, key, _ := strings.Cut(shown[0], " "); access.IsKey(key) {
			by.KeyID = strings.Clone(strings.Split(key, "_")[1])
		}
	}
	return by
}

// auditRefusal writes an audit record if err denies the caller access. The record does not include the request, which
// may not have been read.
func (g *guard) auditRefusal(ctx context.Context, caller *access.Caller, method string, err error) {
	if log := g.security.Audit; log.Refuses(err) {
		log.Call(auditCaller(ctx, caller), method, nil, nil, audit.Changes{}, err)
	}
}

// request serves a unary call that came by gRPC, REST or a portal link. It writes an audit record if the method is
// audited or the caller is denied access.
func (g *guard) request(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	log := g.security.Audit
	if m, ok := req.(*sealanev1.FinishSignInRequest); ok {
		return g.signIn(ctx, m, info, handler)
	}
	if err := g.security.EnterDefinition(access.From(ctx), req); err != nil {
		g.auditRefusal(ctx, access.From(ctx), info.FullMethod, err)
		return nil, apierr.Response(err)
	}
	if !log.Covers(info.FullMethod) {
		out, err := g.authorized(ctx, req, info, handler)
		g.auditRefusal(ctx, access.From(ctx), info.FullMethod, err)
		return out, err
	}
	// Collect the caller's details for the audit record first, because the handler may change the namespace in which
	// the caller acts.
	by := auditCaller(ctx, access.From(ctx))
	ctx, change := changes.Watch(ctx)
	out, err := g.authorized(ctx, req, info, handler)
	response, _ := out.(proto.Message)
	made := audit.Changes{Created: change.Created(), Fields: change.Fields()}
	log.Call(by, info.FullMethod, req.(proto.Message), response, made, err)
	if err == nil && by.Reason != "" && ctx.Value(httpRequestKey{}) == nil {
		_ = grpc.SetHeader(ctx, metadata.Pairs(headerReasonRecorded, "true")) // fails only if the caller has left
	}
	return out, err
}

// signIn serves the last call of a sign-in, whose caller is known only afterwards. A renewal that succeeds is not
// recorded, because every open console makes one every few minutes.
func (g *guard) signIn(
	ctx context.Context, m *sealanev1.FinishSignInRequest, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	ctx, person := auth.WatchSignIn(ctx)
	out, err := g.authorized(ctx, m, info, handler)
	g.auditRefusal(ctx, person(), info.FullMethod, err)
	if err == nil && person() != nil && m.GetRefreshToken() == "" {
		g.security.Audit.SignedIn(auditCaller(ctx, person()), info.FullMethod)
	}
	return out, err
}

// auditedCall writes the audit record of a call with a stream of responses. Such a call may last for hours, so it is
// recorded before its first response, or at its end if it had none.
type auditedCall struct {
	guard     *guard
	ctx       context.Context
	caller    *access.Caller
	method    string
	request   proto.Message
	responded bool
}

func (c *auditedCall) responds() {
	if !c.responded {
		c.responded = true
		c.record(nil)
	}
}

func (c *auditedCall) ended(err error) {
	if !c.responded || c.guard.security.Audit.Refuses(err) {
		c.record(err)
	}
}

func (c *auditedCall) record(err error) {
	if log := c.guard.security.Audit; log != nil {
		log.Call(auditCaller(c.ctx, c.caller), c.method, c.request, nil, audit.Changes{}, err)
	}
}

// auditedStream wraps a gRPC stream, and reports the request and the first response to an auditedCall.
type auditedStream struct {
	grpc.ServerStream
	call *auditedCall
}

func (s auditedStream) RecvMsg(m any) error {
	s.call.request = m.(proto.Message)
	return s.ServerStream.RecvMsg(m)
}

func (s auditedStream) SendMsg(m any) error {
	s.call.responds()
	return s.ServerStream.SendMsg(m)
}

// refuseCaller responds to an HTTP request that is refused before it is routed, and writes an audit record.
func (g *gateway) refuseCaller(w http.ResponseWriter, r *http.Request, caller *access.Caller, err error) {
	if g.guard.security.Audit != nil {
		// Record the method or the route pattern instead of the path, which is arbitrary input from the caller.
		g.guard.auditRefusal(r.Context(), caller, cmp.Or(g.routes.method(r), r.Pattern, "/"), err)
	}
	g.reject(w, r, err)
}

// connState tracks the connections of an HTTP port, and audits the TLS handshake when a connection closes. net/http
// reports a failed handshake only as a line in its error log.
func (g *guard) connState(conn net.Conn, state http.ConnState) {
	g.clients.ConnState(conn, state)
	if secure, ok := conn.(*tls.Conn); ok && state == http.StateClosed {
		// On a closed connection, Handshake only returns the result of the earlier handshake.
		g.security.Audit.Handshake(conn, secure.Handshake())
	}
}

// auditedHandshakes wraps the gRPC port's TLS credentials, and reports the result of each handshake to the audit log.
type auditedHandshakes struct {
	credentials.TransportCredentials
	guard *guard
}

func (a auditedHandshakes) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := a.TransportCredentials.ServerHandshake(raw)
	a.guard.security.Audit.Handshake(raw, err)
	return conn, info, err
}
