package ingest

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/memory"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/replication"
)

// starter validates and proposes one item of a request. It calls done exactly once, possibly before it returns. done
// may run in the log's completion callback, so it must be cheap.
type starter[In, Out any] func(ctx context.Context, lookup *definitions.Lookup, e *envelope, item In, done func(Out))

// runBatch proposes all items and waits for their results, which have the order of the items.
func runBatch[In, Out any](
	ctx context.Context, defs *definitions.Cache, items []In, start starter[In, Out],
) ([]Out, error) {
	defer memory.CallOf(ctx).TakeRequest(len(items))()
	results := make([]Out, len(items))
	var answered atomic.Int64
	complete := make(chan struct{})
	lookup := defs.NewLookup()
	e := envelopeOf(ctx)
	e.sequence = new(propose.Sequence)
	for i, item := range items {
		start(ctx, &lookup, &e, item, func(result Out) {
			results[i] = result
			if answered.Add(1) == int64(len(results)) {
				close(complete)
			}
		})
	}
	e.sequence.Flush()
	select {
	case <-complete:
	case <-ctx.Done():
	}
	if !wait.IsClosed(complete) { // pending items may still be accepted, and the call's status says so
		return nil, apierr.SubmitStatus(fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, ctx.Err()), false).Err()
	}
	return results, nil
}

type payloadCarrier interface {
	comparable
	GetPayload() []byte
}

func checkBatch[M payloadCarrier](field string, items []M) error {
	if n := len(items); n == 0 || n > request.MaxBatch {
		return apierr.Invalid(field, "has %d entries, want 1 to %d", n, request.MaxBatch)
	}
	var missing M
	total := 0
	for i, m := range items {
		if m == missing {
			return apierr.Invalid(fmt.Sprintf("%s[%d]", field, i), "is missing")
		}
		total += request.PayloadBytes(m)
	}
	if total > request.MaxBatchBytes && len(items) > 1 {
		return apierr.Violated(apierr.ErrTooLarge, field,
			fmt.Sprintf("have %d bytes of payload together, the limit is %d", total, request.MaxBatchBytes))
	}
	return nil
}
