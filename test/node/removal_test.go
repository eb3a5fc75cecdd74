package node

import (
	"net/http"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/wait"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestRemoveWithBacklog(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c, recv, ctx := startCluster(t, 3), newReceiver(t), t.Context()
		node := c.follower()
		b := connect(t, c.Node(node))
		arrived, release := make(chan struct{}, 1), make(chan struct{})
		hanging := t.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			wait.Signal(arrived)
			select {
			case <-release:
			case <-ctx.Done():
			}
			panic(http.ErrAbortHandler)
		}))
		b.apply(t, "out", hanging.URL)
		message := &sealanev1.SubmitRequest{Destination: "out", OrderingKey: "k"}
		head, behind := b.submit(t, message).GetMessageId(), b.submit(t, message).GetMessageId()
		<-arrived

		remove := &sealanev1.CreateOperationRequest{OperationId: "remove", Reason: "the customer left",
			Parameters: &sealanev1.CreateOperationRequest_CloseLane{CloseLane: &sealanev1.CloseLane{Destination: "out", DeleteDestination: true}}}
		if op := c.order(ctx, node, remove); op.GetCompletedAt() != nil || !op.GetCloseLane().GetDeleteDestination() {
			t.Errorf("with an attempt in flight: %v", op)
		}
		if _, err := b.delivery.Submit(ctx, message); status.Code(err) != codes.NotFound {
			t.Errorf("a submit during the removal: %v", err)
		}
		if _, err := b.destination.ApplyDestination(ctx, definition("out", recv.URL)); problemOf(t, err).reason != "DESTINATION_IN_USE" {
			t.Errorf("an apply during the removal: %v", err)
		}
		close(release)
		testwait.Until(t, "the removal is completed", func() bool {
			return c.order(ctx, node, remove).GetState() == sealanev1.OperationState_COMPLETED
		})
		if m := b.get(t, head); m.GetReason() != sealanev1.TerminalReason_OPERATOR_GAVE_UP || !m.GetPossibleDuplicate() {
			t.Errorf("the uncertain message: %v", m)
		}
		if m := b.get(t, behind); m.GetReason() != sealanev1.TerminalReason_LANE_CLOSED {
			t.Errorf("the unsent message: %v", m)
		}

		b.apply(t, "out", recv.URL)
		c.order(ctx, node, remove) // a repetition must not remove the new destination
		b.await(t, b.submit(t, message).GetMessageId(), sealanev1.GenerationState_DELIVERED)
		if got := len(recv.requests()); got != 1 {
			t.Errorf("the new receiver got %d requests, want 1", got)
		}
	})
}
