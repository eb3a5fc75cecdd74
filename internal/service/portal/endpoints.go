package portal

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/secrecy/credential"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func isEndpoint(d *sealanev1.Destination) bool {
	return (d.GetHttp() != nil || d.GetSqs() != nil) && d.GetSubscribe() != nil
}

// sees reports whether a destination is one of the link's endpoints.
func (c *call) sees(d *sealanev1.Destination) bool {
	return isEndpoint(d) && slices.Contains(c.link.Streams, d.GetSubscribe().GetStream())
}

// destination reads any version of any destination of the namespace, or nil if there is none. Version 0 means the
// newest.
func (c *call) destination(name string, version uint32) (*sealanev1.Destination, error) {
	found, err := c.inner.Destination.GetDestination(c.ctx,
		&sealanev1.GetDestinationRequest{Name: name, Version: version})
	if isNotFound(err) {
		return nil, nil
	}
	return found.GetDestination(), err
}

// endpoint returns the full definition of one of the link's endpoints, including fields that the customer must not see.
func (c *call) endpoint(name string) (*sealanev1.Destination, error) {
	if name == "" {
		return nil, apierr.Invalid("destination", "is required with a portal link")
	}
	d, err := c.destination(name, 0)
	if err == nil && !c.sees(d) {
		err = noEndpoint(name)
	}
	return d, err
}

func noEndpoint(name string) error {
	return &notFound{fmt.Errorf("%w: %q", apierr.ErrDestinationNotFound, request.Clipped(name))}
}

// view returns an endpoint as the customer may see it. The platform's default headers, credentials and filters are
// removed. Of the customer's own secrets, only the fact remains that they are set.
func view(d *sealanev1.Destination) *sealanev1.Destination {
	out := proto.CloneOf(d)
	maps.DeleteFunc(out.GetHttp().GetSecretHeaders(), func(_ string, ref *sealanev1.SecretReference) bool {
		return !credential.IsCustomers(d, ref)
	})
	maps.DeleteFunc(out.GetHttp().GetHeaders(), func(name, _ string) bool {
		return slices.Contains(d.GetSetByPlatform(), "http.headers."+name)
	})
	if h := out.GetHttp(); h != nil {
		if !credential.IsCustomers(d, h.GetOauth2().GetClientSecret()) {
			h.Oauth2 = nil
		}
		if !hasOwnCertificate(d) {
			h.Tls = nil
		}
	}
	if queue := out.GetSqs(); queue != nil && !hasOwnQueueAccess(d) {
		queue.AccessKeyId = ""
		queue.SecretAccessKey = nil
		queue.RoleArn = ""
	}
	if out.Subscribe != nil {
		out.Subscribe.Attributes, _ = splitFilters(d)
	}
	shown.strip(out.ProtoReflect())
	return out
}

func (c *call) getEndpoint(m *sealanev1.GetDestinationRequest) (*sealanev1.GetDestinationResponse, error) {
	d, err := c.endpoint(m.GetName())
	if err == nil && m.GetVersion() != 0 {
		d, err = c.destination(m.GetName(), m.GetVersion())
		if err == nil && !c.sees(d) {
			err = noEndpoint(m.GetName())
		}
	}
	if err != nil {
		return nil, err
	}
	return &sealanev1.GetDestinationResponse{Destination: view(d)}, nil
}

// find returns up to limit matching destinations whose names sort after the given name, in name order.
func (c *call) find(
	after string, limit int, matches func(*sealanev1.Destination) bool,
) ([]*sealanev1.Destination, error) {
	var found []*sealanev1.Destination
	list := &sealanev1.ListDestinationsRequest{}
	if after != "" {
		list.PageToken = request.PageToken(request.ListDestinations, request.FiltersOf(list), []byte(after))
	}
	for {
		page, err := c.inner.Destination.ListDestinations(c.ctx, list)
		if err != nil {
			return nil, err
		}
		for _, d := range page.GetDestinations() {
			if len(found) < limit && matches(d) {
				found = append(found, d)
			}
		}
		list.PageToken = page.GetNextPageToken()
		if list.PageToken == "" || len(found) == limit {
			return found, nil
		}
	}
}

// page returns one page of the link's endpoints. It builds its own page token, because the token of the inner listing
// could contain the name of a hidden destination.
func (c *call) page(m request.ListRequest, prefix string) ([]*sealanev1.Destination, string, error) {
	return request.PageOf(request.ListDestinations, m, func(d **sealanev1.Destination) string { return (*d).GetName() },
		func(after string, limit int) ([]*sealanev1.Destination, error) {
			return c.find(after, limit, func(d *sealanev1.Destination) bool {
				return c.sees(d) && strings.HasPrefix(d.GetName(), prefix)
			})
		})
}

func (c *call) listEndpoints(m *sealanev1.ListDestinationsRequest) (*sealanev1.ListDestinationsResponse, error) {
	page, next, err := c.page(m, "")
	out := &sealanev1.ListDestinationsResponse{NextPageToken: next}
	for _, d := range page {
		out.Destinations = append(out.Destinations, view(d))
	}
	return out, err
}

func (c *call) listSummaries(
	m *sealanev1.ListDestinationSummariesRequest,
) (*sealanev1.ListDestinationSummariesResponse, error) {
	page, next, err := c.page(m, m.GetNamePrefix())
	if err != nil {
		return nil, err
	}
	out := &sealanev1.ListDestinationSummariesResponse{NextPageToken: next}
	for _, d := range page {
		one, err := c.inner.Query.ListDestinationSummaries(c.ctx, &sealanev1.ListDestinationSummariesRequest{
			NamePrefix: d.GetName(),
			PageSize:   1,
		})
		if err != nil {
			return nil, err
		}
		for _, summary := range one.GetDestinations() {
			if summary.GetName() == d.GetName() { // it may have been deleted since
				nameWhoPaused(summary.GetLane())
				_, ofPlatform := splitFilters(d) // the customer sees its own filters in the endpoint
				summary.AttributeFilter = len(ofPlatform) > 0
				c.describeCredentials(d, summary)
				out.Destinations = append(out.Destinations, summary)
			}
		}
	}
	return out, nil
}

func (c *call) deleteEndpoint(m *sealanev1.DeleteDestinationRequest) (*sealanev1.DeleteDestinationResponse, error) {
	if _, err := c.endpoint(m.GetName()); err != nil {
		return nil, err
	}
	inner := proto.CloneOf(m)
	if m.GetForce() {
		inner.OperationId = c.innerID(orNewID(m.GetOperationId()))
	}
	out, err := c.inner.Destination.DeleteDestination(c.ctx, inner)
	c.showOperation(out.GetOperation())
	return out, err
}

func (c *call) rotateSecret(m *sealanev1.RotateSecretRequest) (*sealanev1.RotateSecretResponse, error) {
	if _, err := c.endpoint(m.GetName()); err != nil {
		return nil, err
	}
	return c.inner.Access.RotateSecret(c.ctx, m)
}

func (c *call) revealSecret(m *sealanev1.RevealSecretRequest) (*sealanev1.RevealSecretResponse, error) {
	if _, err := c.endpoint(m.GetName()); err != nil {
		return nil, err
	}
	return c.inner.Access.RevealSecret(c.ctx, m)
}
