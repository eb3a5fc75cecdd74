package node

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/test/support/metricstest"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// These tests use sockets, because the OTLP exporter dials by itself.

// spanCollector is an OTLP collector that records spans.
type spanCollector struct {
	collectorv1.UnimplementedTraceServiceServer
	url   string
	mu    sync.Mutex
	spans []*tracev1.Span
	keys  []string // the credentials that came with them
}

func newSpanCollector(t *testnode.T, options ...grpc.ServerOption) *spanCollector {
	t.Helper()
	l := t.Listen()
	c, s := &spanCollector{url: "http://" + l.Addr().String()}, grpc.NewServer(options...)
	collectorv1.RegisterTraceServiceServer(s, c)
	testapi.ServeOn(t, s, l)
	return c
}

func (c *spanCollector) Export(ctx context.Context, r *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keys = append(c.keys, metadata.ValueFromIncomingContext(ctx, "x-key")...)
	for _, of := range r.GetResourceSpans() {
		for _, in := range of.GetScopeSpans() {
			c.spans = append(c.spans, in.GetSpans()...)
		}
	}
	return &collectorv1.ExportTraceServiceResponse{}, nil
}

// spanText shows a span's attributes, without what differs from run to run.
func spanText(s *tracev1.Span) string {
	var out []string
	for _, a := range s.GetAttributes() {
		name := strings.TrimPrefix(a.GetKey(), "sealane.")
		if v := a.GetValue(); name != "message_id" && name != "namespace" {
			out = append(out, name+"="+v.GetStringValue()+strings.TrimPrefix(fmt.Sprint(v.GetIntValue()), "0"))
		}
	}
	return strings.Join(out, " ")
}

// of returns the spans of one message: that of its submit, then those of its attempts in order.
func (c *spanCollector) of(t *testnode.T, id string) (submit *tracev1.Span, attempts []*tracev1.Span) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.spans {
		for _, a := range s.GetAttributes() {
			if a.GetKey() != "sealane.message_id" || a.GetValue().GetStringValue() != id {
				continue
			}
			if s.GetName() == "attempt" {
				attempts = append(attempts, s)
			} else {
				submit = s
			}
		}
	}
	if submit == nil {
		t.Fatalf("no submit of %s among %d spans", id, len(c.spans))
	}
	return submit, attempts
}

// traceparentOf returns a traceparent value that makes the span the parent.
func traceparentOf(s *tracev1.Span) string {
	return "00-" + hex.EncodeToString(s.GetTraceId()) + "-" + hex.EncodeToString(s.GetSpanId()) + "-01"
}

// flaky refuses the first request and accepts the rest.
func flaky(t *testnode.T) string {
	return testreceiver.Start(t, testreceiver.InTurn(http.StatusInternalServerError, http.StatusOK)).URL
}

func closeNode(t *testnode.T, n *server.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	t.Must(n.Close(ctx))
}

