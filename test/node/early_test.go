package node

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// A cancellation is not too late for a message whose attempt was only committed early, whichever node takes it.
func TestCancelOfAttemptsThatAreCommittedAhead(t *testing.T) {
	const permits, quick, backlog = 2, 100, 200
	for _, id := range []string{"n1", "n2", "n3"} {
		t.Run(id, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := startCluster(t, 3, func(cfg *server.Config) {
					cfg.Seams.BeforeEntrySync = func() { <-time.After(10 * time.Millisecond) }
				})
				answers := append(slices.Repeat([]int{http.StatusOK}, quick), testreceiver.Late)
				hook, s := testreceiver.Start(t, testreceiver.InTurn(answers...)), c.through(id)
				s.put("streams/events", `{}`)
				s.push("hook", hook.URL, fmt.Sprintf(`"lane": {"max_in_flight": %d},
					"uncertainty": {"on_uncertain": "retry", "accept_duplicates": true},`, permits), `"stream": "events"`)
				s.fill("events", backlog)
				hook.Await(t, quick+permits, testreceiver.Any)
				t.Pause(100 * time.Millisecond)

				open := rest(s, &sealanev1.ListMessagesResponse{},
					"GET messages?destination=hook&state=IN_FLIGHT&consistency=linearizable", "").Messages
				unsent := slices.DeleteFunc(open, func(m *sealanev1.MessageSummary) bool {
					return len(hook.Matching(func(q testreceiver.Request) bool { return q.Header.Get("Webhook-Id") == m.Id })) > 0
				})
				if len(unsent) < 2*permits {
					t.Fatalf("only %d attempts are committed ahead", len(unsent))
				}
				s.equal("one message", rest(s, &sealanev1.CancelResponse{}, "POST messages/"+unsent[0].Id+":cancel", `{}`).State, "CANCELLED")
				rest(s, &sealanev1.CreateOperationResponse{}, "POST operations",
					`{"operation_id": "all", "reason": "test", "cancel_messages": {"destination": "hook"}}`)
				s.equal("cancelled together", s.awaitEnd("all").Progress.Applied, backlog-quick-permits-1)

				hook.SetScript(nil)
				t.Pause(time.Minute)
				s.equal("requests", hook.Count(), quick+permits)
			})
		})
	}
}
