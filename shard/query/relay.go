package query

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// AttributeOrigin is the attribute in which a destination receives an entry's origin, unless the publisher used that
// name.
const AttributeOrigin = "origin-stream"

// LocalEndpoint is a push subscription that a publish serves itself.
type LocalEndpoint struct {
	Destination string
	filter      stream.Filter
}

// Message returns the content of the message that the endpoint gets of a publish, or nil if it selects none.
func (l *LocalEndpoint) Message(c *command.Publish) *command.Submit {
	if !c.Entry.SelectedBy(&l.filter) {
		return nil
	}
	e := &c.Entry
	if len(e.Parts) > 0 {
		whole := *e
		whole.PayloadBytes = uint64(len(e.Payload)) // only apply sets it
		e = whole.In(l.filter.Choose(&e.Labels))
	}
	s := SubmitOfRelayed(e)
	s.Namespace = c.Namespace
	s.Destination = l.Destination
	return &s
}

// LocalEndpoints returns the push subscriptions that a publish to a partition serves itself while they are caught up.
func LocalEndpoints(r record.Reader, part record.Part) ([]LocalEndpoint, error) {
	p, err := GetPartition(r, part)
	if err != nil || p == nil {
		return nil, err
	}
	var endpoints []LocalEndpoint
	for _, key := range p.Endpoints {
		d, installed, err := record.NewestDestination(r, part.Namespace, key)
		if err != nil {
			return nil, err
		}
		if !installed {
			continue // the subscription was erased after the partition was read
		}
		s, err := stream.Decode[stream.Subscription](d.Target)
		if err != nil {
			return nil, err
		}
		endpoints = append(endpoints, LocalEndpoint{Destination: s.Destination, filter: s.Filter})
	}
	return endpoints, nil
}

// SubmitOfRelayed is SubmitOfEntry with the entry's labels as attributes.
func SubmitOfRelayed(e *record.StreamEntry) command.Submit {
	c := contentOf(e)
	labels := [...]record.Attribute{
		{Name: record.AttributeEventType, Value: e.EventType},
		{Name: AttributeOrigin, Value: e.Origin},
	}
	for _, label := range labels {
		i, taken := slices.BinarySearchFunc(c.Attributes, label, func(a, b record.Attribute) int {
			return cmp.Compare(a.Name, b.Name)
		})
		if label.Value != "" && !taken {
			c.Attributes = slices.Insert(c.Attributes, i, label)
		}
	}
	return c
}

// SubmitOfEntry returns the content of a message that is made of the entry, without the publisher's idempotency key.
func SubmitOfEntry(e *record.StreamEntry) *command.Submit { return new(contentOf(e)) }

func contentOf(e *record.StreamEntry) command.Submit {
	c := command.Submit{
		OrderingKey: e.OrderingKey,
		ContentType: e.ContentType,
		TraceParent: e.TraceParent,
		TraceState:  e.TraceState,
		Attributes:  record.CastAttributes[record.Attribute](e.Attributes),
		Payload:     e.Payload,
		PayloadHash: e.PayloadHash,
		ExpireAt:    e.ExpireAt,
	}
	if !e.Given.IsZero() || e.Originals != "" || e.OriginalAt != 0 || len(e.Parts) > 0 {
		c.Event = &record.OfEvent{Given: e.Given, Originals: e.Originals, OriginalAt: e.OriginalAt, Parts: e.Parts}
	}
	return c
}
