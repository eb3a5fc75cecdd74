package frontend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/descriptors"
	"github.com/sealane/sealane/internal/base/localuser"
	"github.com/sealane/sealane/internal/base/memory"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/service/portal"
)

// Limits of the gRPC server.
const (
	// maxRequestBytes bounds one request: the largest batch, or one message with the largest payload, plus its
	// envelope.
	maxRequestBytes = request.MaxBatchBytes + 4<<20
	// maxSignInBytes bounds a request of a sign-in, which anybody can send. It has room for the largest refresh tokens.
	maxSignInBytes = 32 << 10
	// maxStreams bounds the gRPC calls of one connection that run at the same time.
	maxStreams = 1024
	// connWindow is the flow-control window of a connection, in bytes. It is large enough to let streaming submits run
	// ahead of their results.
	connWindow = 8 << 20
	// minPingInterval is the shortest keepalive interval that clients may use. It is well below the 10 s of the most
	// frequent clients, because their pings do not arrive evenly.
	minPingInterval = 2 * time.Second
)

// Services are the implementations behind the gRPC and HTTP listeners.
type Services struct {
	Delivery     sealanev1.DeliveryServiceServer
	Query        queryServer
	Destination  sealanev1.DestinationServiceServer
	Control      sealanev1.ControlServiceServer
	Cluster      sealanev1.ClusterServiceServer
	Stream       sealanev1.StreamServiceServer
	Subscription sealanev1.SubscriptionServiceServer
	Access       sealanev1.AccessServiceServer
	Platform     sealanev1.PlatformServiceServer
	Definition   sealanev1.DefinitionServiceServer
	SignIn       sealanev1.SignInServiceServer
	Portal       *portal.Service

	// Filter removes from every response what its caller may not see.
	Filter *hide.Filter
	// OverQuota returns the error with which any submit or publish in a namespace would be refused now, or nil.
	OverQuota func(namespace string) error
	// RequireFloor returns an error while the cluster is below the apply version from which it serves.
	RequireFloor func(context.Context) error

	// Failures and Unready return the reasons why /healthz and /readyz fail, or nothing if the node is healthy.
	Failures, Unready func() []string
	// CatchingUp returns the reasons, in addition to those of Unready, why /readyz?caught-up fails.
	CatchingUp func() []string
}

// queryServer is the query service with a watch that needs no gRPC stream, which REST cannot supply in process.
type queryServer interface {
	sealanev1.QueryServiceServer
	Watch(ctx context.Context, m *sealanev1.WatchMessageRequest, send func(*sealanev1.WatchMessageResponse) error) error
}

// served is one service with its implementation.
type served struct {
	desc   *grpc.ServiceDesc
	server any
}

// all lists the services of the public API.
func (s *Services) all() []served {
	return []served{
		{&sealanev1.DeliveryService_ServiceDesc, s.Delivery}, {&sealanev1.QueryService_ServiceDesc, s.Query},
		{&sealanev1.DestinationService_ServiceDesc, s.Destination}, {&sealanev1.ControlService_ServiceDesc, s.Control},
		{&sealanev1.ClusterService_ServiceDesc, s.Cluster}, {&sealanev1.StreamService_ServiceDesc, s.Stream},
		{&sealanev1.SubscriptionService_ServiceDesc, s.Subscription}, {&sealanev1.AccessService_ServiceDesc, s.Access},
		{&sealanev1.PortalService_ServiceDesc, s.Portal}, {&sealanev1.PlatformService_ServiceDesc, s.Platform},
		{&sealanev1.DefinitionService_ServiceDesc, s.Definition}, {&sealanev1.SignInService_ServiceDesc, s.SignIn},
	}
}

