package operations

import (
	"io"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestRejectedOperationHasAdviceForItsKind(t *testing.T) {
	cancel := &sealanev1.Operation{Parameters: &sealanev1.Operation_CancelMessages{CancelMessages: &sealanev1.CancelMessages{}}}
	replay := &sealanev1.Operation{Parameters: &sealanev1.Operation_Replay{Replay: &sealanev1.Replay{}}}
	for _, c := range []struct {
		op           *sealanev1.Operation
		reason, want string
	}{
		{cancel, "TOO_LATE", "restored from a backup"},
		{cancel, "TOO_LATE", "in flight or uncertain"},
		{cancel, "SUBSCRIPTION_NOT_FOUND", "sealane subscription list"},
		{replay, "SUBSCRIPTION_NOT_FOUND", "a deleted group"},
		{replay, "TOO_MANY_OPERATIONS", "sealane operation list"},
	} {
		refusal, err := status.New(codes.FailedPrecondition, "refused").WithDetails(&errdetails.ErrorInfo{Reason: c.reason})
		if err != nil {
			t.Fatal(err)
		}
		c.op.State = sealanev1.OperationState_REJECTED
		c.op.Error = refusal.Proto()
		for _, matched := range []uint64{1, 3} {
			c.op.Progress = &sealanev1.OperationProgress{Matched: matched, Failed: matched}
			a := &cli.App{Out: io.Discard}
			if got := a.Explain(finish(a, c.op)); !strings.Contains(got.Try, c.want) || got.Reason != c.reason {
				t.Errorf("%d refused with %s: got %+v, want %q", matched, c.reason, got, c.want)
			}
		}
	}
}
