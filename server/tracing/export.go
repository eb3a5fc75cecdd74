package tracing

import (
	"context"
	"log/slog"
	"sync/atomic"

	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// MaxWaiting bounds the spans that wait for the collector, a few MiB.
const MaxWaiting = 8192

// Result is what became of a span.
type Result string

// Results.
const (
	Exported  Result = "exported"   // the collector took it
	QueueFull Result = "queue_full" // dropped: MaxWaiting were waiting
	Failed    Result = "failed"     // dropped: the collector did not take it, or not all that came with it
)

// Results are all of them.
var Results = []Result{Exported, QueueFull, Failed}

// queue bounds the library's queue, which drops spans silently when it is full, so that every drop is counted.
type queue struct {
	sdk.SpanProcessor
	out *exporter
}

func newQueue(e *exporter) *queue {
	return &queue{sdk.NewBatchSpanProcessor(e, sdk.WithMaxQueueSize(MaxWaiting)), e}
}

// OnEnd takes a span or drops it, at once.
func (q *queue) OnEnd(s sdk.ReadOnlySpan) {
	if q.out.waiting.Add(1) > MaxWaiting {
		q.out.waiting.Add(-1)
		q.out.count(QueueFull, 1)
		return
	}
	q.SpanProcessor.OnEnd(s)
}

// exporter hands spans to the collector and tells what became of them.
type exporter struct {
	sdk.SpanExporter
	waiting atomic.Int64
	failing bool // for the one goroutine that exports
	count   func(Result, int)
	log     *slog.Logger
	open    context.Context // ends when nobody waits for the collector any more
	giveUp  context.CancelFunc
}

func newExporter(out sdk.SpanExporter, o Options) *exporter {
	e := &exporter{SpanExporter: out, count: o.Count, log: o.Logger}
	e.open, e.giveUp = context.WithCancel(context.Background())
	return e
}

// ExportSpans returns no error: the library would print it each time, here the first one is logged.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.open, cancel)()
	err := e.SpanExporter.ExportSpans(ctx, spans)
	e.waiting.Add(-int64(len(spans)))
	if err != nil {
		e.count(Failed, len(spans))
	} else {
		e.count(Exported, len(spans))
	}
	switch {
	case err != nil && !e.failing:
		e.log.Warn("the collector does not take spans; they are dropped, deliveries go on", "error", err)
	case err == nil && e.failing:
		e.log.Info("the collector takes spans again")
	}
	e.failing = err != nil
	return nil
}

// Shutdown ends the connection.
func (e *exporter) Shutdown(ctx context.Context) error {
	defer e.giveUp()
	return e.SpanExporter.Shutdown(ctx)
}
