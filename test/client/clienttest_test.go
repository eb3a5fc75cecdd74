package client_test

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	. "github.com/sealane/sealane/client"
	"github.com/sealane/sealane/client/clientotel"
	"github.com/sealane/sealane/client/clienttest"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
)

// fatal keeps the failure of a helper from failing the test.
type fatal struct {
	testing.TB
	text chan string
}

func (f fatal) Fatalf(format string, args ...any) {
	f.text <- fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestStartSaysWhyItFails(t *testing.T) {
	for want, o := range map[string]clienttest.Options{
		"SEALANE_TEST_BINARY": {Binary: "/no/sealane"},
		"see its log":         {Binary: programs.Sealane(t), Flags: []string{"--misspelt"}},
	} {
		f := fatal{t, make(chan string)}
		go clienttest.Start(f, o)
		if got := <-f.text; !strings.Contains(got, want) {
			t.Errorf("the failure %q lacks %q", got, want)
		}
	}
}

func TestFlagsReplaceThoseOfStart(t *testing.T) {
	address := realnode.FreeAddress(t)
	node := clienttest.Start(t, clienttest.Options{Binary: programs.Sealane(t), Flags: []string{"--grpc-addr", address}})
	if node.Addr != address {
		t.Errorf("the node listens on %s, want %s", node.Addr, address)
	}
}

func TestStartedNodeGetsTheCurrentSpan(t *testing.T) {
	t.Setenv("SEALANE_TEST_BINARY", programs.Sealane(t))
	t.Setenv("SEALANE_SHARDS", "not for this node")
	var addr string
	t.Cleanup(func() {
		if conn, err := net.Dial("tcp", addr); err == nil {
			conn.Close()
			t.Error("the node outlives its test")
		}
	})
	node := clienttest.Start(t, clienttest.Options{Client: Options{Trace: clientotel.Trace}})
	addr = node.Addr
	c := node.Client
	_, err := c.Streams().ApplyStream(t.Context(), &sealanev1.ApplyStreamRequest{Name: "s", Stream: &sealanev1.Stream{}})
	must(t, err)
	_, err = c.Subscriptions().ApplySubscription(t.Context(), &sealanev1.ApplySubscriptionRequest{
		Name: "g", Subscription: &sealanev1.Subscription{Stream: "s"},
	})
	must(t, err)

	state, err := trace.ParseTraceState("a=b")
	must(t, err)
	traced := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{15: 1}, SpanID: trace.SpanID{7: 2}, TraceFlags: trace.FlagsSampled, TraceState: state,
	}))
	const (
		span = "00-00000000000000000000000000000001-0000000000000002-01"
		own  = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	)
	_, err = c.Publish(traced, Entry{Stream: "s"})
	must(t, err)
	_, err = c.PublishBatch(traced, []Entry{{Stream: "s"}, {Stream: "s", Traceparent: own}})
	must(t, err)
	_, err = c.Publish(t.Context(), Entry{Stream: "s"})
	must(t, err)
	var got []string
	must(t, c.Consume(t.Context(), "g", func(_ context.Context, d *Delivery) error {
		got = append(got, d.Traceparent+d.Tracestate)
		return nil
	}, WithUntilIdle()))
	if want := span + "a=b," + span + "a=b," + own + ","; strings.Join(got, ",") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
