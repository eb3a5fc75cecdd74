package queryapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// maxTraces bounds the events of one key in a response, and maxFates the rows of one event.
	maxTraces = 20
	maxFates  = 1000
	// maxExplainedWaits bounds the pending messages of one event for which the cause of the wait is looked up.
	maxExplainedWaits = 100
)

// tracer answers one TraceEvent call. Its reads are linearizable, because it draws conclusions from what is absent. A
// replica that is behind would say that an acknowledged event was never published.
type tracer struct {
	*Service
	namespace   string
	destination string // empty: all
}

// TraceEvent says what became of an event, or of each event that was published with a key.
func (s *Service) TraceEvent(
	ctx context.Context, m *sealanev1.TraceEventRequest,
) (out *sealanev1.TraceEventResponse, err error) {
	var c request.Checker
	if m.GetIdOrKey() == "" {
		c.Fail("id_or_key", "is required")
	}
	c.Key("id_or_key", m.GetIdOrKey())
	if m.GetDestination() != "" {
		c.Object("destination", m.GetDestination())
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	if err := s.groups.Control.Confirm(ctx); err != nil {
		return nil, err
	}
	t := &tracer{Service: s, namespace: auth.NamespaceOf(ctx), destination: m.GetDestination()}
	if err := t.checkDestination(); err != nil {
		return nil, err
	}
	out = &sealanev1.TraceEventResponse{}
	if id := strings.TrimSpace(m.GetIdOrKey()); isID(id) {
		trace, err := t.trace(ctx, id)
		if trace != nil || err != nil {
			return &sealanev1.TraceEventResponse{Events: []*sealanev1.EventTrace{trace}}, err
		}
	}
	var ids []string
	if ids, out.NextPageToken, err = t.eventsOfKey(ctx, m); err != nil {
		return nil, err
	}
	for _, id := range ids {
		trace, err := t.trace(ctx, id)
		if err != nil {
			return nil, err
		}
		if trace != nil {
			out.Events = append(out.Events, trace)
		}
	}
	slices.SortStableFunc(out.Events, func(a, b *sealanev1.EventTrace) int {
		return b.GetPublishedAt().AsTime().Compare(a.GetPublishedAt().AsTime())
	})
	return out, nil
}

// checkDestination refuses a destination that never existed, because an empty answer would read as a fact about it.
func (t *tracer) checkDestination() error {
	if t.destination == "" {
		return nil
	}
	_, known, err := catalog.Newest(t.groups.ControlState(), t.namespace, t.destination)
	if err == nil && !known {
		return fmt.Errorf("%w: %q", apierr.ErrDestinationNotFound, t.destination)
	}
	return err
}

// isID reports whether a text has the form of an event ID or a message ID. Other systems use the same prefixes for IDs
// that a publisher may give as keys.
func isID(text string) bool {
	_, isEvent := stream.ParseEventID(text)
	_, err := request.MessageID("id_or_key", text)
	return isEvent || err == nil
}

// trace returns what became of one event, or nil if the namespace knows nothing of it. It reads the stream before the
// messages, so an event that a cursor has passed has all the messages that it will get from that subscription.
func (t *tracer) trace(ctx context.Context, id string) (*sealanev1.EventTrace, error) {
	feeds := feed.NewSet(ctx, t.reader, read.Linearizable)
	defer feeds.Close()
	var e *tracedEvent
	var err error
	out := &sealanev1.EventTrace{EventId: id}
	if eventID, ok := stream.ParseEventID(id); ok {
		if e, err = t.readEvent(feeds, eventID); err != nil || e == nil && !eventID.Entry().IsGiven() {
			return nil, err
		}
	}
	if e != nil {
		out = e.describe(id)
	}
	list := &sealanev1.ListMessagesRequest{EventId: id, Destination: t.destination}
	messages, more, err := t.messages(ctx, list, maxFates)
	if err != nil || e == nil && len(messages) == 0 {
		return nil, err
	}
	if e == nil && isDelayed(messages[0]) && messages[0].GetEventId() != id {
		return t.trace(ctx, messages[0].GetEventId())
	}
	if e == nil {
		out.EventId = messages[0].GetEventId()
		out.PublishedAt = messages[0].GetAcceptedAt()
	}
	if (e == nil || e.entry == nil) && len(messages) > 0 {
		if err := t.describeByMessage(ctx, out, messages[0].GetId()); err != nil {
			return nil, err
		}
	}
	if i := slices.IndexFunc(messages, isDelayed); i >= 0 {
		out.DelayedMessageId = messages[i].GetId()
		out.Stream = stream.Name(messages[i].GetDestination())
		messages = slices.DeleteFunc(messages, isAppended)
	}
	out.FatesCapped = more
	if err := t.addMessages(ctx, out, messages); err != nil {
		return nil, err
	}
	if e != nil && !more {
		if err := t.addAbsences(ctx, out, e); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(out.Fates, func(a, b *sealanev1.EventFate) int {
		return cmp.Compare(cmp.Or(a.Destination, a.Subscription), cmp.Or(b.Destination, b.Subscription))
	})
	return out, nil
}

// describeByMessage adds what a message knows of an event that has no entry.
func (t *tracer) describeByMessage(ctx context.Context, out *sealanev1.EventTrace, id string) error {
	fresh := func(*group.Shard) (read.Freshness, error) { return read.Linearizable, nil }
	_, err := t.reader.ReadOne(ctx, "id", id, fresh, func(v *read.View, id record.MessageID) error {
		m, err := query.LoadMessage(v.State, id)
		if err != nil || m == nil {
			return err
		}
		g, err := query.GetGeneration(v.State, record.Ref{ID: id, Generation: m.Current})
		if err != nil || g == nil {
			return err
		}
		if m.Source != nil {
			out.Stream = stream.Name(stream.Of(m.Source.Subscription))
			out.PublishedAt = convert.Timestamp(m.Source.PublishedAt)
			out.EntryRemoved = true
		}
		out.ExpireAt = convert.Timestamp(g.ExpireAt)
		out.ErasedAt = convert.Timestamp(m.ErasedAt)
		out.WithdrawnAt, err = withdrawnAt(v, m)
		return err
	})
	return err
}

// isDelayed reports whether a message is a delayed publish.
func isDelayed(m *sealanev1.MessageSummary) bool { return stream.IsStream(m.GetDestination()) }

// isAppended reports whether a message is a delayed publish that has become an entry, whose fates then tell the rest.
func isAppended(m *sealanev1.MessageSummary) bool {
	return isDelayed(m) && m.GetState() == sealanev1.GenerationState_DELIVERED
}

// messages follows the pages of a listing until it has limit rows. more says that it has not reached the end.
func (t *tracer) messages(
	ctx context.Context, list *sealanev1.ListMessagesRequest, limit int,
) (rows []*sealanev1.MessageSummary, more bool, err error) {
	list.Consistency = sealanev1.Consistency_linearizable
	for len(rows) < limit {
		list.PageSize = int32(limit - len(rows))
		page, err := t.ListMessages(ctx, list)
		if err != nil {
			return nil, false, err
		}
		rows = append(rows, page.GetMessages()...)
		list.PageToken = page.GetNextPageToken()
		if list.PageToken == "" {
			return rows, false, nil
		}
	}
	return rows, true, nil
}

func (t *tracer) addMessages(
	ctx context.Context, out *sealanev1.EventTrace, messages []*sealanev1.MessageSummary,
) error {
	// A seek gives one receiver several messages of an event, which are easier to follow oldest first.
	slices.SortStableFunc(messages, func(a, b *sealanev1.MessageSummary) int {
		return a.GetAcceptedAt().AsTime().Compare(b.GetAcceptedAt().AsTime())
	})
	explained := 0
	for _, m := range messages {
		out.EventType = cmp.Or(out.EventType, m.GetEventType())
		out.IdempotencyKey = cmp.Or(out.IdempotencyKey, m.GetIdempotencyKey())
		fate := &sealanev1.EventFate{Subscription: m.GetSubscription(), Message: m}
		if !stream.IsKey(m.GetDestination()) {
			fate.Destination = m.GetDestination()
		}
		fate.Fate, fate.Explanation = fateOfMessage(m, false)
		if out.ErasedAt != nil && (fate.Fate == sealanev1.Fate_FAILED || fate.Fate == sealanev1.Fate_EXPIRED) {
			fate.Fate = sealanev1.Fate_ERASED
			fate.Explanation += " " + erasedText
		}
		undelivered := []sealanev1.Fate_Value{sealanev1.Fate_FAILED, sealanev1.Fate_EXPIRED, sealanev1.Fate_CANCELLED}
		withdrawn := out.WithdrawnAt != nil && out.ErasedAt == nil
		if withdrawn && m.GetEarlierDeliveryAt() == nil && slices.Contains(undelivered, fate.Fate) {
			fate.Fate = sealanev1.Fate_WITHDRAWN
			fate.Explanation += " " + withdrawnText
		}
		if fate.Fate == sealanev1.Fate_WAITING && explained < maxExplainedWaits {
			explained++
			waiting, err := t.waiting(ctx, m)
			if err != nil {
				return err
			}
			fate.Waiting = waiting
			fate.Explanation = cmp.Or(fate.Waiting.GetExplanation(), fate.Explanation)
			if m.GetHadReceiverError() && m.GetState() != sealanev1.GenerationState_UNCERTAIN {
				fate.Explanation += " The receiver has answered a request with an error, and may have acted on it."
			}
		}
		if fate.Waiting.GetCause() == sealanev1.WaitCause_DISABLED {
			fate.Fate = sealanev1.Fate_DISABLED
		}
		if m.GetEarlierDeliveryAt() != nil {
			noteResend(fate)
		}
		t.noteChatText(ctx, fate)
		out.Fates = append(out.Fates, fate)
	}
	noteOtherDeliveries(out.Fates)
	return nil
}

// waiting says what a listed message waits for, or returns nil if the message has ended since.
func (t *tracer) waiting(ctx context.Context, m *sealanev1.MessageSummary) (w *sealanev1.Waiting, err error) {
	ctx = read.Whole(ctx, t.namespace, &sealanev1.GetMessageRequest{Id: m.GetId()})
	fresh := func(*group.Shard) (read.Freshness, error) { return defaultFreshness, nil }
	_, err = t.reader.ReadOne(ctx, "id", m.GetId(), fresh, func(v *read.View, id record.MessageID) (err error) {
		w, err = waitingOf(ctx, v, id, m.GetState())
		return err
	})
	return w, err
}

// fateOfMessage explains the state of a message. delivered says that another message has delivered its event.
func fateOfMessage(m *sealanev1.MessageSummary, delivered bool) (sealanev1.Fate_Value, string) {
	cause := failureText(m.GetLaneError(), m.GetLastErrorClass())
	doubt := ""
	if (m.GetPossibleDuplicate() || m.GetHadReceiverError()) && m.GetEarlierDeliveryAt() == nil && !delivered {
		doubt = " The receiver may have it all the same."
	}
	if m.GetEarlierDeliveryAt() != nil && m.GetReason() == sealanev1.TerminalReason_UNCERTAINTY_GIVEN_UP {
		doubt = " The resend may have arrived all the same."
	}
	cause += doubt
	switch state := m.GetState(); {
	case state == sealanev1.GenerationState_DELIVERED:
		at := timeText(m.GetEndedAt().AsTime())
		return sealanev1.Fate_DELIVERED, "It was delivered at " + at + "." + repeatText(m)
	case m.GetReason() == sealanev1.TerminalReason_ERASED && m.GetAttempts() > 0:
		// An erasure also ends an UNCERTAIN message, without marking it as a possible duplicate.
		return sealanev1.Fate_ERASED, erasedText + " It was attempted before that, so the receiver may have seen it."
	case m.GetReason() == sealanev1.TerminalReason_ERASED:
		return sealanev1.Fate_ERASED, erasedText + doubt
	case m.GetReason() == sealanev1.TerminalReason_DISCARDED:
		return sealanev1.Fate_FAILED, "It has failed, and the group keeps no dead letters." + doubt
	case state == sealanev1.GenerationState_DEAD_LETTERED:
		return sealanev1.Fate_FAILED, "It is a dead letter: " + failure.Reason(m.GetReason().String()) + "." + cause
	case state == sealanev1.GenerationState_EXPIRED:
		return sealanev1.Fate_EXPIRED, "It expired at " + timeText(m.GetEndedAt().AsTime()) + "." + cause
	case record.GenerationState(state).Terminal():
		return sealanev1.Fate_CANCELLED, "It was cancelled at " + timeText(m.GetEndedAt().AsTime()) + "." + doubt
	}
	return sealanev1.Fate_WAITING, "It has not been delivered yet."
}

// repeatText says whether the receiver may have got a delivered message more than once, and which failure led to a
// retry. Each sentence begins with a space.
func repeatText(m *sealanev1.MessageSummary) string {
	text := ""
	if m.GetPossibleDuplicate() && m.GetEarlierDeliveryAt() == nil {
		text = " It may have arrived more than once."
		if m.GetAttempts() < 2 {
			text = " It was sent by a recover or a replay, or after a seek or a restore, " +
				"so it may also have arrived before."
		}
	}
	if m.GetAttempts() < 2 || m.GetLastErrorClass() == "" {
		return text
	}
	return text + " In another attempt, " + failure.Text(m.GetLastErrorClass()) + "."
}

const (
	erasedText    = "Its content was erased, and it is not sent any more."
	withdrawnText = "Its sender has withdrawn the event, so it is not sent any more."
)

// describe returns what the stream knows of the event with an ID.
func (e *tracedEvent) describe(id string) *sealanev1.EventTrace {
	out := &sealanev1.EventTrace{
		EventId:      id,
		Stream:       stream.Name(e.streamKey),
		PublishedAt:  convert.Timestamp(e.id.PublishedAt()),
		EntryRemoved: e.entry == nil,
	}
	if e.entry != nil {
		out.EventType = e.entry.EventType
		out.IdempotencyKey = e.entry.IdempotencyKey
		out.ErasedAt = convert.Timestamp(e.entry.ErasedAt)
		out.ExpireAt = convert.Timestamp(e.entry.ExpireAt)
	}
	if e.withdrawn != nil {
		out.WithdrawnAt = convert.Timestamp(e.withdrawn.Began)
	}
	return out
}
