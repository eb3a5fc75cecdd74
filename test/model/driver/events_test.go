package driver

import (
	"cmp"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/model"
)

// eventStep makes the steps on one event. For other steps it returns "".
func (c caller) eventStep(step model.Step) model.Answer {
	event := field(step, "Event")
	target := field(step, "Target")
	c.mu.Lock()
	message := c.messages[model.Fact{Customer: c.namespace, Target: target, Event: event}]
	sent := c.sent[event]
	c.mu.Unlock()
	named := func() obj {
		switch {
		case target != "":
			return obj{"id": message}
		case c.steps%3 == 0 && c.world().Upgraded && sent != nil: // a relay has sent the others
			return obj{"stream": stream, "idempotency_key": sent["idempotency_key"], "ordering_key": sent["ordering_key"]}
		}
		return obj{"id": c.eitherID(event)}
	}
	switch s := step.(type) {
	case model.Publish:
		versions := map[string][]byte{typeIn(2, s.Type): payload{event, 2}.bytes()}
		own := obj{"stream": stream, "versions": when(s.BothVersions, versions)}
		if s.NewerAlone {
			own = obj{"stream": stream, "event_type": typeIn(2, s.Type), "payload": payload{event, 2}.bytes()}
		}
		return c.send(event, with(request(event, s.KeyOf, s.Content), own))
	case model.Submit:
		return c.send(event, with(request(event, s.KeyOf, s.Content), obj{"destination": target}))
	case model.Repeat:
		if s.Changed != "" {
			sent = with(sent, obj{s.Changed: otherValue(s.Changed, sent)})
		}
		return c.send(event, sent)
	case model.Cancel:
		return call[*sealanev1.CancelResponse](c, named())
	case model.Reschedule:
		return call[*sealanev1.RescheduleResponse](c, with(named(), obj{"deliver_at": now().Add(s.Delay)}))
	case model.Replay:
		return c.operate("replay", obj{"message_ids": list(message), "allow_duplicate": s.AllowDuplicate})
	case model.Erase:
		return c.erase(s)
	}
	return ""
}

// eitherID returns the ID of an event, or in every other step that of its delayed publish, while that is kept.
func (c caller) eitherID(event string) string {
	w := c.world()
	c.mu.Lock()
	defer c.mu.Unlock()
	if customer := w.Customers[c.namespace]; c.steps%2 == 0 && customer != nil && customer.Event(event) != nil {
		if e := customer.Event(event); e.Delayed || w.Within(e.SentAt, day) {
			return cmp.Or(c.delayed[event], c.eventIDs[event])
		}
	}
	return c.eventIDs[event]
}

func request(event, key string, content model.Content) obj {
	due := now().Add(content.Delay)
	return obj{
		"payload":         payload{event, 1}.bytes(),
		"idempotency_key": cmp.Or(key, event),
		"event_type":      content.Type,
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
	return obj{"deliver_at": now().Add(day), "payload": []byte("{}"), "event_type": "order.placed", "attributes": obj{"user": "eve"}}[field]
}

// send submits or publishes an event.
func (c caller) send(event string, request obj) model.Answer {
	var published *sealanev1.PublishResponse
	var err error
	if request["destination"] != nil {
		var response *sealanev1.SubmitResponse
		response, err = ask[*sealanev1.SubmitResponse](c, request)
		published = &sealanev1.PublishResponse{EventId: response.MessageId, Deduplicated: response.Deduplicated}
	} else {
		published, err = ask[*sealanev1.PublishResponse](c, request)
	}
	if err != nil {
		return c.answer(err)
	}
	c.identify(event, published.EventId)
	if published.Deduplicated {
		return model.Deduplicated
	}
	if published.MessageId != "" {
		c.noteDelayed(event, published.MessageId)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent[event] = request
	return model.Accepted
}

func (c caller) erase(s model.Erase) model.Answer {
	if s.User != "" {
		return c.operate("erase", obj{"attribute": "user=" + s.User})
	}
	id := c.eitherID(s.Event)
	if strings.HasPrefix(id, record.IDPrefix) {
		return c.operate("erase", obj{"message_ids": list(id)})
	}
	return c.operate("erase", obj{"event_ids": list(id)})
}
