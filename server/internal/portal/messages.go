package portal

import (
	"slices"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/request"
	"github.com/sealane/sealane/shard"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A test event is always the same, so that a customer cannot have the platform sign a payload of its own choice.
const (
	testType    = "webhook.test"
	testPayload = `{"type":"` + testType + `","data":{}}`
)

// sendTest submits an ordinary message, so it is signed, retried and kept from private addresses like any other.
func (c *call) sendTest(m *sealanev1.SubmitRequest) (*sealanev1.SubmitResponse, error) {
	if _, err := c.endpoint(m.GetDestination()); err != nil {
		return nil, err
	}
	if err := c.take(tests); err != nil {
		return nil, err
	}
	test := &sealanev1.SubmitRequest{
		Destination: m.GetDestination(), Payload: []byte(testPayload), ContentType: "application/json", EventType: testType,
		Attributes: map[string]string{shard.AttributeTest: "true"},
	}
	if key := m.GetIdempotencyKey(); key != "" {
		test.IdempotencyKey = actorPrefix + key // it must not take a key that the platform will use
	}
	return c.inner.Delivery.Submit(c.ctx, test)
}

func (c *call) listMessages(m *sealanev1.ListMessagesRequest) (*sealanev1.ListMessagesResponse, error) {
	if _, err := c.endpoint(m.GetDestination()); err != nil {
		return nil, err
	}
	out, err := c.inner.Query.ListMessages(c.ctx, m)
	if err != nil {
		return nil, err
	}
	// A page token is the caller's to forge, so the rows are checked as well as the filter.
	out.Messages = slices.DeleteFunc(out.Messages, func(row *sealanev1.MessageSummary) bool { return row.GetDestination() != m.GetDestination() })
	return out, nil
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
			return out, nil
		}
	}
	if err == nil || isNotFound(err) {
		err = &notFound{apierr.MessageNotFound(id)}
	}
	return nil, err
}