// newGRPC makes the public gRPC server with health and reflection.
func newGRPC(guard *guard, s *Services) (*grpc.Server, *readiness) {
	options := []grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxRequestBytes), grpc.MaxConcurrentStreams(maxStreams),
		grpc.InitialWindowSize(int32(guard.memory.Plan.StreamWindow)), grpc.ForceServerCodecV2(newResponseCodec()),
		grpc.InitialConnWindowSize(connWindow), grpc.ConnectionTimeout(20 * time.Second),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 20 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime:             minPingInterval,
			PermitWithoutStream: true,
		}),
		grpc.UnaryInterceptor(guard.unary), grpc.StreamInterceptor(guard.stream),
	}
	if ports := guard.security.ClientTLS; ports != nil {
		options = append(options, grpc.Creds(auditedHandshakes{ports.GRPC(), guard}))
	} else {
		options = append(options, grpc.Creds(localuser.Credentials()))
	}
	srv := grpc.NewServer(options...)
	for _, one := range s.all() {
		srv.RegisterService(guard.unaryAsStreams(one.desc), one.server)
	}
	reporter := &readiness{Server: health.NewServer(), services: []string{""}, unready: s.Unready}
	reporter.services = slices.AppendSeq(reporter.services, maps.Keys(srv.GetServiceInfo()))
	srv.RegisterService(guard.unaryAsStreams(&healthpb.Health_ServiceDesc), reporter)
	reflection.Register(srv)
	return srv, reporter
}

// guard intercepts every call. It authenticates and authorizes the caller, turns panics into INTERNAL, updates the
// metrics, and logs the node's own failures.
type guard struct {
	log      *slog.Logger
	bugs     bug.Handler
	metrics  *metrics.Metrics
	security *auth.Security
	portal   *portal.Service
	filter   *hide.Filter
	clients  *descriptors.Pool

	memory          *memory.Node
	maxPayloadBytes int
	overQuota       func(namespace string) error // the quota error that a submit would get, or nil; set before serving
	requireFloor    func(context.Context) error  // set before serving
}

// unaryAsStreams registers a service's unary methods as streams, so that the guard runs before the request is read.
// gRPC would otherwise read up to maxRequestBytes from an unauthenticated caller.
func (g *guard) unaryAsStreams(desc *grpc.ServiceDesc) *grpc.ServiceDesc {
	out := *desc
	out.Methods = nil
	out.Streams = append([]grpc.StreamDesc(nil), desc.Streams...)
	for _, m := range desc.Methods {
		info := &grpc.StreamServerInfo{FullMethod: "/" + desc.ServiceName + "/" + m.MethodName}
		out.Streams = append(out.Streams, grpc.StreamDesc{
			StreamName: m.MethodName,
			Handler: func(srv any, stream grpc.ServerStream) error {
				// gRPC runs its stream interceptor only for streaming methods, so call the guard directly.
				return g.stream(srv, stream, info, g.unaryHandler(m, isSignIn(info.FullMethod)))
			},
		})
	}
	return &out
}

// unaryHandler adapts a unary method to a stream handler, which runs after the caller is authenticated.
func (g *guard) unaryHandler(m grpc.MethodDesc, signsIn bool) grpc.StreamHandler {
	return func(srv any, stream grpc.ServerStream) error {
		read := stream.RecvMsg
		if access.From(stream.Context()).Name == "" && !signsIn {
			// The only other call that needs no credential is the health check, whose request is not needed.
			read = func(any) error { return nil }
		}
		answer, err := m.Handler(srv, stream.Context(), read, g.request)
		if err != nil {
			return err
		}
		return stream.SendMsg(answer)
	}
}

// unary always fails. Every unary call is registered through unaryAsStreams, so a call that arrives here has bypassed
// the access rules.
func (g *guard) unary(_ context.Context, _ any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
	return nil, g.done("grpc", info.FullMethod,
		apierr.Response(fmt.Errorf("%w: %s has no guard", access.ErrRole, info.FullMethod)))
}

// authorized makes the access check that needs the request: each kind of operation requires its own roles. It then
// calls the handler, and converts its error to the status that the client gets.
func (g *guard) authorized(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	caller := access.From(ctx)
	if err := caller.Still(); err != nil { // the API key may have been revoked since the headers arrived
		return nil, refused(info.FullMethod, err)
	}
	if err := hide.CheckRequest(caller, req.(proto.Message)); err != nil {
		return nil, apierr.Response(err)
	}
	if caller.Link != nil && (access.OfCall(info.FullMethod) != access.Everybody || isSignIn(info.FullMethod)) {
		return g.portal.Serve(ctx, info.FullMethod, req.(proto.Message))
	}
	if m, ok := req.(*sealanev1.CreateOperationRequest); ok && m.GetParameters() != nil {
		if err := caller.MayOperate(request.KindOf(m)); err != nil {
			return nil, apierr.Response(err)
		}
		if err := g.checkOperationFloor(ctx, m); err != nil {
			return nil, apierr.Response(err)
		}
	}
	out, err := handler(ctx, req)
	if err != nil {
		return nil, apierr.Response(err)
	}
	return out, nil
}

