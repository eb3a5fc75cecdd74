package driver

import (
	"cmp"
	"time"

	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/model"
)

// eventStep makes the steps on one event. For other steps it returns "".
func (c caller) eventStep(step model.Step) model.Answer {
	event := field(step, "Event")
	target := field(step, "Target")
	c.mu.Lock()
	ids := c.delayed[event]
	if target != "" {
		ids = []string{c.messages[model.Fact{Customer: c.namespace, Target: target, Event: event}]}
	}
	c.mu.Unlock()
	forEach := func(call func(id string) model.Answer) (answer model.Answer) {
		for _, id := range ids {
			answer = call(id)
		}
		return answer
	}
	switch s := step.(type) {
	case model.Publish:
		requests := []obj{with(request(s.Event, 1, s.KeyOf, s.Content), obj{"stream": stream})}
		if s.BothVersions {
			requests = append(requests, with(request(s.Event, 2, s.Event+secondVersion, s.Content), obj{"stream": stream}))
		}
		return c.send(event, requests)
	case model.Submit:
		return c.send(event, []obj{with(request(s.Event, 1, s.KeyOf, s.Content), obj{"destination": target})})
	case model.Repeat:
		requests := c.sent[event]
		if s.Changed != "" {
			requests = []obj{with(requests[0], obj{s.Changed: otherValue(s.Changed, requests[0])})}
		}
		return c.send(event, requests)
	case model.Cancel:
		return forEach(func(id string) model.Answer { return call[*sealanev1.CancelResponse](c, obj{"id": id}) })
	case model.Reschedule:
		due := now().Add(s.Delay)
		return forEach(func(id string) model.Answer {
			return call[*sealanev1.RescheduleResponse](c, obj{"id": id, "deliver_at": due})
		})
	case model.Replay:
		return c.operate("replay", obj{"message_ids": ids, "allow_duplicate": s.AllowDuplicate})
	case model.Erase:
		return c.erase(s)
	}
	return ""
}

func request(event string, version int, key string, content model.Content) obj {
	due := now().Add(content.Delay)
	return obj{
		"payload":         payload{event, version}.bytes(),
		"idempotency_key": cmp.Or(key, event),
		"event_type":      typeIn(version, content.Type),
		"attributes":      obj{"user": content.User, "approver": approver},
		"ordering_key":    content.OrderingKey,
		"deliver_at":      when(content.Delay > 0, due),
		"expire_at":       when(content.Expiry > 0, due.Add(content.Expiry)),
	}
}

// otherValue returns another valid value for a field of a request.
func otherValue(field string, request obj) any {
	if due, delayed := request[field].(time.Time); delayed {
		return due.Add(time.Minute)
	}
	return obj{"payload": []byte("{}"), "event_type": "order.placed", "attributes": obj{"user": "eve"}}[field]
}

// send submits or publishes an event. Its versions go in one batch, as the manual says.
func (c caller) send(event string, requests []obj) model.Answer {
	var published []*sealanev1.PublishResponse
	var err error
	switch {
	case requests[0]["destination"] != nil:
		var response *sealanev1.SubmitResponse
		response, err = ask[*sealanev1.SubmitResponse](c, requests[0])
		published = append(published, &sealanev1.PublishResponse{EventId: response.MessageId, Deduplicated: response.Deduplicated})
	case len(requests) == 1:
		published = make([]*sealanev1.PublishResponse, 1)
		published[0], err = ask[*sealanev1.PublishResponse](c, requests[0])
	default:
		var response *sealanev1.PublishBatchResponse
		response, err = ask[*sealanev1.PublishBatchResponse](c, obj{"entries": requests})
		for _, result := range response.Results {
			published = append(published, result.GetPublished())
			err = cmp.Or(err, status.ErrorProto(result.GetError()))
		}
	}
	if err != nil {
		return c.answer(err)
	}
	for i, response := range published {
		c.identify(payload{event, i + 1}, response.EventId)
	}
	if published[0].Deduplicated {
		return model.Deduplicated
	}
	for i, response := range published {
		if response.MessageId != "" {
			c.noteDelayed(payload{event, i + 1}, response.MessageId)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent[event] = requests
	return model.Accepted
}

func (c caller) erase(s model.Erase) model.Answer {
	if s.User != "" {
		return c.operate("erase", obj{"attribute": "user=" + s.User})
	}
	var ids []string
	for _, id := range c.eventIDs[s.Event] {
		if id != "" {
			ids = append(ids, id)
		}
	}
	e := &model.Event{}
	if customer := c.world().Customers[c.namespace]; customer != nil && customer.Event(s.Event) != nil {
		e = customer.Event(s.Event)
	}
	switch {
	case e.SubmittedTo != "":
		return c.operate("erase", obj{"message_ids": ids})
	case e.Delayed || e.Cancelled:
		return c.operate("erase", obj{"message_ids": c.delayed[s.Event]})
	}
	return c.operate("erase", obj{"event_ids": ids})
}
