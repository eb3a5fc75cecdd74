package portal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Path is where the HTTP port serves the portal's page. Below it, v1/ serves the API to portal tokens only.
const Path = "/portal/"

// Inner are the services that do the work of a link's calls.
type Inner struct {
	Delivery    sealanev1.DeliveryServiceServer
	Query       sealanev1.QueryServiceServer
	Destination sealanev1.DestinationServiceServer
	Access      sealanev1.AccessServiceServer
	Control     sealanev1.ControlServiceServer
	Stream      sealanev1.StreamServiceServer
	// Refused notifies the platform if err says that a quota was exceeded.
	Refused func(namespace string, err error)
	Secret  adapter.SecretResolver
	// Ring returns the cluster keys for encryption. A cluster of one node generates a cluster key if it has none.
	Ring func(ctx context.Context, what string) (*secret.Ring, error)
}

// Service makes links and serves the calls of their tokens.
type Service struct {
	sealanev1.UnimplementedPortalServiceServer
	cfg         *config.Config
	security    *auth.Security
	groups      *group.Set
	definitions *definitions.Cache
	inner       Inner
	pageURL     string
	limits      limits
}

// New returns the service. httpAddress is the node's advertised address, for links without a configured portal-url.
func New(
	cfg *config.Config, security *auth.Security, groups *group.Set, defs *definitions.Cache, httpAddress string,
	inner Inner,
) *Service {
	return &Service{
		cfg:         cfg,
		security:    security,
		groups:      groups,
		definitions: defs,
		inner:       inner,
		pageURL:     pageURL(cfg.PortalURL, httpAddress, security.ClientTLS != nil),
	}
}

// Origins returns the web origins that the platform's definition allows to embed the portal and call its API. It
// returns none while this node cannot read the definition.
func (s *Service) Origins() []string {
	p, err := s.definitions.Platform()
	if err != nil {
		return nil
	}
	return p.Settings.GetPortal().GetOrigins()
}

// Allows reports whether a portal token may call a gRPC method. It implements auth.Links.
func (*Service) Allows(method string) bool { return allowed[method] != nil }

// call is the context of one API call made with a portal token.
type call struct {
	*Service
	// ctx is passed to the inner services. Its caller has the link's name and the roles of the link's creator.
	ctx    context.Context
	caller *access.Caller
	link   *access.Link
	tenant *catalog.Namespace
}

// Serve handles a call made with a portal token, and removes from the response or error what the customer must not see.
func (s *Service) Serve(ctx context.Context, method string, m proto.Message) (proto.Message, error) {
	out, err := s.serve(ctx, method, m)
	if err != nil {
		return nil, forCustomer(err)
	}
	out = proto.Clone(out) // a service may share parts of its response
	shown.strip(out.ProtoReflect())
	return out, nil
}

func (s *Service) serve(ctx context.Context, method string, m proto.Message) (proto.Message, error) {
	holder := access.From(ctx)
	handle := allowed[method]
	if handle == nil {
		return nil, denied("this call")
	}
	roles, tenant, err := s.check(holder.Link) // the link may have become invalid since the headers arrived
	if err != nil {
		return nil, err
	}
	who := access.Principal{Name: holder.Name, Namespace: holder.Namespace, Roles: roles}
	caller := &access.Caller{Principal: who, Link: holder.Link}
	if needs := access.OfCall(method); needs != access.Portal && caller.May(needs) != nil {
		return nil, errMakerLacks
	}
	if field := accepted.firstUnlisted(m.ProtoReflect()); field != "" {
		return nil, forbidden(field, notSettable)
	}
	ctx = metadata.NewIncomingContext(access.With(ctx, caller), nil) // drop headers, which could set forbidden fields
	return handle(&call{Service: s, ctx: ctx, caller: caller, link: holder.Link, tenant: tenant}, m)
}

var errMakerLacks = fmt.Errorf("%w: this link was made without the right to do this", apierr.ErrNotForPortal)

func denied(what string) error { return fmt.Errorf("%w: %s", apierr.ErrNotForPortal, what) }

// customerSafeReasons lists the error reasons whose texts concern only the customer's own endpoint, and which
// forCustomer therefore passes on unchanged.
var customerSafeReasons = map[string]bool{
	"PORTAL_LIMIT": true, "QUOTA_EXCEEDED": true, "ROTATION_IN_PROGRESS": true, apierr.ReasonVersionMismatch: true,
	"ALLOW_DUPLICATE_REQUIRED": true, "NOT_REPLAYABLE": true, "PAYLOAD_REMOVED": true, "SWITCHED_OFF": true,
	"EXPIRE_AT_PASSED": true,
}

// forCustomer keeps an error's code and reason, and replaces a text that might name a node, an address or another
// definition.
func forCustomer(err error) error {
	st := apierr.StatusOf(err)
	reason := apierr.ReasonOf(st)
	code := st.Code()
	aboutRequest := code == codes.InvalidArgument || code == codes.PermissionDenied || code == codes.Unauthenticated
	if aboutRequest || customerSafeReasons[reason] || errors.As(err, new(*notFound)) {
		return apierr.WithStatus(err, st)
	}
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: reason, Domain: apierr.Domain}}
	for _, detail := range st.Details() {
		switch detail.(type) {
		case *errdetails.RetryInfo, *sealanev1.SubmitErrorDetail:
			details = append(details, detail.(protoadapt.MessageV1))
		}
	}
	bare := status.New(code,
		"this cannot be done now: "+strings.ToLower(strings.ReplaceAll(cmp.Or(reason, code.String()), "_", " ")))
	if detailed, err := bare.WithDetails(details...); err == nil {
		bare = detailed
	}
	return apierr.WithStatus(err, bare)
}

// notFound is the error for an object that does not exist, and equally for an object that the link may not see.
type notFound struct{ error }

func (e *notFound) Unwrap() error { return e.error }

func isNotFound(err error) bool {
	return err != nil && apierr.StatusOf(err).Code() == codes.NotFound
}