func isSignIn(method string) bool { return strings.HasPrefix(method, "/sealane.v1.SignInService/") }

func (g *guard) stream(
	srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler,
) (err error) {
	if p := g.bugs.Catch(func() { err = g.serve(srv, stream, info, handler) }); p != nil {
		g.bugs.Report(bug.Call, p, "door", "grpc", "method", info.FullMethod)
		err = failed(info.FullMethod, bug.ErrConfined, false)
	}
	return apierr.FitTrailers(g.done("grpc", info.FullMethod, err))
}

func (g *guard) serve(
	srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler,
) error {
	caller, err := g.security.AdmitGRPC(stream.Context(), info.FullMethod)
	if err != nil {
		g.auditRefusal(stream.Context(), caller, info.FullMethod, err)
		return refused(info.FullMethod, err)
	}
	if err := g.checkFloor(stream.Context(), info.FullMethod); err != nil {
		return err
	}
	// Tools keep a stream of reflection open between their calls, which must not make a stopping node wait.
	var conn *descriptors.Conn
	if !strings.HasPrefix(info.FullMethod, "/grpc.reflection.") {
		conn = g.clients.Begin(stream.Context())
	}
	defer conn.End()
	if isWriteMethod(info.FullMethod) && !info.IsClientStream {
		if err := g.quotaRefusal(caller); err != nil {
			return refused(info.FullMethod, err)
		}
	}
	budgeted := g.budgeted(stream, info)
	defer budgeted.call.End()
	stream = budgeted
	serve := func(ctx context.Context) error {
		return handler(srv, &admitted{stream, access.With(ctx, caller), caller, g.filter, conn, info.IsClientStream})
	}
	if !info.IsClientStream && !info.IsServerStream {
		return serve(stream.Context())
	}
	call := &auditedCall{guard: g, ctx: stream.Context(), caller: caller, method: info.FullMethod}
	if g.security.Audit.Covers(info.FullMethod) {
		stream = auditedStream{stream, call}
	}
	err = caller.WhileValid(bug.WithHandler(stream.Context(), g.bugs), serve)
	call.ended(err)
	if access.Ended(err) {
		return apierr.Response(err)
	}
	return err
}

// refused converts the refusal of a call to a gRPC error. For a submit or publish, the error says that the message was
// certainly not accepted.
func refused(method string, err error) error { return failed(method, err, true) }

// failed converts an error to a gRPC error. certain means that a submit or publish has not been proposed.
func failed(method string, err error, certain bool) error {
	if isWriteMethod(method) {
		return apierr.WithStatus(err, apierr.SubmitStatus(err, certain))
	}
	return apierr.Response(err)
}

// admitted is the stream of an authenticated call. It ends at the next message after the caller's credential has become
// invalid. A client-streaming call is checked on receive, so that earlier requests are still answered; any other call
// is checked on send.
type admitted struct {
	grpc.ServerStream
	ctx    context.Context
	caller *access.Caller
	filter *hide.Filter
	conn   *descriptors.Conn
	reads  bool
}

func (s *admitted) Context() context.Context { return s.ctx }

func (s *admitted) RecvMsg(m any) error {
	s.conn.Touch()
	if err := s.ServerStream.RecvMsg(m); err != nil || !s.reads {
		return err
	}
	if err := s.caller.Still(); err != nil {
		return apierr.Response(err)
	}
	return nil
}

func (s *admitted) SendMsg(m any) error {
	s.conn.Touch()
	if !s.reads {
		if err := s.caller.Still(); err != nil {
			return apierr.Response(err)
		}
	}
	return s.ServerStream.SendMsg(s.filter.Response(s.caller, m.(proto.Message)))
}

// done counts a finished call, and logs failures. Payloads and headers are never logged.
func (g *guard) done(protocol, method string, err error) error {
	code := status.Code(err)
	g.metrics.Calls.WithLabelValues(protocol, method, code.String()).Inc()
	switch code {
	case codes.Internal, codes.Unknown, codes.DataLoss:
		if !errors.Is(err, bug.ErrConfined) { // a panic has its own line, whose rate is limited
			g.log.Error("a call failed", "door", protocol, "method", method, "code", code.String(), "error", err)
		}
	case codes.OK:
	default:
		g.log.Debug("a call was refused", "door", protocol, "method", method, "code", code.String(), "error", err)
	}
	return err
}