// A message's spans go from the caller's through the submit to each attempt and on to the receiver; an unknown outcome is neither ok nor an error.
func TestSpansFromSubmitThroughAttempt(test *testing.T) {
	t := testnode.OnSockets(test)
	c, r := newSpanCollector(t), newReceiver(t)
	b := startNode(t, func(cfg *server.Config) { cfg.TraceEndpoint = c.url })
	soon := func(d *sealanev1.Destination) {
		d.Retry = &sealanev1.RetryPolicy{InitialBackoff: durationpb.New(time.Millisecond)}
	}
	b.apply(t, "ok", r.URL+"/ok?key=hidden")
	b.apply(t, "drop", r.URL+"/drop")
	b.apply(t, "flaky", flaky(t), soon)
	const ok, failed, unset = tracev1.Status_STATUS_CODE_OK, tracev1.Status_STATUS_CODE_ERROR, tracev1.Status_STATUS_CODE_UNSET
	type attempt struct {
		status tracev1.Status_StatusCode
		told   string
	}
	cases := []struct {
		destination string
		state       sealanev1.GenerationState_Value
		want        []attempt
		id          string
		message     *sealanev1.Message
	}{
		{destination: "ok", state: sealanev1.GenerationState_DELIVERED, want: []attempt{{ok, "attempt=1 side_effect=PUBLISHED disposition=OK rule=HTTP_H4 status=200"}}},
		{destination: "drop", state: sealanev1.GenerationState_UNCERTAIN, want: []attempt{{unset, "attempt=1 side_effect=UNKNOWN disposition="}}},
		{destination: "flaky", state: sealanev1.GenerationState_DELIVERED, want: []attempt{
			{failed, "attempt=1 side_effect=RECEIVER_ERROR disposition=MESSAGE_RETRIABLE rule=HTTP_H16 status=500"}, {ok, "attempt=2 side_effect=PUBLISHED disposition=OK"},
		}},
	}
	for i := range cases {
		k := &cases[i]
		k.id = b.submit(t, &sealanev1.SubmitRequest{Destination: k.destination, Payload: []byte("hidden"), Traceparent: goodTrace}).GetMessageId()
		k.message = b.await(t, k.id, k.state)
	}
	for sideEffect, want := range map[string]float64{"published": 2, "receiver_error": 1, "not_published": 0, "unknown": 1} {
		testwait.Until(t, "the metrics count "+sideEffect+" as the spans do", func() bool {
			return b.metrics(t)[`sealane_attempts_total{side_effect="`+sideEffect+`"}`] == want
		})
	}
	closeNode(t, b.n) // flushes all spans
	for _, k := range cases {
		submit, attempts := c.of(t, k.id)
		if hex.EncodeToString(submit.GetParentSpanId()) != goodTrace[36:52] || traceparentOf(submit)[:35] != goodTrace[:35] || submit.GetStatus().GetCode() != ok ||
			spanText(submit) != "destination="+k.destination+" result=accepted generation=1" || k.message.GetTraceparent() != traceparentOf(submit) {
			t.Errorf("%s: %v", k.destination, submit)
		}
		if len(attempts) != len(k.want) {
			t.Fatalf("%s: %d attempts, want %d", k.destination, len(attempts), len(k.want))
		}
		for i, a := range attempts {
			want := "destination=" + k.destination + " destination_version=1 generation=1 " + k.want[i].told
			if string(a.GetParentSpanId()) != string(submit.GetSpanId()) || a.GetStatus().GetCode() != k.want[i].status || !strings.HasPrefix(spanText(a), want) {
				t.Errorf("%s: %v\ngot  %s\nwant %s", k.destination, a, spanText(a), want)
			}
		}
		ledger := k.message.GetGenerations()[0].GetAttempts()
		if first, last := ledger[0].GetRequestSha256(), ledger[len(ledger)-1].GetRequestSha256(); first != last {
			t.Errorf("%s: the recorded hash of a repeated request differs: %s, %s", k.destination, first, last)
		}
	}
	_, attempts := c.of(t, cases[0].id)
	if got := r.requests()[0].header.Get("Traceparent"); got != traceparentOf(attempts[0]) {
		t.Errorf("the receiver got %s, want %s", got, traceparentOf(attempts[0]))
	}
	if all := fmt.Sprint(c.spans); strings.Contains(all, "hidden") || strings.Contains(all, "http://") {
		t.Errorf("spans tell payloads or URLs: %s", all)
	}
}

// Each message of a stream has its own span. The span of a refused message is an error with the refusal's reason.
func TestSpansOfStream(test *testing.T) {
	t := testnode.OnSockets(test)
	c, r := newSpanCollector(t), newReceiver(t)
	b := startNode(t, func(cfg *server.Config) { cfg.TraceEndpoint = c.url })
	b.apply(t, "out", r.URL)
	stream, err := b.delivery.SubmitStream(metadata.AppendToOutgoingContext(t.Context(), "traceparent", goodTrace))
	t.Must(err)
	req := &sealanev1.SubmitStreamRequest{}
	for i, payload := range []string{"a", "b", "c"} { // the last one conflicts with the second
		key := fmt.Sprint("key ", min(i, 1))
		req.Items = append(req.Items, &sealanev1.SubmitStreamItem{Sequence: uint64(i), Message: &sealanev1.SubmitRequest{
			Destination: "out", Payload: []byte(payload), IdempotencyKey: key,
		}})
	}
	t.Must(stream.Send(req))
	var ids []string
	for answered := 0; answered < len(req.Items); {
		resp, err := stream.Recv()
		t.Must(err)
		for _, res := range resp.GetResults() {
			answered++
			if res.GetSubmitted() != nil {
				ids = append(ids, res.GetSubmitted().GetMessageId())
			}
		}
	}
	t.Must(stream.CloseSend())
	for _, id := range ids {
		b.await(t, id, sealanev1.GenerationState_DELIVERED)
	}
	closeNode(t, b.n)
	for _, id := range ids {
		submit, attempts := c.of(t, id)
		if hex.EncodeToString(submit.GetParentSpanId()) != goodTrace[36:52] || len(attempts) != 1 || string(attempts[0].GetParentSpanId()) != string(submit.GetSpanId()) {
			t.Errorf("%v\n%v", submit, attempts)
		}
	}
	refused := 0
	for _, s := range c.spans {
		if s.GetStatus().GetCode() == tracev1.Status_STATUS_CODE_ERROR && s.GetStatus().GetMessage() == "IDEMPOTENCY_CONFLICT" && spanText(s) == "destination=out result=rejected" {
			refused++
		}
	}
	if len(ids) != 2 || len(c.spans) != 5 || refused != 1 {
		t.Errorf("%d messages, %d spans, %d of them refused: %v", len(ids), len(c.spans), refused, c.spans)
	}
}

