package portal

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/base/access"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// allowed maps each call that a portal token may make to its handler. The caller who created the link must also have
// the role that access.OfCall requires for the call.
var allowed = map[string]handler{
	sealanev1.PortalService_GetPortal_FullMethodName:     typed((*call).getPortal),
	sealanev1.PortalService_SignTestEvent_FullMethodName: typed((*call).signTest),
	sealanev1.QueryService_GetCaller_FullMethodName:      typed((*call).getCaller),

	sealanev1.DestinationService_ListDestinations_FullMethodName:  typed((*call).listEndpoints),
	sealanev1.DestinationService_GetDestination_FullMethodName:    typed((*call).getEndpoint),
	sealanev1.DestinationService_ApplyDestination_FullMethodName:  typed((*call).applyEndpoint),
	sealanev1.DestinationService_UpdateDestination_FullMethodName: typed((*call).updateEndpoint),
	sealanev1.DestinationService_DeleteDestination_FullMethodName: typed((*call).deleteEndpoint),
	sealanev1.AccessService_RotateSecret_FullMethodName:           typed((*call).rotateSecret),
	sealanev1.AccessService_RevealSecret_FullMethodName:           typed((*call).revealSecret),

	sealanev1.QueryService_ListDestinationSummaries_FullMethodName: typed((*call).listSummaries),
	sealanev1.QueryService_ListLanes_FullMethodName:                typed((*call).listLanes),
	sealanev1.QueryService_ListHistories_FullMethodName:            typed((*call).listHours),
	sealanev1.QueryService_ListMessages_FullMethodName:             typed((*call).listMessages),
	sealanev1.QueryService_GetMessage_FullMethodName:               typed((*call).getMessage),
	sealanev1.QueryService_TraceEvent_FullMethodName:               typed((*call).traceEvent),
	sealanev1.DeliveryService_Submit_FullMethodName:                typed((*call).sendTest),

	sealanev1.ControlService_CreateOperation_FullMethodName: typed((*call).createOperation),
	sealanev1.ControlService_GetOperation_FullMethodName:    typed((*call).getOperation),
}

type handler func(*call, proto.Message) (proto.Message, error)

func typed[Request, Response proto.Message](f func(*call, Request) (Response, error)) handler {
	return func(c *call, m proto.Message) (proto.Message, error) { return f(c, m.(Request)) }
}

func (c *call) getPortal(*sealanev1.GetPortalRequest) (*sealanev1.GetPortalResponse, error) {
	c.groups.Control.CatchUp(c.ctx)
	platform, err := c.definitions.Platform()
	if err != nil {
		return nil, err
	}
	out := &sealanev1.GetPortalResponse{
		EventTypes:    platform.Settings.GetEventTypes(),
		Attributes:    platform.Settings.GetAttributes(),
		OptIn:         platform.Settings.GetEndpointDefaults().GetSubscribe().GetOptIn(),
		Previews:      previews(platform.Settings),
		Portal:        platform.Settings.GetPortal(),
		HttpsOnly:     platform.HTTPSOnly(c.link.Namespace),
		RevealSecrets: platform.Settings.GetRevealSecrets(),
		Theme:         c.link.Page.Theme,
		ReturnUrl:     c.link.Page.ReturnURL,
		Renews:        c.link.Page.RenewURL != "",
		Namespace:     c.link.Namespace,
		ExpiresAt:     &timestamppb.Timestamp{Seconds: c.link.Expires},
		MaxEndpoints:  c.maxEndpoints(),
	}
	out.ExternalId = c.externalID(platform.Settings)
	for _, name := range c.link.Streams {
		found, err := c.inner.Stream.GetStream(c.ctx, &sealanev1.GetStreamRequest{Name: name})
		if err == nil {
			out.Streams = append(out.Streams, found.GetStream())
		} else if !isNotFound(err) {
			return nil, err
		}
	}
	for _, right := range []struct {
		name  string
		needs access.Roles
	}{
		{"edit", access.OfCall(sealanev1.DestinationService_ApplyDestination_FullMethodName)},
		{"operate", access.OfOperation("recover")},
		{"test", access.OfCall(sealanev1.DeliveryService_Submit_FullMethodName)},
	} {
		if c.caller.May(right.needs) == nil {
			out.Rights = append(out.Rights, right.name)
		}
	}
	return out, nil
}

func (c *call) getCaller(*sealanev1.GetCallerRequest) (*sealanev1.GetCallerResponse, error) {
	out := &sealanev1.GetCallerResponse{Name: "portal", Namespace: c.link.Namespace, Roles: []string{"portal"}}
	for _, kind := range operationKinds {
		if c.caller.May(access.OfOperation(kind)) == nil {
			out.Operations = append(out.Operations, kind)
		}
	}
	return out, nil
}
