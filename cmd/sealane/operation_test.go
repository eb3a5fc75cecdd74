package main

import (
	"slices"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestOperationOutlastsAnElection(t *testing.T) {
	for _, line := range []string{"lane pause hook --reason r", "cluster transfer 1 --reason r"} {
		addr := startFake(t, &fakeNode{
			known:    map[string][]*sealanev1.Operation{},
			story:    []*sealanev1.Operation{{State: sealanev1.OperationState_COMPLETED}},
			refusals: []string{client.ReasonPeerFailed, client.ReasonNoLeader},
		})
		mustRun(t, addr, "", line)
	}
}

func TestLaterRefusalDoesNotHideAnOpenOutcome(t *testing.T) {
	refusals := slices.Repeat([]string{client.ReasonNoLeader}, 10)
	refusals[0] = client.ReasonPeerFailed
	addr := startFake(t, &fakeNode{refusals: refusals})
	_, errOut, code := command(addr, "", "lane", "pause", "hook", "--reason", "r", "--timeout", "1s")
	if code == cli.ExitDone || !strings.Contains(errOut, "repeating it with --operation-id") {
		t.Errorf("exit %d, %s", code, errOut)
	}
}

func TestWatchShowsProgressOutsideATerminal(t *testing.T) {
	story := []*sealanev1.Operation{
		{OperationId: "op", State: sealanev1.OperationState_APPLYING},
		{OperationId: "op", State: sealanev1.OperationState_COMPLETED},
	}
	addr := startFake(t, &fakeNode{known: map[string][]*sealanev1.Operation{"op": story}})
	out, errOut, code := command(addr, "", "operation", "watch", "op")
	if code != cli.ExitDone || errOut != "  APPLYING\n" || strings.Contains(out, "APPLYING") {
		t.Errorf("exit %d, output %q, standard error %q", code, out, errOut)
	}
}
