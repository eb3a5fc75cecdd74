package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/sealane/sealane/api"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/listener/console"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/service/preview"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// marshalJSON is the format of every REST response. It uses the proto field names and includes false, zero and empty
// fields, so that a client need not know which would be omitted. Unset messages are omitted.
var marshalJSON = protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}

// gateway serves the HTTP port: REST, the raw submit, watches, metrics and health.
type gateway struct {
	cfg      *config.Config
	guard    *guard
	services *Services
	rest     *runtime.ServeMux
	calls    *inProcessConn
	routes   routes
}

// newGateway assembles the HTTP routes. REST calls reach the services in process.
func newGateway(cfg *config.Config, s *Services, guard *guard) (http.Handler, error) {
	calls := newInProcessConn(guard, s)
	g := &gateway{
		cfg:      cfg,
		guard:    guard,
		services: s,
		calls:    calls,
		routes:   newRoutes(),
	}
	g.rest = runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, &jsonCodec{runtime.JSONPb{MarshalOptions: marshalJSON}}),
		runtime.WithForwardResponseOption(setETag),
		runtime.WithErrorHandler(g.restError), runtime.WithRoutingErrorHandler(g.routingError),
		runtime.WithIncomingHeaderMatcher(restHeader),
	)
	ctx := context.Background() // the Register functions below do not keep this context
	for _, err := range []error{
		sealanev1.RegisterDeliveryServiceHandlerClient(ctx, g.rest,
			sealanev1.NewDeliveryServiceClient(headerDefaults{calls})),
		sealanev1.RegisterQueryServiceHandlerClient(ctx, g.rest, sealanev1.NewQueryServiceClient(calls)),
		sealanev1.RegisterDestinationServiceHandlerClient(ctx, g.rest, sealanev1.NewDestinationServiceClient(calls)),
		sealanev1.RegisterAccessServiceHandlerClient(ctx, g.rest, sealanev1.NewAccessServiceClient(calls)),
		sealanev1.RegisterPortalServiceHandlerClient(ctx, g.rest, sealanev1.NewPortalServiceClient(calls)),
		sealanev1.RegisterDefinitionServiceHandlerClient(ctx, g.rest, sealanev1.NewDefinitionServiceClient(calls)),
		sealanev1.RegisterPlatformServiceHandlerClient(ctx, g.rest, sealanev1.NewPlatformServiceClient(calls)),
		sealanev1.RegisterSignInServiceHandlerClient(ctx, g.rest, sealanev1.NewSignInServiceClient(calls)),
		sealanev1.RegisterControlServiceHandlerClient(ctx, g.rest, sealanev1.NewControlServiceClient(calls)),
		sealanev1.RegisterClusterServiceHandlerClient(ctx, g.rest, sealanev1.NewClusterServiceClient(calls)),
		sealanev1.RegisterStreamServiceHandlerClient(ctx, g.rest,
			sealanev1.NewStreamServiceClient(headerDefaults{calls})),
		sealanev1.RegisterSubscriptionServiceHandlerClient(ctx, g.rest, sealanev1.NewSubscriptionServiceClient(calls)),
	} {
		if err != nil {
			return nil, err
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/destinations/{name}/messages", g.submitRaw)
	mux.HandleFunc("POST /v1/streams/{name}/entries", g.publishRaw)
	mux.HandleFunc("GET /v1/messages/{id}", g.watchOrRest)
	// The calls of a sign-in have patterns of their own, because they need no credential.
	for _, pattern := range []string{
		"/v1/", "GET /v1/issuers", "POST /v1/signIn:start", "POST /v1/signIn:finish", "POST /v1/signIn:revoke",
	} {
		mux.Handle(pattern, g.bodyOnly(keepHeaders(g.destinationEdits(g.rest))))
	}
	mux.HandleFunc("GET /openapi.json", serveDocument(api.OpenAPI2))
	mux.HandleFunc("GET /openapi.v3.json", serveDocument(api.OpenAPI3))
	mux.Handle("GET /metrics", promhttp.HandlerFor(guard.metrics.Registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", g.healthz)
	mux.HandleFunc("GET /readyz", g.readyz)
	mux.HandleFunc("GET /{$}", console.Serve)
	mux.HandleFunc(portalPage, g.servePortal)
	mux.HandleFunc(portalRedirect, redirectToPortal)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		g.fail(w, r, fmt.Errorf("%w: %s", apierr.ErrNoRoute, request.Clipped(r.URL.Path)))
	})

	protection := http.NewCrossOriginProtection()
	protection.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g.reject(w, r, apierr.ErrCrossOrigin)
	}))
	admitted := g.admit(mux)
	return g.recoverAndLimit(g.portalPaths(admitted, g.sameHost(protection.Handler(admitted)))), nil
}

