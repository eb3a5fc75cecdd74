package brokers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestMessagesAndExportsArriveWhole(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		n := startNode(t, nil)
		n.apply("d", b, "", "")
		m := client.Message{
			Destination: "d", Payload: make([]byte, 300<<10), ContentType: "image/png", OrderingKey: "order-7",
			Attributes: map[string]string{"region": "north east"}, Tracestate: "a=b",
			Traceparent: "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01",
		}
		for i := range m.Payload {
			m.Payload[i] = byte(i)
		}
		id := must(n.Submit(t.Context(), m)).MessageID
		n.wantDelivered("d", 1)
		got := b.records()[0]
		for name, want := range map[string]string{
			"sealane-id": id + "-1", "sealane-ordering-key": m.OrderingKey, "sealane-attr-region": "north east",
			"traceparent": m.Traceparent, "tracestate": m.Tracestate,
		} {
			if got.headers[name] != want {
				t.Errorf("%s is %q, want %q", name, got.headers[name], want)
			}
		}
		if !bytes.Equal(got.payload, m.Payload) || b.kind != "grpc" && got.headers["content-type"] != m.ContentType {
			t.Error("the payload or its type has changed")
		}

		id = must(n.Submit(t.Context(), client.Message{Destination: "d", Payload: make([]byte, sizeLimit+1)})).MessageID
		if n.drained("d").GetKept().GetDeadLettered() != 1 || n.generation(id).GetLastErrorClass() != "MESSAGE_TOO_LARGE" {
			t.Errorf("the oversized message: %v", n.generation(id))
		}

		n.webhook("refuses", http.StatusBadRequest, `dead_letter { export { destination: "d" } }`)
		id = n.submit("refuses")
		testwait.Until(t, "the export", func() bool {
			return slices.ContainsFunc(b.records(), func(r record) bool { return json.Valid(r.payload) && bytes.Contains(r.payload, []byte(id)) })
		})
	})
}

func TestWrongCredentialsStopOnlyTheirLane(t *testing.T) {
	const own = `client_cert { env: "SEALANE_SECRET_CERT" } client_key { env: "SEALANE_SECRET_KEY" }`
	const trusting = `tls { ca { env: "SEALANE_SECRET_CERT" } ` + own + ` }`
	eachBroker(t, true, func(t *testing.T, b *broker) {
		n := startNode(t, nil)
		login := func(variable string) string { return fmt.Sprintf(b.login, `env: "SEALANE_SECRET_`+variable+`"`) }
		n.apply("right", b, trusting+login("RIGHT"), "")
		var delivered uint64
		for reason, fields := range map[string]string{
			"AUTHENTICATION": trusting + login("WRONG"), "SECRET_MISSING": trusting + login("UNSET"),
			"x509": "tls {" + own + "}" + login("RIGHT"),
		} {
			name := strings.ToLower(reason)
			n.apply(name, b, fields, "")
			id := n.submit(name)
			if shown := n.stopped(name, reason); strings.Contains(shown, wrongPassword) || len(n.generation(id).GetAttempts()) > 0 {
				t.Errorf("the lane shows the password or has used an attempt: %s", shown)
			}
			n.submit("right")
			delivered++
			n.wantDelivered("right", delivered)
			n.apply(name, b, trusting+login("RIGHT"), "")
			n.wantDelivered(name, 1)
		}
	})
}

func TestOutageStopsOnlyItsLane(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		p := newProxy(t, b)
		n := startNode(t, p)
		n.apply("d", b, "", "retry { max_attempts: 1 } circuit { failure_threshold: 2 }")
		p.disconnect(n.webhook("other", http.StatusOK, ""))
		n.submitMany(50, func(int) client.Message { return client.Message{Destination: "d"} })
		n.stopped("d", "CIRCUIT_OPEN")
		n.submit("other")
		n.wantDelivered("other", 1)
		p.disconnect("")
		n.wantDelivered("d", 50)
	})
}

func TestRecreatedResourceBlocksAfterARestart(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		n, s := startNode(t, nil), newSender(t, b.open(&endpoint.Network{AllowPrivate: true}))
		n.apply("d", b, "", "")
		n.submit("d")
		n.wantDelivered("d", 1)
		before := s.identity()
		n.process.Kill()
		b.recreate()
		n.start()
		n.submit("d")
		if shown := n.stopped("d", "IDENTITY_CHANGED"); !strings.Contains(shown, "was "+before+", is now "+s.identity()) {
			t.Errorf("the lane shows %s", shown)
		}
		if stored := b.records(); len(stored) > 0 {
			t.Errorf("sent all the same: %v", stored)
		}
		reset := &sealanev1.CreateOperationRequest{}
		check(prototext.Unmarshal([]byte(`operation_id: "reset" reason: "recreated" reset_circuit { destination: "d" }`), reset))
		must(n.Control().CreateOperation(t.Context(), reset))
		n.wantDelivered("d", 2)
	}, "grpc")
}

func TestBehindAPushSubscription(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		n := startNode(t, nil)
		n.apply("d", b, "", "")
		must(n.Streams().ApplyStream(t.Context(), &sealanev1.ApplyStreamRequest{Stream: &sealanev1.Stream{Name: "events"}}))
		push := &sealanev1.Subscription{Name: "push", Stream: "events", Destination: "d"}
		must(n.Subscriptions().ApplySubscription(t.Context(), &sealanev1.ApplySubscriptionRequest{Subscription: push}))
		must(n.Streams().Publish(t.Context(), &sealanev1.PublishRequest{Stream: "events", Payload: []byte("paid"), EventType: "Paid"}))
		n.wantDelivered("d", 1)
		if r := b.records()[0]; string(r.payload) != "paid" || r.headers["sealane-attr-event-type"] != "Paid" {
			t.Errorf("stored as %v", r)
		}
	})
}
