package portal

import (
	"maps"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/service/queryapi"
)

func (c *call) listMessages(m *sealanev1.ListMessagesRequest) (*sealanev1.ListMessagesResponse, error) {
	endpoints, err := c.listed(m.GetDestination())
	if err != nil {
		return nil, err
	}
	visible := func(name string) bool {
		return slices.ContainsFunc(endpoints, func(d *sealanev1.Destination) bool { return d.GetName() == name })
	}
	out, err := c.inner.Query.ListMessages(queryapi.Among(c.ctx, visible), m)
	if err != nil {
		return nil, err
	}
	// A caller can forge a page token, so check the returned rows too instead of relying on the filter.
	out.Messages = slices.DeleteFunc(out.Messages, func(row *sealanev1.MessageSummary) bool {
		return !visible(row.GetDestination())
	})
	return out, nil
}

// traceEvent returns what became of an event at the link's endpoints. An event that none of them has a message of is
// shown only if it is of one of the link's streams.
func (c *call) traceEvent(m *sealanev1.TraceEventRequest) (*sealanev1.TraceEventResponse, error) {
	endpoints, err := c.listed(m.GetDestination())
	if err != nil {
		return nil, err
	}
	out, err := c.inner.Query.TraceEvent(c.ctx, m)
	if err != nil {
		return nil, err
	}
	hidden := func(f *sealanev1.EventFate) bool {
		return !slices.ContainsFunc(endpoints, func(d *sealanev1.Destination) bool {
			return d.GetName() == f.GetDestination() && (f.GetMessage() != nil || d.GetName() == f.GetSubscription())
		})
	}
	out.Events = slices.DeleteFunc(out.Events, func(e *sealanev1.EventTrace) bool {
		e.Fates = slices.DeleteFunc(e.Fates, hidden)
		return len(e.Fates) == 0 && !slices.Contains(c.link.Streams, e.GetStream())
	})
	return out, nil
}

// listHours returns the history of one of the link's endpoints. The namespace's usage also counts destinations and
// streams that the link cannot see, so the call needs a name.
func (c *call) listHours(m *sealanev1.ListHistoriesRequest) (*sealanev1.ListHistoriesResponse, error) {
	if _, err := c.endpoint(m.GetDestination()); err != nil {
		return nil, err
	}
	return c.inner.Query.ListHistories(c.ctx, m)
}

// listed returns the named endpoint, or all endpoints that the link can see if name is empty.
func (c *call) listed(name string) ([]*sealanev1.Destination, error) {
	if name == "" {
		return c.find("", catalog.DefinitionLimit, c.sees)
	}
	d, err := c.endpoint(name)
	return []*sealanev1.Destination{d}, err
}

// keepResponseHeaders removes everything but the receiver's response headers from the evidence details of a message's
// attempts. Header names begin with a capital letter, and the keys of a node's own notes do not.
func keepResponseHeaders(m *sealanev1.Message) {
	for _, g := range m.GetGenerations() {
		for _, a := range g.GetAttempts() {
			maps.DeleteFunc(a.GetOutcome().GetEvidence().GetDetails(), func(name, _ string) bool {
				return name[0] < 'A' || name[0] > 'Z'
			})
		}
	}
}

// hideWithdrawnPayload removes the payload of a withdrawn event, unless the endpoint may have seen it already.
func hideWithdrawnPayload(m *sealanev1.Message) {
	attempted := func(g *sealanev1.Generation) bool { return len(g.GetAttempts()) > 0 }
	if m.GetWithdrawnAt() != nil && !slices.ContainsFunc(m.GetGenerations(), attempted) {
		m.Payload = nil
		m.PayloadHidden = true
	}
}

func (c *call) getMessage(m *sealanev1.GetMessageRequest) (*sealanev1.GetMessageResponse, error) {
	id, err := request.MessageID("id", m.GetId())
	if err != nil {
		return nil, err
	}
	out, err := c.inner.Query.GetMessage(c.ctx, m)
	name := out.GetMessage().GetDestination()
	if err == nil && catalog.ValidObjectName(name) {
		if _, err = c.endpoint(name); err == nil {
			keepResponseHeaders(out.GetMessage())
			hideWithdrawnPayload(out.GetMessage())
			return out, nil
		}
	}
	if err == nil || isNotFound(err) {
		err = &notFound{apierr.MessageNotFound(id)}
	}
	return nil, err
}