// admit authenticates the caller and checks its access to the path, before any of the body is read.
func (g *gateway) admit(mux *http.ServeMux) http.Handler {
	next := g.budgeted(g.singleItems(mux))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, r.Pattern = mux.Handler(r)
		caller, err := g.guard.security.Admit(access.OfPath(r.Pattern), r.Header.Values("Authorization"), r.TLS)
		if err == nil {
			if err = g.guard.security.AdmitUser(r.Context(), caller, r.Pattern); err != nil {
				caller = nil // the audit log must not name the node's own user
			}
		}
		if err == nil {
			err = g.guard.security.Enter(caller, access.OfPath(r.Pattern), r.Header.Values(access.NamespaceHeader))
		}
		if err != nil {
			g.refuseCaller(w, r, caller, err)
			return
		}
		setContext(access.With(r.Context(), caller), r)
		next.ServeHTTP(w, r)
	})
}

// setContext changes a request in place, which saves a copy for each call. Only handlers inside recoverAndLimit may use
// it, because their request is already a copy.
func setContext(ctx context.Context, r *http.Request) { *r = *r.WithContext(ctx) }

// sameHost refuses calls whose Host header is neither an IP address nor localhost. A node without authentication binds
// only loopback, but a web page whose host name resolves to loopback would still count as the same origin (DNS
// rebinding). With authentication on, the check is skipped: such a page has no API key, and a proxy may pass on any
// host name.
func (g *gateway) sameHost(next http.Handler) http.Handler {
	if g.guard.security.Callers != nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if h, _, err := net.SplitHostPort(host); err == nil {
			host = h
		}
		if host != "" && host != "localhost" && net.ParseIP(strings.Trim(host, "[]")) == nil {
			const text = "%w: the Host header is %q, and a node without authentication takes only localhost or an IP " +
				"address; in a proxy, set that header to the node's address"
			host := request.Clipped(r.Host)
			g.reject(w, r, apierr.WithMetadata(fmt.Errorf(text, apierr.ErrCrossOrigin, host), "host", host))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// recoverAndLimit is the outermost middleware. It limits the size of request bodies, turns a panic into an error
// response, and counts the call in the metrics.
func (g *gateway) recoverAndLimit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := &limitedBody{ReadCloser: r.Body, left: g.bodyLimit(r), limit: g.bodyLimit(r)}
		out := &recorder{ResponseWriter: w, code: http.StatusOK, ctx: httpContext{r.Context(), r}}
		// Replace the body only in a copy of the request. net/http inspects the original body to see whether the client
		// is still sending. If it cannot tell, it closes the connection at once, and the TCP reset may overtake an
		// error response.
		r = r.WithContext(&out.ctx)
		r.Body = body
		if p := g.guard.bugs.Catch(func() { next.ServeHTTP(out, r) }); p != nil {
			g.guard.bugs.Report(bug.Call, p, "door", "http", "method", cmp.Or(g.routes.method(r), r.Pattern))
			g.failCall(out, r, bug.ErrConfined, false)
		}
		g.guard.metrics.Calls.WithLabelValues("http", cmp.Or(r.Pattern, "none"), strconv.Itoa(out.code)).Inc()
	})
}

// recorder remembers the status of a response for the metrics.
type recorder struct {
	http.ResponseWriter
	code int
	ctx  httpContext
}

func (r *recorder) WriteHeader(code int) {
	r.code = code
	r.ResponseWriter.WriteHeader(code)
}

// Unwrap lets http.ResponseController reach the underlying writer, which watches need for flushing.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// log logs a failed call: as an error if the node is at fault (status 500), and otherwise at debug level.
func (g *gateway) log(r *http.Request, code int, err error) {
	level := slog.LevelDebug
	if code == http.StatusInternalServerError && !errors.Is(err, bug.ErrConfined) { // a panic has its own line
		level = slog.LevelError
	}
	g.guard.log.Log(r.Context(), level, "a call failed", "door", "http", "call", r.Pattern, "code", code, "error", err)
}

// bodyLimit returns the largest body that a request may have. The JSON routes allow a third more than the payload
// limits of gRPC, because JSON carries payloads in base64.
func (g *gateway) bodyLimit(r *http.Request) int64 {
	const envelopeBytes = 256 << 10
	switch {
	case isRawSubmit(r.URL.Path):
		return int64(g.cfg.MaxPayloadBytes)
	case r.URL.Path == "/v1/messages:batch", r.URL.Path == "/v1/entries:batch":
		return request.MaxBatchBytes/3*4 + 4<<20
	case r.URL.Path == "/v1/entries": // the node's limit holds for each version, and the hard limit for their sum
		return config.HardPayloadBytes/3*4 + envelopeBytes
	case r.URL.Path == "/v1/messages":
		return int64(g.cfg.MaxPayloadBytes)/3*4 + envelopeBytes
	case r.URL.Path == platformPath: // the example objects in the platform's definition may be indented
		return 4 * request.MaxPlatformBytes
	case r.URL.Path == "/v1/definitions:preview":
		return preview.MaxRequestBytes
	case strings.HasPrefix(r.URL.Path, "/v1/signIn:"):
		return maxSignInBytes
	}
	return envelopeBytes
}

