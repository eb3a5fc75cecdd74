package integration

import (
	"net/http"
	"testing"

	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// In a restored cluster operators can decide about the old cluster's messages, and are warned that it may have replayed
// them.
func TestOperationsAfterRestore(t *testing.T) {
	answers := map[string]int{"/drop": testreceiver.Dropped, "/refuse": http.StatusUnprocessableEntity}
	url := testreceiver.Start(t, testreceiver.ByPath(answers)).URL
	old := open(t, t.TempDir())
	old.Apply(testapi.Webhook("drop", url+"/drop"))
	old.Apply(testapi.Webhook("refuse", url+"/refuse"))
	dropped, refused := old.Send("drop", "x"), old.Send("refuse", "x")
	old.AwaitState(dropped, sealanev1.GenerationState_UNCERTAIN)
	old.AwaitState(refused, sealanev1.GenerationState_DEAD_LETTERED)
	sockets := testnode.OnSockets(t)
	restored, _ := sockets.Restore(sockets.Backup(old.Cluster()), server.DefaultConfig().NodeID)
	n := testapi.New(t, testapi.Direct{Conn: sockets.Conn(restored.Start().GRPCAddr())})
	n.Operate(`"resume_cluster": {}`)

	p, err := n.Control().Preflight(t.Context(), &sealanev1.PreflightRequest{Id: refused, Action: sealanev1.IntendedAction_replay})
	if err != nil || !p.GetNeedsAllowDuplicate() || p.GetAnswers()[0].GetVerdict() != sealanev1.PreflightVerdict_NO {
		t.Errorf("preflight of a replay: %v %v", p, err)
	}
	const replay = `"replay": {"message_ids": [%q], "allow_duplicate": %t}`
	if op := n.Try(replay, refused, false); op.GetState() != sealanev1.OperationState_REJECTED || reasonOf(status.ErrorProto(op.GetTargets()[0].GetError())) != "ALLOW_DUPLICATE_REQUIRED" {
		t.Errorf("a replay without allow_duplicate: %v", op)
	}
	n.Operate(replay, refused, true)
	n.Operate(`"resolve": {"message_id": %q, "attempt": 1, "verdict": "PUBLISHED"}`, dropped)
	n.AwaitState(dropped, sealanev1.GenerationState_DELIVERED)
}
