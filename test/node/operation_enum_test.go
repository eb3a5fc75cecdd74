package node

import (
	"fmt"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

// An enum value that a shard cannot use must be refused before it reaches a log, where it could stop every replica.
func TestOperationsRefuseUnusableEnumValues(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		wantRefused := func(field string, number int32, req *sealanev1.CreateOperationRequest) {
			req.OperationId = fmt.Sprint("op", number)
			req.Reason = "test"
			_, err := b.control.CreateOperation(t.Context(), req)
			if err == nil {
				t.Fatalf("%s %d was accepted", field, number)
			}
			if got := problemOf(t, err); got.field != field {
				t.Errorf("%s %d: got %v about the field %q", field, number, err, got.field)
			}
		}
		purge := func(f *sealanev1.DeadLetterFilter) *sealanev1.CreateOperationRequest {
			return &sealanev1.CreateOperationRequest{
				Parameters: &sealanev1.CreateOperationRequest_Purge{Purge: &sealanev1.Purge{Filter: f}},
			}
		}
		for _, reason := range []sealanev1.TerminalReason_Value{
			sealanev1.TerminalReason_DISCARDED, sealanev1.TerminalReason_ERASED, 200, 257, -1,
		} {
			wantRefused("purge.filter.reason", int32(reason), purge(&sealanev1.DeadLetterFilter{Reason: reason}))
		}
		state := 256 + sealanev1.GenerationState_DEAD_LETTERED
		wantRefused("purge.filter.state", int32(state), purge(&sealanev1.DeadLetterFilter{State: state}))
		resolve := &sealanev1.Resolve{Verdict: 257, Evidence: "none", Filter: &sealanev1.UncertainFilter{}}
		wantRefused("resolve.verdict", 257, &sealanev1.CreateOperationRequest{
			Parameters: &sealanev1.CreateOperationRequest_Resolve{Resolve: resolve},
		})
	})
}
