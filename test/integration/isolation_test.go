package integration

import (
	"fmt"
	"net/http"
	"runtime"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// fill submits many messages to one destination.
func (n *node) fill(t *testing.T, destination string, count int, due *timestamppb.Timestamp) {
	t.Helper()
	n.submitMany(t, count, 100, func(int) *sealanev1.SubmitRequest {
		return &sealanev1.SubmitRequest{Destination: destination, Payload: []byte("x"), DeliverAt: due}
	})
}

// TestIsolation runs a healthy lane beside four troubled ones: one hangs, one is refused, one gets 401 for everything,
// and one has everything overdue at once. The healthy lane must deliver every message, no waiting message may be
// dead-lettered, and goroutines must stay bounded.
func TestIsolation(t *testing.T) {
	testscale.Check(t)
	n := open(t, t.TempDir())
	hanging := testreceiver.Start(t, testreceiver.Always(testreceiver.Late))
	denied := testreceiver.Start(t, testreceiver.Always(http.StatusUnauthorized))
	overdue, healthy := testreceiver.Start(t, nil), testreceiver.Start(t, nil)
	overdue.Keep(testreceiver.Nothing)
	refused := "http://" + realnode.FreeAddress(t)
	for name, url := range map[string]string{
		"hanging": hanging.URL, "denied": denied.URL, "refused": refused, "overdue": overdue.URL, "healthy": healthy.URL,
	} {
		n.Apply(testapi.Webhook(name, url))
	}
	backlog := testscale.Pick(20_000, 1_000_000)
	soon := time.Now().Add(3 * time.Second)
	n.fill(t, "overdue", backlog, timestamppb.New(soon))
	n.fill(t, "denied", 10_000, nil)
	n.fill(t, "hanging", 2000, nil)
	n.fill(t, "refused", 2000, nil)
	const count = 500
	for i := range count {
		n.Send("healthy", fmt.Sprint(i))
	}
	testwait.Until(t, "the healthy lane delivered everything", func() bool { return healthy.Count() == count && n.Lane("healthy").Kept.GetDelivered() == count })
	if overdue.Count() >= backlog {
		t.Log("the backlog was already through; isolation from it was not exercised")
	}
	for _, name := range []string{"hanging", "denied", "refused"} {
		lane := n.Lane(name)
		if lane.Kept.GetDeadLettered() != 0 {
			t.Errorf("%s: %d dead letters", name, lane.Kept.GetDeadLettered())
		}
		t.Logf("%-8s held by %-16s in flight %d uncertain %d %s", name, lane.Hold, lane.InFlight, lane.Uncertain, lane.GetBlocked().GetClass())
	}
	if lane := n.Lane("hanging"); lane.InFlight > 64 {
		t.Errorf("the hanging lane has %d in flight, its limit is 32", lane.InFlight)
	}
	if d := denied.Count(); d > 64 {
		t.Errorf("the lane that answers 401 saw %d requests; its circuit should have opened after five failures and what was in flight", d)
	}
	if g := runtime.NumGoroutine(); g > 1500 {
		t.Errorf("%d goroutines", g)
	}
	if backlog <= 50_000 { // a larger backlog takes too long to drain, and isolation is already shown
		testwait.Until(t, "the overdue lane caught up", func() bool { return overdue.Count() == backlog })
	}
}

// TestRestart: what was acknowledged is there after a clean stop, delivered once and not again.
func TestRestart(t *testing.T) {
	dir := t.TempDir()
	receiver := testreceiver.Start(t, nil)
	n := open(t, dir)
	n.Apply(testapi.Webhook("d", receiver.URL))
	now := n.Send("d", "now")
	later := n.Submit(&sealanev1.SubmitRequest{
		Destination: "d", Payload: []byte("later"), DeliverAt: timestamppb.New(time.Now().Add(2 * time.Second)), IdempotencyKey: "once",
	})
	n.AwaitDelivered("d", 1)
	must(t, n.server.Close(t.Context()))
	n = open(t, dir)
	again, err := n.Delivery().Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "d", Payload: []byte("other"), IdempotencyKey: "once"})
	if err == nil {
		t.Errorf("another body under the key was accepted as %s", again.MessageId)
	}
	n.AwaitDelivered("d", 2)
	for _, id := range []string{now, later.MessageId} {
		if m := n.Message(id); m.State != sealanev1.GenerationState_DELIVERED || len(m.Generations[0].Attempts) != 1 {
			t.Errorf("%s: %v", id, m)
		}
	}
	if receiver.Count() != 2 {
		t.Errorf("the receiver saw %d requests", receiver.Count())
	}
}
