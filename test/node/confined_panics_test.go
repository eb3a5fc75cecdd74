package node

import (
	"net/http"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// panicking is a node of four shards with a planted panic, and a receiver.
type panicking struct {
	*streamer
	receiver *receiver
}

func withPanic(t *testing.T, planted bug.Planted, test func(t *testnode.T, p panicking)) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		node := t.StartNode(func(cfg *server.Config) {
			cfg.Shards = 4
			cfg.Seams.Bug = string(planted)
		})
		test(t, panicking{newStreamer(t, node), newReceiver(t)})
	})
}

// wantPanics checks the node's count of confined errors.
func (p panicking) wantPanics(work string, least, most int) {
	p.t.Helper()
	n, found := p.node().metrics(p.t)[`sealane_internal_errors_total{work="`+work+`"}`]
	if !found || int(n) < least || int(n) > most {
		p.t.Errorf("%v panics, want %d to %d", n, least, most)
	}
}

func (p panicking) wantDelivery(destination string) {
	p.t.Helper()
	b := p.node()
	id := b.submit(p.t, &sealanev1.SubmitRequest{Destination: destination}).GetMessageId()
	b.await(p.t, id, sealanev1.GenerationState_DELIVERED)
}

func triggerFor(destination string) *sealanev1.SubmitRequest {
	return &sealanev1.SubmitRequest{Destination: destination, Payload: []byte(bug.Trigger)}
}

func TestPanicOfASend(t *testing.T) {
	withPanic(t, bug.SendPanic, func(t *testnode.T, p panicking) {
		b := p.node()
		b.apply(t, "a", p.receiver.URL, func(d *sealanev1.Destination) {
			d.Retry = &sealanev1.RetryPolicy{MaxAttempts: 100}
			d.Uncertainty = &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_retry, AcceptDuplicates: true}
		})
		id := b.submit(t, triggerFor("a")).GetMessageId()
		t.Pause(time.Minute)
		p.wantPanics(bug.Send, 2, 30)
		outcome := b.get(t, id).GetGenerations()[0].GetAttempts()[0].GetOutcome()
		expect(p.streamer, "the side effect", outcome.GetSideEffect(), sealanev1.SideEffect_UNKNOWN)
		expect(p.streamer, "the rule", outcome.GetEvidence().GetRule(), "SEND_PANIC")
		awaitCause(t, b, "internal_error", "a send")
		p.wantDelivery("a")
	})
}

func TestPanicOfACall(t *testing.T) {
	withPanic(t, bug.CallPanic, func(t *testnode.T, p panicking) {
		b := p.node()
		b.apply(t, "a", p.receiver.URL)
		want := problem{reason: "INTERNAL", acceptance: "MAYBE_ACCEPTED"}
		_, err := b.delivery.Submit(t.Context(), triggerFor("a"))
		expect(p.streamer, "gRPC", problemOf(t, err), want)

		code, body := b.call(t, "POST", "/v1/destinations/a/messages", bug.Trigger, "Content-Type", "text/plain")
		expect(p.streamer, "the status", code, http.StatusInternalServerError)
		expect(p.streamer, "REST", problemIn(body), want)

		stream, err := b.delivery.SubmitStream(t.Context())
		t.Must(err)
		items := []*sealanev1.SubmitStreamItem{{Message: triggerFor("a")}, {Sequence: 1, Message: triggerFor("a")}}
		t.Must(stream.Send(&sealanev1.SubmitStreamRequest{Items: items}))
		for err == nil {
			_, err = stream.Recv()
		}
		expect(p.streamer, "a stream", problemOf(t, err), want)

		p.until("the three proposed messages", func() bool { return len(p.receiver.requests()) == 3 })
		p.wantPanics(bug.Call, 3, 3)
		awaitCause(t, b, "internal_error", "a call")
		p.wantDelivery("a")
	})
}

func TestPanicOfTheRelay(t *testing.T) {
	withPanic(t, bug.RelayPanic, func(t *testnode.T, p panicking) {
		for name, payload := range map[string]string{"bad": bug.Trigger, "good": "fine"} {
			p.put("streams/"+name, `{}`)
			p.publish(name, payload)
			p.push("to-"+name, p.receiver.URL, "", `"start":"beginning","stream":"`+name+`"`)
		}
		t.Pause(time.Minute)
		p.wantPanics(bug.Relay, 5, 12)
		expect(p.streamer, "requests", len(p.receiver.requests()), 1)
		awaitCause(t, p.node(), "internal_error", "the relay")
	})
}

func TestPanicOfAHostsLoop(t *testing.T) {
	withPanic(t, bug.HostPanic, func(t *testnode.T, p panicking) {
		b, bad, elsewhere := p.node(), nameIn(0, ""), nameIn(1, "")
		b.apply(t, bad, p.receiver.URL)
		b.apply(t, elsewhere, p.receiver.URL)
		id := b.submit(t, triggerFor(bad)).GetMessageId()
		t.Pause(time.Minute)
		p.wantPanics(bug.Host, 5, 12)
		awaitCause(t, b, "internal_error", "a shard's deliveries")
		p.wantDelivery(elsewhere)
		overview, err := b.query.GetOverview(t.Context(), &sealanev1.GetOverviewRequest{})
		t.Must(err)
		expect(p.streamer, "troubled lanes", len(overview.GetTroubledLanes()), 1)
		fate := overview.GetTroubledLanes()[0].GetSendStatus().GetNewEvents()
		expect(p.streamer, "new events", fate, sealanev1.NewEvents_WAIT)
		expect(p.streamer, "the wait", b.get(t, id).GetWaiting().GetCause(), sealanev1.WaitCause_BLOCKED)
		_, err = b.delivery.Cancel(t.Context(), &sealanev1.CancelRequest{Id: id, Reason: "it sets off a bug"})
		t.Must(err)
		p.wantDelivery(bad)
	})
}