func isRawSubmit(path string) bool {
	return strings.HasPrefix(path, "/v1/destinations/") && strings.HasSuffix(path, "/messages") ||
		strings.HasPrefix(path, "/v1/streams/") && strings.HasSuffix(path, "/entries")
}

// restHeader forwards the headers of a REST call that the services use.
func restHeader(name string) (string, bool) {
	name = strings.ToLower(name)
	return name, name == "traceparent" || name == "tracestate" || name == "origin"
}

// fail responds with an error of the gateway itself.
func (g *gateway) fail(w http.ResponseWriter, r *http.Request, err error) {
	g.writeError(w, r, apierr.Response(err))
}

// restError is grpc-gateway's error handler. It writes a service's error as it is, and converts an error from decoding
// the request to an API error.
func (g *gateway) restError(
	_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error,
) {
	st := status.Convert(err)
	if apierr.ReasonOf(st) != "" {
		g.writeError(w, r, err)
		return
	}
	cause := unpackError(st.Message())
	if body, ok := r.Body.(*limitedBody); ok && body.exceeded {
		cause = body.err()
	}
	if st.Code() != codes.InvalidArgument { // the call was made, but its response could not be written
		g.failCall(w, r, errors.New(st.Message()), false)
		return
	}
	g.reject(w, r, cause)
}

// reject responds with an error to a call that did not reach its service. For a submit or publish, the error says that
// the message was certainly not accepted.
func (g *gateway) reject(w http.ResponseWriter, r *http.Request, err error) {
	g.failCall(w, r, cmp.Or(bodyRefusal(r), err), true)
}

// failCall writes an error response. For a submit or publish it adds whether the message may have been accepted;
// certain means that the message was certainly not accepted.
func (g *gateway) failCall(w http.ResponseWriter, r *http.Request, err error, certain bool) {
	if isWriteRequest(r) {
		g.writeError(w, r, apierr.WithStatus(err, apierr.SubmitStatus(err, certain)))
		return
	}
	g.fail(w, r, err)
}

// routingError responds to an unknown path, or to a method that the path does not have.
func (g *gateway) routingError(
	_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, code int,
) {
	allow := g.routes.allowedMethods(r.URL.Path)
	if code == http.StatusMethodNotAllowed || allow != "" && isRawSubmit(r.URL.Path) {
		st := status.New(codes.Unimplemented, r.Method+" is not a method of this path")
		info := &errdetails.ErrorInfo{Reason: apierr.ReasonMethod, Domain: apierr.Domain}
		if full, err := st.WithDetails(info); err == nil {
			st = full
		}
		w.Header().Set("Allow", allow)
		writeStatus(w, st, http.StatusMethodNotAllowed)
		return
	}
	g.fail(w, r, fmt.Errorf("%w: %s", apierr.ErrNoRoute, request.Clipped(r.URL.Path)))
}

// writeError writes google.rpc.Status JSON. A request that is too large gets HTTP 413.
func (g *gateway) writeError(w http.ResponseWriter, r *http.Request, err error) {
	st := status.Convert(err)
	code := runtime.HTTPStatusFromCode(st.Code())
	if apierr.ReasonOf(st) == "TOO_LARGE" {
		code = http.StatusRequestEntityTooLarge
	}
	if apierr.ReasonOf(st) == apierr.ReasonVersionMismatch {
		code = http.StatusPreconditionFailed
	}
	if errors.Is(err, apierr.ErrMemoryFull) {
		code = http.StatusTooManyRequests
	}
	g.log(r, code, err)
	writeStatus(w, hintAtNamespace(r, st), code)
}

// hintAtNamespace adds a hint to the error about a missing object, if the caller may have forgotten a header.
func hintAtNamespace(r *http.Request, st *status.Status) *status.Status {
	switch apierr.ReasonOf(st) {
	case "DESTINATION_NOT_FOUND", "MESSAGE_NOT_FOUND", "STREAM_NOT_FOUND", "SUBSCRIPTION_NOT_FOUND":
	default:
		return st
	}
	inBrowser := r.Header.Get("Sec-Fetch-Site") != "" // the console has a switch for the namespace
	if inBrowser || r.Header.Get(access.NamespaceHeader) != "" || access.From(r.Context()).May(access.Anywhere) != nil {
		return st
	}
	hinted := st.Proto()
	hinted.Message += "; to act in another namespace, set the header " + access.NamespaceHeader
	return status.FromProto(hinted)
}

func writeStatus(w http.ResponseWriter, st *status.Status, code int) {
	body, err := marshalJSON.Marshal(st.Proto())
	if err != nil {
		http.Error(w, st.Message(), code)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "application/json")
	setRetryAfter(h, st, code)
	if code == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", "Bearer")
	}
	if code == http.StatusRequestEntityTooLarge {
		h.Set("Connection", "close") // the rest of the body is not read
	}
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n'))
}
