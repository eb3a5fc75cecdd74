package group

import (
	"cmp"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/metrics"
	"github.com/sealane/sealane/server/internal/spanattr"
	"github.com/sealane/sealane/server/tracing"
	"github.com/sealane/sealane/shard"
)

// SubmitAsync proposes a submit without waiting; done is called once, unless an error is returned. In a sampled trace the submit is a span, and the
// message's attempts are that span's children: the caller's own span may be the parent of a thousand submits.
func (s *Shard) SubmitAsync(c *shard.Submit, done func(shard.Result, error)) error {
	span := s.tracer.ChildOrRoot(c.TraceParent, "submit", trace.SpanKindServer)
	if span == nil {
		return s.proposeSubmit(c, done)
	}
	c.TraceParent = span.Traceparent
	span.SetAttributes(spanattr.Namespace.String(c.Namespace), spanattr.Destination.String(c.Destination))
	err := s.proposeSubmit(c, func(res shard.Result, err error) {
		done(res, err)
		endSubmit(span, res, err)
	})
	if err != nil {
		endSubmit(span, shard.Result{}, err)
	}
	return err
}

// endSubmit says what became of a submit. One that may have been accepted is neither right nor wrong.
func endSubmit(span *tracing.Span, res shard.Result, err error) {
	result := metrics.ResultOf(res, err)
	span.SetAttributes(spanattr.Result.String(result))
	switch result {
	case metrics.ResultAccepted, metrics.ResultDeduplicated:
		span.SetAttributes(spanattr.Message.String(res.Ref.ID.String()), spanattr.Generation.Int64(int64(res.Ref.Generation)))
		span.SetStatus(codes.Ok, "")
	case metrics.ResultRejected, metrics.ResultNotAccepted:
		span.SetStatus(codes.Error, apierr.RowOf(cmp.Or(err, res.Err())).Reason)
	}
	span.End()
}
