package shard

import (
	"cmp"

	"github.com/sealane/sealane/internal/stream"
)

// Shape checks need no state: they are about sizes. The API layer refuses a malformed command with a full explanation.
// It is refused again here, before it becomes a key, because an entry that the store cannot take would stop the shard
// on every replica.

func (c *Submit) shape() *Rejection {
	switch {
	case len(c.Namespace) > MaxDestinationName:
		return tooLong("namespace", MaxDestinationName)
	case len(c.Destination) > MaxDestinationName:
		return tooLong("destination", MaxDestinationName)
	case len(c.OrderingKey) > MaxKeyBytes:
		return tooLong("ordering_key", MaxKeyBytes)
	case len(c.IdempotencyKey) > MaxKeyBytes:
		return tooLong("idempotency_key", MaxKeyBytes)
	case len(c.ContentType) > MaxContentTypeBytes:
		return tooLong("content_type", MaxContentTypeBytes)
	case len(c.TraceParent) > MaxTraceParentBytes:
		return tooLong("traceparent", MaxTraceParentBytes)
	case len(c.Payload) > MaxPayloadBytes:
		return tooLong("payload", MaxPayloadBytes)
	case len(c.TraceState) > MaxTraceStateBytes:
		return tooLong("tracestate", MaxTraceStateBytes)
	}
	return cmp.Or(pairsShape("attributes", c.Attributes), pairsShape("headers", c.Headers))
}

func pairsShape(field string, pairs []Attribute) *Rejection {
	if len(pairs) > MaxAttributes {
		return ErrInvalidArgument.with(field, "must be at most %d", MaxAttributes)
	}
	total := 0
	for _, a := range pairs {
		total += len(a.Name) + len(a.Value)
	}
	if total > MaxAttributeBytes {
		return ErrInvalidArgument.with(field, "must be at most %d bytes together", MaxAttributeBytes)
	}
	return nil
}

func (c *Reschedule) shape() *Rejection {
	if len(c.RequestID) > MaxKeyBytes {
		return tooLong("request_id", MaxKeyBytes)
	}
	return nil
}

func (c *ControlStep) shape() *Rejection {
	s := &c.Selection
	switch {
	case len(c.OperationID) == 0:
		return ErrInvalidArgument.with("operation_id", "must not be empty")
	case len(c.OperationID) > MaxOperationIDBytes:
		return tooLong("operation_id", MaxOperationIDBytes)
	case len(c.Namespace) > MaxDestinationName:
		return tooLong("namespace", MaxDestinationName)
	case len(s.Destination) > NameLimit(s.Destination):
		return tooLong("destination", MaxDestinationName)
	case len(s.ErrorClass) > MaxDetailBytes:
		return tooLong("error_class", MaxDetailBytes)
	case len(s.Messages) > MaxControlMessages:
		return ErrInvalidArgument.with("message_ids", "must be at most %d", MaxControlMessages)
	case len(s.Slots) > MaxControlPage:
		return ErrInvalidArgument.with("slots", "must be at most %d", MaxControlPage)
	case c.Step == 0 && !c.End:
		return ErrInvalidArgument.with("step", "must be from 1")
	case s.State != StateUnspecified && s.State != StateDeadLettered && s.State != StateExpired:
		return ErrInvalidArgument.with("state", "must be DEAD_LETTERED or EXPIRED")
	case s.Reason > ReasonReplayed:
		return ErrInvalidArgument.with("reason", "%d is none", s.Reason)
	case len(s.Messages) != 1 && (s.Generation != 0 || s.Attempt != 0):
		return ErrInvalidArgument.with("generation", "goes with exactly one message")
	}
	if check := actions[c.Action].check; check != nil {
		return check(c)
	}
	return nil
}

func (c *InstallDestination) shape() *Rejection {
	switch {
	case len(c.Destination.Namespace) > MaxDestinationName:
		return tooLong("namespace", MaxDestinationName)
	case len(c.Destination.Name) > NameLimit(c.Destination.Name):
		return tooLong("name", MaxDestinationName)
	}
	return nil
}

func tooLong(field string, limit int) *Rejection {
	return ErrInvalidArgument.with(field, "must be at most %d bytes", limit)
}

// NameLimit is how long a destination name may be. The keys of streams and subscriptions hold two names.
func NameLimit(name string) int {
	if stream.IsKey(name) {
		return stream.MaxKeyBytes
	}
	return MaxDestinationName
}
