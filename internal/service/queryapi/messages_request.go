package queryapi

import (
	"cmp"
	"context"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

type amongKey struct{}

// Among returns a context that restricts ListMessages to the selected destinations, so that neither pages nor page
// tokens reveal other destinations. A listing by event_id is not restricted.
func Among(ctx context.Context, selects func(destination string) bool) context.Context {
	return context.WithValue(ctx, amongKey{}, selects)
}

// messageLister validates a ListMessages request, and returns the lister and the paging parameters for it.
func (s *Service) messageLister(
	ctx context.Context, m *sealanev1.ListMessagesRequest,
) (*messageLister, mergedPage, error) {
	l := &messageLister{
		lanes:       laneCache{},
		req:         m,
		namespace:   auth.NamespaceOf(ctx),
		destination: m.GetDestination(),
		lanesLeft:   maxPageLanes,
		scanLeft:    maxPageScan,
	}
	l.among, _ = ctx.Value(amongKey{}).(func(string) bool)
	if err := l.readFilters(); err != nil {
		return nil, mergedPage{}, err
	}
	page, err := s.mergedPage(request.ListMessages, m)
	l.limit = page.limit
	if err == nil {
		l.filter.EventType, err = s.definitions.Selector(m.GetEventType())
	}
	if err == nil && m.GetSubscription() != "" {
		err = s.selectSubscription(ctx, l, m.GetSubscription())
	}
	return l, page, err
}

func (l *messageLister) readFilters() error {
	var c request.Checker
	m := l.req
	l.filter = query.MessageFilter{
		State:          record.GenerationState(c.Enum("state", m.GetState())),
		IdempotencyKey: m.GetIdempotencyKey(),
		EventType:      m.GetEventType(),
		Attribute:      c.Attribute("attribute", m.GetAttribute()),
		Pending:        m.GetPending(),
		AttemptFailed:  m.GetAttemptFailed(),
	}
	c.TypePattern("event_type", strings.TrimPrefix(m.GetEventType(), "*"))
	if m.GetDestination() != "" {
		c.LanesOrStream("destination", m.GetDestination())
	}
	if m.GetSubscription() != "" {
		c.Object("subscription", m.GetSubscription())
	}
	if l.filter.Pending && l.filter.State.Terminal() {
		c.Fail("pending", "excludes the state %s", m.GetState())
	}
	if n := len(m.GetIdempotencyKey()); n > record.MaxKeyBytes {
		c.Fail("idempotency_key", "has %d bytes, the limit is %d", n, record.MaxKeyBytes)
	} else if n > 0 {
		l.lanesLeft = maxKeyLanes
	}
	l.filter.After = c.Time("accepted_after", m.GetAcceptedAfter(), false)
	l.filter.Before = c.Time("accepted_before", m.GetAcceptedBefore(), false)
	l.filter.AttemptedAfter = c.Time("attempted_after", m.GetAttemptedAfter(), false)
	l.filter.AttemptedBefore = c.Time("attempted_before", m.GetAttemptedBefore(), false)
	var err error
	if id := strings.TrimSpace(m.GetEventId()); strings.HasPrefix(id, record.IDPrefix) {
		l.submitted, err = request.MessageID("event_id", id)
	} else if m.GetEventId() != "" {
		l.event = c.EventID("event_id", id)
	}
	return cmp.Or(c.Err(), err)
}

// selectSubscription restricts a listing to the messages that a subscription created. For a deleted subscription it
// uses the last definition.
func (s *Service) selectSubscription(ctx context.Context, l *messageLister, name string) (err error) {
	l.filter.Subscription, err = s.definitions.LastKey(ctx, catalog.Subscriptions, l.namespace, name)
	if err != nil {
		return err
	}
	if l.destination != "" {
		return nil
	}
	v, ok, err := catalog.Newest(s.groups.ControlState(), l.namespace, l.filter.Subscription)
	if err != nil || !ok || v.Spec.Target == nil { // then any lane of the namespace may have its messages
		return err
	}
	sub, err := stream.Decode[stream.Subscription](v.Spec.Target.Spec)
	l.destination = sub.Destination
	if sub.Type != stream.Push {
		l.destination = l.filter.Subscription
	}
	return err
}
