// Package preview serves dry runs of the apply calls.
//
// It validates no definition itself. It makes the real calls on services whose control group is a rehearsal (see
// group.Set.Rehearse), and reports what those have noted in package changes.
package preview

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/service/destinationapi"
	"github.com/sealane/sealane/internal/service/platformapi"
	"github.com/sealane/sealane/internal/service/streams"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// MaxRequestBytes bounds the definitions of one dry run, which all stay in memory until it ends.
const MaxRequestBytes = 4 << 20

// Service is the DefinitionService.
type Service struct {
	sealanev1.UnimplementedDefinitionServiceServer
	Config    *config.Config
	Groups    *group.Set
	Reader    *read.Reader
	Installer *destinations.Installer
	Upgrader  *upgrade.Upgrader
	Security  *auth.Security
}

// PreviewApply reports what applying definitions in order would change.
func (s *Service) PreviewApply(
	ctx context.Context, m *sealanev1.PreviewApplyRequest,
) (*sealanev1.PreviewApplyResponse, error) {
	if n := len(m.GetDefinitions()); n == 0 || n > input.MaxEntries {
		return nil, apierr.Invalid("definitions", "has %d entries, want 1 to %d", n, input.MaxEntries)
	}
	if n := proto.Size(m); n > MaxRequestBytes {
		return nil, apierr.Violated(apierr.ErrTooLarge, "definitions",
			fmt.Sprintf("has %d bytes, the limit is %d", n, MaxRequestBytes))
	}
	r, err := s.rehearse(ctx)
	if err != nil {
		return nil, err
	}
	defer r.release()
	r.findUnchanged = m.GetFindUnchanged()
	out := &sealanev1.PreviewApplyResponse{Unchanged: true}
	for i, request := range m.GetDefinitions() {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		one, err := r.preview(ctx, request)
		if err != nil {
			return nil, apierr.WithMetadata(err, "definition", strconv.Itoa(i))
		}
		out.Definitions = append(out.Definitions, one)
		out.Unchanged = out.Unchanged && one.Unchanged
	}
	return out, nil
}

type rehearsal struct {
	security      *auth.Security
	destinations  *destinationapi.Service
	streams       *streams.Streams
	subscriptions *streams.Subscriptions
	platform      *platformapi.Service
	release       func()
	settled       func(context.Context) bool // the latest command has left nothing to do
	findUnchanged bool
}

func (s *Service) rehearse(ctx context.Context) (*rehearsal, error) {
	if err := s.Groups.Control.Confirm(ctx); err != nil {
		return nil, err
	}
	var cache *definitions.Cache
	var last *catalog.Result
	groups, release, err := s.Groups.Rehearse(func(r *catalog.Result) {
		last = r
		if r.Platform != nil {
			cache.ForgetAll()
		}
		for _, v := range append(r.Subscriptions, r.Version) {
			cache.Forget(v)
		}
	})
	if err != nil {
		return nil, err
	}
	cache = definitions.New(groups)
	installer := s.Installer.Rehearse(groups, cache)
	// The services get no ControlService and no Inspector, so they can neither start an operation nor dial a broker.
	r := &rehearsal{security: s.Security, release: release}
	r.settled = func(ctx context.Context) bool { return last != nil && installer.Settled(ctx, last) }
	r.streams, r.subscriptions = streams.New(s.Config, groups, cache, s.Reader, installer, s.Upgrader, nil)
	endpoints := r.subscriptions.Endpoints()
	r.destinations = destinationapi.New(s.Config, groups, cache, s.Reader, installer, s.Upgrader, endpoints, nil)
	r.platform = platformapi.New(groups, cache, s.Reader, s.Upgrader, r.destinations)
	return r, nil
}

