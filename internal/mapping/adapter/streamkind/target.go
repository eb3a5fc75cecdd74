package streamkind

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/exportbody"
	"github.com/sealane/sealane/internal/mapping/adapter"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// target publishes through the node's own connections to the shards, so it is also its own delivery.Conn.
type target struct {
	delivery.SendOnly
	delivery.NoResource
	append          adapter.Append
	namespace, name string
}

func (t *target) TryConn() (delivery.Conn, bool)                 { return t, true }
func (t *target) Connect(context.Context) (delivery.Conn, error) { return t, nil }
func (t *target) Stats() delivery.Stats                          { return delivery.Stats{} }
func (t *target) Close()                                         {}
func (t *target) Release()                                       {}

func (t *target) RequestHash(r *delivery.Request) [32]byte {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q %q %q", t.name, idempotencyKey(r.MessageID, r.Generation), r.OrderingKey,
		r.ContentType, r.Attributes)
	h.Write(payloadOf(r))
	return [32]byte(h.Sum(nil))
}

// oversizedExport reports whether a request is an export that no stream can hold, whatever its settings. Base64 makes
// an export a third larger than the dead letter's payload.
func oversizedExport(r *delivery.Request) bool {
	return len(r.Payload) > record.MaxPayloadBytes && exportbody.IsExport(r.MessageID)
}

// payloadOf returns the payload of a request's entry. An oversized export loses its last field, the dead letter's
// payload. The result depends on the request alone, so every attempt and a restore append the same bytes.
func payloadOf(r *delivery.Request) []byte {
	if !oversizedExport(r) {
		return r.Payload
	}
	return exportbody.WithoutPayload(r.Payload)
}

// Publish returns the command for a request, which definitions.Platform.Label must complete. It takes the entry's event
// type and origin from the attributes in which a push subscription sends them.
func Publish(r *delivery.Request) *command.Publish {
	e := record.StreamEntry{
		OrderingKey:    r.OrderingKey,
		IdempotencyKey: idempotencyKey(r.MessageID, r.Generation),
		ContentType:    r.ContentType,
		TraceParent:    r.TraceParent,
		TraceState:     r.TraceState,
		Payload:        payloadOf(r),
		ExpireAt:       r.ExpireAt,
		Whole:          !r.Event.Paired,
		Parts:          r.Event.Parts,
		Originals:      r.Event.Originals,
		OriginalAt:     r.Event.PublishedAt,
	}
	if len(e.Parts) > 0 {
		e.Payload = r.Event.Payload
	}
	if r.EventID != "" {
		e.Originals = e.Originals.With(r.EventID)
	}
	for _, a := range r.Attributes {
		switch label := request.ValidLabel(a.Value); {
		case label && a.Name == record.AttributeEventType:
			e.EventType = a.Value
		case label && a.Name == query.AttributeOrigin:
			e.Origin = a.Value
		default:
			e.Attributes = append(e.Attributes, stream.Attribute(a))
		}
	}
	return &command.Publish{Entry: e, KeepKey: keyWindow}
}

func (t *target) Send(ctx context.Context, r *delivery.Request, gate delivery.Gate) delivery.Outcome {
	if err := gate(); err != nil {
		return delivery.Outcome{
			SideEffect:  policy.NotPublished,
			Disposition: policy.Fenced,
			Evidence: delivery.Evidence{
				Rule:       "STREAM_NOT_SENT",
				Statement:  delivery.StatementBefore,
				ErrorClass: "GATE_CLOSED",
				Detail:     err.Error(),
				At:         time.Now(),
			},
		}
	}
	began := time.Now()
	entryID, err := t.append(ctx, t.namespace, t.name, Publish(r))
	e := delivery.Evidence{
		Rule:        "STREAM_APPENDED",
		Statement:   delivery.StatementAccepted,
		FirstByteAt: began,
		At:          time.Now(),
	}
	if err == nil {
		if oversizedExport(r) {
			e.Detail = fmt.Sprintf("exported without its payload: the export has %d bytes, and an entry at most %d",
				len(r.Payload), record.MaxPayloadBytes)
		}
		e.Headers = []delivery.Attribute{{Name: query.DetailEntryID, Value: entryID}}
		return delivery.Outcome{SideEffect: policy.Published, Disposition: policy.OK, Evidence: e}
	}
	e.Rule = "STREAM_REFUSED"
	e.Statement = delivery.StatementReceiver
	e.ErrorClass = apierr.RowOf(err).Reason
	e.Detail = apierr.StatusOf(err).Message()
	switch {
	case errors.Is(err, replication.ErrMaybeAccepted):
		e.Rule = "STREAM_NO_RESULT"
		e.Statement = delivery.StatementNone
		return delivery.Outcome{SideEffect: policy.Unknown, Disposition: policy.LaneUnavailable, Evidence: e}
	case errors.Is(err, record.ErrIdempotencyConflict) && strings.HasPrefix(r.MessageID, record.ExportPrefix):
		// A restored cluster may create a dead letter again whose export the stream already has. The two payloads
		// differ in their times and evidence, but the idempotency key identifies the same dead letter, so the conflict
		// counts as success.
		e.Rule = "STREAM_HAS_EXPORT"
		e.Statement = delivery.StatementAccepted
		e.ErrorClass = ""
		return delivery.Outcome{SideEffect: policy.Published, Disposition: policy.OK, Evidence: e}
	case errors.Is(err, record.ErrInvalidArgument), errors.Is(err, record.ErrIdempotencyConflict):
		return delivery.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessagePermanent, Evidence: e}
	}
	return delivery.Outcome{SideEffect: policy.NotPublished, Disposition: policy.LaneUnavailable, Evidence: e}
}
