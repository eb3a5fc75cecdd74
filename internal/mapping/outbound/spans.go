package outbound

import (
	"cmp"
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/sealane/sealane/internal/base/spanattr"
	"github.com/sealane/sealane/internal/base/tracing"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// spanAttributes returns what the spans of all attempts of a destination version have in common.
func spanAttributes(d *record.Destination) []attribute.KeyValue {
	return []attribute.KeyValue{
		spanattr.Namespace.String(d.Namespace),
		spanattr.Destination.String(d.Name),
		spanattr.Version.Int64(int64(d.Version)),
	}
}

// Send makes the request with the attempt's span as the parent in its traceparent, so that the receiver's spans belong
// to the attempt that caused them. The recorded request hash covers the message's own traceparent: it is the same for
// every attempt, traced or not, and by whichever node.
func (c conn) Send(ctx context.Context, d *delivery.Request, gate delivery.Gate) delivery.Outcome {
	var span *tracing.Span
	if tracer := c.target.carrier.tracer; tracer != nil {
		span = tracer.Child(d.TraceParent, "attempt", trace.SpanKindClient)
	}
	if span == nil {
		return c.send(ctx, d, gate)
	}
	span.SetAttributes(c.target.about...)
	span.SetAttributes(spanattr.Message.String(d.MessageID), spanattr.Generation.Int64(int64(d.Generation)),
		spanattr.Attempt.Int64(int64(d.Attempt)))
	sent := *d // copy, so that the caller's Request is not modified
	sent.TraceParent = span.Traceparent
	o := c.send(ctx, &sent, gate)
	endAttempt(span, &o)
	return o
}

// endAttempt records an attempt's outcome on its span. The status stays unset for UNKNOWN, and for an attempt that the
// gate function of Send stopped before anything was sent.
func endAttempt(span *tracing.Span, o *delivery.Outcome) {
	sideEffect := o.SideEffect.String()
	if record.IsReceiverError(o.SideEffect, &record.Evidence{Rule: o.Evidence.Rule, Status: uint32(o.Evidence.Status)}) {
		sideEffect = record.SideEffectReceiverError
	}
	span.SetAttributes(spanattr.SideEffect.String(sideEffect),
		spanattr.Disposition.String(o.Disposition.String()), spanattr.Rule.String(o.Evidence.Rule))
	if o.Evidence.Status != 0 {
		span.SetAttributes(spanattr.Status.Int64(int64(o.Evidence.Status)))
	}
	if o.Evidence.ErrorClass != "" {
		span.SetAttributes(spanattr.ErrorClass.String(o.Evidence.ErrorClass))
	}
	switch {
	case o.SideEffect == policy.Published:
		span.SetStatus(codes.Ok, "")
	case o.SideEffect == policy.NotPublished && o.Disposition != policy.Fenced:
		span.SetStatus(codes.Error, cmp.Or(o.Evidence.ErrorClass, o.Evidence.Rule))
	}
	span.End()
}