// An unsampled trace gets no span, and its context is forwarded unchanged. A message without a trace context is traced
// according to the sampling ratio.
func TestNotSampled(t *testing.T) {
	unsampled := goodTrace[:53] + "00"
	for _, k := range []struct {
		name, traceparent string
		ratio             float64
		spans             int
	}{{"not sampled", unsampled, 1, 0}, {"no trace", "", 0, 0}, {"no trace, all are traced", "", 1, 2}} {
		t.Run(k.name, func(test *testing.T) {
			t := testnode.OnSockets(test)
			c, r := newSpanCollector(t), newReceiver(t)
			b := startNode(t, func(cfg *server.Config) { cfg.TraceEndpoint, cfg.TraceRatio = c.url, k.ratio })
			b.apply(t, "out", r.URL)
			id := b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Traceparent: k.traceparent}).GetMessageId()
			m := b.await(t, id, sealanev1.GenerationState_DELIVERED)
			closeNode(t, b.n)
			if len(c.spans) != k.spans {
				t.Fatalf("%d spans, want %d: %v", len(c.spans), k.spans, c.spans)
			}
			if got := r.requests()[0].header.Get("Traceparent"); k.spans == 0 && (got != k.traceparent || m.GetTraceparent() != k.traceparent) {
				t.Errorf("the receiver got %q, the message has %q, want %q", got, m.GetTraceparent(), k.traceparent)
			}
			if k.spans == 0 {
				return
			}
			submit, attempts := c.of(t, id)
			if len(submit.GetParentSpanId()) != 0 || len(attempts) != 1 || string(attempts[0].GetParentSpanId()) != string(submit.GetSpanId()) {
				t.Errorf("%v\n%v", submit, attempts)
			}
		})
	}
}

// An unreachable collector does not affect delivery, and the lost spans are counted.
func TestCollectorIsDown(test *testing.T) {
	t := testnode.OnSockets(test)
	r := newReceiver(t)
	b := startNode(t, func(cfg *server.Config) { cfg.TraceEndpoint = "http://127.0.0.1:1" })
	b.apply(t, "out", r.URL)
	id := b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Traceparent: goodTrace}).GetMessageId()
	b.await(t, id, sealanev1.GenerationState_DELIVERED)
	closeNode(t, b.n)
	if got := metricstest.Value(t, partsOf(b.n).Metrics.Spans["failed"]); got != 2 {
		t.Errorf("%v spans counted as failed, want 2", got)
	}
}

// An https endpoint is only contacted over TLS. The CA and the credentials come from the standard variables.
func TestSpansOverTLS(test *testing.T) {
	t := testnode.OnSockets(test)
	own := testcert.SelfSigned("collector")
	authority, _ := own.Files(t)
	t.Setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", authority)
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "x-key=abc")
	c := newSpanCollector(t, grpc.Creds(credentials.NewServerTLSFromCert(&own.TLS)))
	b := startNode(t, func(cfg *server.Config) { cfg.TraceEndpoint = strings.Replace(c.url, "http:", "https:", 1) })
	b.apply(t, "out", "http://127.0.0.1:1/never")
	id := b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Traceparent: goodTrace}).GetMessageId()
	closeNode(t, b.n)
	if c.of(t, id); len(c.keys) != 1 || c.keys[0] != "abc" {
		t.Errorf("credentials %q", c.keys)
	}
}

const goodTrace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
