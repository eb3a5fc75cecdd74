package portal

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/mapping/adapter/httpkind"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/shard/record"
)

// sendTest submits an ordinary message, so it is signed, retried and kept from private addresses like any other.
func (c *call) sendTest(m *sealanev1.SubmitRequest) (*sealanev1.SubmitResponse, error) {
	d, err := c.endpoint(m.GetDestination())
	if err != nil {
		return nil, err
	}
	eventType := cmp.Or(m.GetEventType(), chat.TestType)
	payload, err := c.example(d.GetSubscribe().GetStream(), eventType)
	if err != nil {
		return nil, err
	}
	if err := c.take(tests); err != nil {
		return nil, err
	}
	test := &sealanev1.SubmitRequest{
		Destination: m.GetDestination(),
		Payload:     []byte(payload),
		ContentType: "application/json",
		EventType:   eventType,
		Attributes:  map[string]string{record.AttributeTest: "true"},
	}
	if key := m.GetIdempotencyKey(); key != "" {
		test.IdempotencyKey = actorPrefix + key // it must not collide with the platform's idempotency keys
	}
	return c.inner.Delivery.Submit(c.ctx, test)
}

// signTest gives a link no more than sendTest does: a signature of the platform's example, with a new ID.
func (c *call) signTest(m *sealanev1.SignTestEventRequest) (*sealanev1.SignTestEventResponse, error) {
	if c.caller.May(access.OfCall(sealanev1.DeliveryService_Submit_FullMethodName)) != nil {
		return nil, errMakerLacks
	}
	d, err := c.endpoint(m.GetDestination())
	if err != nil {
		return nil, err
	}
	if d.GetHttp() == nil || d.GetHttp().GetFormat() != "" {
		return nil, apierr.Invalid("destination", "is a queue or a chat, not a webhook")
	}
	eventType := cmp.Or(m.GetEventType(), chat.TestType)
	body, err := c.example(d.GetSubscribe().GetStream(), eventType)
	if err != nil {
		return nil, err
	}
	stored, _, err := catalog.GetVersion(c.groups.ControlState(), c.link.Namespace, d.GetName(), uint64(d.GetVersion()))
	if err != nil {
		return nil, err
	}
	r := &delivery.Request{
		MessageID: "msg_test_" + strings.ToLower(rand.Text()), StableID: true, Generation: 1, Attempt: 1,
		ContentType: "application/json", Payload: []byte(body),
		Attributes: []delivery.Attribute{
			{Name: record.AttributeEventType, Value: eventType}, {Name: record.AttributeTest, Value: "true"},
		},
	}
	out := &sealanev1.SignTestEventResponse{Body: body}
	out.Method, out.Headers, err = httpkind.Sign(stored.Spec.Target.Spec, c.link.Namespace, r, c.inner.Secret)
	return out, err
}

// example returns the payload of a test event. Only the platform chooses the payload, so that a customer cannot get
// arbitrary text signed.
func (c *call) example(stream, eventType string) (string, error) {
	d, err := c.definitions.Definition(c.ctx, catalog.Streams, c.link.Namespace, stream)
	if err != nil {
		return "", err
	}
	known := d.EventType(eventType)
	if known == nil && eventType != chat.TestType {
		return "", apierr.Invalid("event_type", "is %q, which is not in the catalog", request.Clipped(eventType))
	}
	name, err := json.Marshal(eventType)
	return cmp.Or(known.GetExample(), `{"type":`+string(name)+`,"data":{}}`), err
}
