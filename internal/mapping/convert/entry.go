package convert

import (
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// ResponseBytes is the approximate limit on the size of the entries in one response, unless a single entry is larger.
// It leaves room below the 4 MiB that gRPC clients accept by default.
const ResponseBytes = 2 << 20

// EntryOf converts an entry for browsing.
func EntryOf(p record.Part, e *record.StreamEntry, withdrawn record.Withdrawals) *sealanev1.Entry {
	d := DeliveryOf(p, e)
	// An erased entry keeps its payload until the erasure has reached all its messages, so hide the payload.
	if e.Erased() {
		return &sealanev1.Entry{
			EntryId:     d.EntryId,
			EventId:     d.EventId,
			PublishedAt: d.PublishedAt,
			ErasedAt:    Timestamp(e.ErasedAt),
		}
	}
	return &sealanev1.Entry{
		EntryId:         d.EntryId,
		Payload:         d.Payload,
		ContentType:     d.ContentType,
		Attributes:      d.Attributes,
		OrderingKey:     d.OrderingKey,
		EventType:       d.EventType,
		OriginStream:    d.OriginStream,
		Traceparent:     d.Traceparent,
		Tracestate:      d.Tracestate,
		PublishedAt:     d.PublishedAt,
		IdempotencyKey:  e.IdempotencyKey,
		EventId:         d.EventId,
		ExpireAt:        d.ExpireAt,
		Versions:        e.Versions,
		VersionPayloads: d.Versions,
		Withdrawn:       withdrawn.Have(e),
	}
}

// DeliveryOf converts an entry for a subscription.
func DeliveryOf(p record.Part, e *record.StreamEntry) *sealanev1.Delivery {
	oldest, newer := e.Parts.Split(e.Payload)
	return &sealanev1.Delivery{
		EntryId:      stream.EntryID{Partition: p.Partition, Offset: e.Offset}.String(),
		Payload:      oldest,
		Versions:     newer,
		ContentType:  e.ContentType,
		Attributes:   pairsOf(record.CastAttributes[record.Attribute](e.Attributes)),
		OrderingKey:  e.OrderingKey,
		EventType:    e.EventType,
		OriginStream: e.Origin,
		Traceparent:  e.TraceParent,
		Tracestate:   e.TraceState,
		PublishedAt:  Timestamp(e.At),
		EventId:      p.EventID(e).String(),
		ExpireAt:     Timestamp(e.ExpireAt),
	}
}

// sourceOf returns the stream, entry ID and subscription from which a message was created. A delayed publish has no
// subscription.
func sourceOf(s *record.Source) (of, entryID, subscription string) {
	if stream.IsSubscription(s.Subscription) {
		subscription = stream.Name(s.Subscription)
	}
	return stream.Name(stream.Of(s.Subscription)), s.Entry.String(), subscription
}