func (r *rehearsal) preview(ctx context.Context, d *sealanev1.DefinitionRequest) (*sealanev1.DefinitionPreview, error) {
	if m := d.GetApplyDestination(); m != nil {
		const method = sealanev1.DestinationService_ApplyDestination_FullMethodName
		return call(ctx, r, method, r.destinations.ApplyDestination, m, m.GetDestination())
	}
	if m := d.GetUpdateDestination(); m != nil {
		const method = sealanev1.DestinationService_UpdateDestination_FullMethodName
		given := cmp.Or(m.GetDestination(), &sealanev1.Destination{})
		out, err := call(ctx, r, method, r.destinations.UpdateDestination, m, given)
		if err == nil {
			out.Kept = nil // an update keeps all that it does not name
		}
		return out, err
	}
	if m := d.GetApplyStream(); m != nil {
		const method = sealanev1.StreamService_ApplyStream_FullMethodName
		return call(ctx, r, method, r.streams.ApplyStream, m, m.GetStream())
	}
	if m := d.GetApplySubscription(); m != nil {
		const method = sealanev1.SubscriptionService_ApplySubscription_FullMethodName
		return call(ctx, r, method, r.subscriptions.ApplySubscription, m, m.GetSubscription())
	}
	if m := d.GetApplyPlatform(); m != nil {
		const method = sealanev1.PlatformService_ApplyPlatform_FullMethodName
		return call(ctx, r, method, r.platform.ApplyPlatform, m, m.GetPlatform())
	}
	return nil, apierr.Invalid("definitions",
		"has an entry without apply_destination, apply_stream, apply_subscription or apply_platform")
}

// applied is the response of an apply call.
type applied interface {
	GetUnchanged() bool
	GetWarnings() []string
	GetCodedWarnings() []*sealanev1.Warning
}

// call makes one apply call of a rehearsal. given is the definition in its request.
func call[Request any, Response applied](
	ctx context.Context, r *rehearsal, method string, apply func(context.Context, Request) (Response, error),
	request Request, given proto.Message,
) (*sealanev1.DefinitionPreview, error) {
	caller := access.From(ctx)
	if !caller.NamesNamespace {
		defer caller.Leave() // each definition may name another namespace
	}
	if err := r.security.EnterDefinition(caller, request); err != nil {
		return nil, err
	}
	// A dry run needs the same role as the real call, because the result "unchanged" would confirm a guessed secret.
	if err := caller.May(access.OfCall(method)); err != nil {
		return nil, err
	}
	ctx, change := changes.Watch(ctx)
	response, err := apply(ctx, request)
	if err != nil {
		return nil, err
	}
	out := &sealanev1.DefinitionPreview{
		Kind:          strings.ToLower(string(given.ProtoReflect().Descriptor().Name())),
		Unchanged:     response.GetUnchanged(),
		Warnings:      response.GetWarnings(),
		CodedWarnings: response.GetCodedWarnings(),
	}
	if !r.findUnchanged {
		out.Changes = change.Show(given)
		out.Kept = keptFields(change, given)
	} else if r.settled(ctx) {
		setResponse(out, request, response)
	}
	if named, ok := change.After.(interface{ GetName() string }); ok {
		out.Name = named.GetName()
	}
	if current, ok := change.Before.(interface{ GetVersion() uint32 }); ok {
		out.CurrentVersion = current.GetVersion()
	}
	return out, nil
}

// setResponse gives out the response of a rehearsed call that has found nothing to do.
func setResponse(out *sealanev1.DefinitionPreview, request, response any) {
	switch m := response.(type) {
	case *sealanev1.ApplyDestinationResponse:
		// A repin also runs for an unchanged definition, and only a real call may return a secret.
		if !request.(*sealanev1.ApplyDestinationRequest).GetRepin() && m.GetGeneratedSecret() == "" {
			out.Response = &sealanev1.DefinitionPreview_ApplyDestination{ApplyDestination: m}
		}
	case *sealanev1.ApplyStreamResponse:
		out.Response = &sealanev1.DefinitionPreview_ApplyStream{ApplyStream: m}
	case *sealanev1.ApplySubscriptionResponse:
		out.Response = &sealanev1.DefinitionPreview_ApplySubscription{ApplySubscription: m}
	}
}
