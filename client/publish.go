package client

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Entry is a record to append to a stream. Limits are those of PublishRequest in the API.
type Entry struct {
	// Stream is the name of a stream. Required.
	Stream string
	// Namespace is the stream's namespace, as in new("acme"), so that one batch can serve many customers. Nil: that of
	// the client. Any other needs the role platform, and an empty one is refused.
	Namespace *string
	// Payload may be empty. Do not modify it until the result is known.
	Payload []byte
	// ContentType is the media type of the payload.
	ContentType string
	// IdempotencyKey makes repeated publishes one entry. If it is empty, a random one is generated.
	IdempotencyKey string
	// OrderingKey puts entries in one partition, and a consumer group handles them one at a time. Empty: no order.
	OrderingKey string
	// EventType is a name that subscriptions can filter by, for example order.created.
	EventType string
	// Versions has the payload of each newer version of EventType, by its type. Every subscription gets one of them, or
	// Payload.
	Versions map[string][]byte
	// OriginStream names the source that caused the entry. Subscriptions can filter by it.
	OriginStream string
	// DeliverAt is when the entry is appended. Until then it is a scheduled message. Zero or past: at once.
	DeliverAt time.Time
	// ExpireAt is the last instant at which the event is sent to an endpoint or handed to a consumer group. Zero: only
	// their lifetimes bound it.
	ExpireAt time.Time
	// SubmitBy bounds how late this publish can be accepted. Zero: the first try plus Options.SubmitBy.
	SubmitBy time.Time
	// Attributes are passed on to consumers and receivers. Subscriptions can filter by them.
	Attributes map[string]string
	// Traceparent and Tracestate are the W3C trace context, passed on. Empty: that of Options.Trace, or none.
	Traceparent, Tracestate string
}

// Published is the result of a successful publish: the entry is durable.
type Published struct {
	// EntryID is <partition>-<offset>. A delayed publish has a MessageID instead.
	EntryID string
	// MessageID names the scheduled message of a delayed publish, which can be traced, cancelled and rescheduled.
	MessageID string
	// Position is the entry's place in the shard's log, as shard:index.
	Position string
	// Deduplicated means that an earlier publish with this idempotency key was accepted, and this is its result.
	Deduplicated bool
	// IdempotencyKey is the key that was used.
	IdempotencyKey string
	// EventID is the event's permanent name, which its receivers and message listings show.
	// A delayed publish has it too.
	EventID string
	// Warning describes a probable mistake, such as an event type that is not in the platform's catalog.
	Warning string
}

// Publish appends one entry, and retries as Submit does. The error is nil, a *NotAcceptedError or a
// *MaybeAcceptedError.
func (c *Client) Publish(ctx context.Context, e Entry) (Published, error) {
	req := c.publishRequest(ctx, e)
	resp, err := c.send(ctx, req, e.SubmitBy.IsZero())
	return published(resp, req.GetIdempotencyKey()), err
}

// PublishResult is the answer for one entry of a batch.
type PublishResult struct {
	Published
	// Err is nil, a *NotAcceptedError or a *MaybeAcceptedError.
	Err error
}

// PublishBatch appends any number of entries through a Publisher and returns their answers in the same order. The
// batch is not atomic. The error is the first among the results.
func (c *Client) PublishBatch(ctx context.Context, entries []Entry) ([]PublishResult, error) {
	results := make([]PublishResult, len(entries))
	p := c.Publisher(ctx)
	for i, e := range entries {
		err := p.Publish(e, func(answer Published, err error) { results[i] = PublishResult{answer, err} })
		if err == nil {
			continue
		}
		if refused := new(NotAcceptedError); !errors.As(err, &refused) {
			err = notSent(err)
		}
		results[i].Err = err
	}
	p.Close()
	for _, r := range results {
		if r.Err != nil {
			return results, r.Err
		}
	}
	return results, nil
}

// Publisher publishes many entries at once, with the same limit on unanswered requests, batching and retries as a
// Stream. It is safe for concurrent use.
//
// Entries with the same stream and ordering key are appended in the order of their Publish calls, also when they have
// to be tried again. An entry that ends in an error does not hold back the later ones, nor does one with a
// future DeliverAt.
type Publisher struct{ stream *Stream }

// Publisher opens a publisher. Close it after use. Cancelling ctx ends it at once, as it ends a Stream.
func (c *Client) Publisher(ctx context.Context) *Publisher {
	return &Publisher{c.newStream(ctx, publishWire{})}
}

// Publish queues an entry, waiting while Options.StreamWindow entries are unanswered. done is then called exactly once
// with the answer, one call at a time; it must not block or call Publish. After an error the entry was not taken and
// done is not called.
func (p *Publisher) Publish(e Entry, done func(Published, error)) error {
	req := p.stream.client.publishRequest(p.stream.ctx, e)
	return p.stream.add(req, e.SubmitBy.IsZero(), func(resp writeResponse, err error) {
		done(published(resp, req.GetIdempotencyKey()), err)
	})
}

// Close waits until every entry has its answer. Publish returns ErrStreamClosed from then on.
func (p *Publisher) Close() { p.stream.Close() }

// publishRequest builds the request for an entry. It chooses the idempotency key and submit_by once, so that all tries
// share them.
func (c *Client) publishRequest(ctx context.Context, e Entry) *sealanev1.PublishRequest {
	if e.IdempotencyKey == "" {
		e.IdempotencyKey = NewKey()
	}
	if e.SubmitBy.IsZero() {
		e.SubmitBy = c.now().Add(c.submitBy(namedTarget(e.Namespace, streamTarget(e.Stream))))
	}
	if e.Traceparent == "" && c.options.Trace != nil {
		e.Traceparent, e.Tracestate = c.options.Trace(ctx)
	}
	return &sealanev1.PublishRequest{
		Stream: e.Stream, Payload: e.Payload, ContentType: e.ContentType, IdempotencyKey: e.IdempotencyKey,
		OrderingKey: e.OrderingKey, EventType: e.EventType, OriginStream: e.OriginStream, Attributes: e.Attributes,
		SubmitBy: timestamppb.New(e.SubmitBy), Traceparent: e.Traceparent, Tracestate: e.Tracestate,
		Namespace: e.Namespace, DeliverAt: optionalTime(e.DeliverAt), ExpireAt: optionalTime(e.ExpireAt),
		Versions: e.Versions,
	}
}

func published(resp writeResponse, key string) Published {
	r, _ := resp.(*sealanev1.PublishResponse)
	return Published{
		EntryID: r.GetEntryId(), Position: r.GetPosition(), Deduplicated: r.GetDeduplicated(), IdempotencyKey: key,
		EventID: r.GetEventId(), MessageID: r.GetMessageId(), Warning: strings.Join(r.GetWarnings(), "; "),
	}
}
