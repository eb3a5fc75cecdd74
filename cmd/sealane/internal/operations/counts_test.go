package operations

import (
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestDryRunOfAKindWithoutWording(t *testing.T) {
	saved := wordings["purge"]
	delete(wordings, "purge")
	defer func() { wordings["purge"] = saved }()

	var out strings.Builder
	err := finish(&cli.App{Out: &out}, &sealanev1.Operation{
		State:      sealanev1.OperationState_COMPLETED,
		Parameters: &sealanev1.Operation_Purge{Purge: &sealanev1.Purge{DryRun: true}},
		Progress:   &sealanev1.OperationProgress{Matched: 3, Applied: 2},
	})
	if want := "2 of 3 items would be changed"; err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("got %q, %v; want %q", &out, err, want)
	}
}

func TestCancellationExplainsRestoredMessages(t *testing.T) {
	var out strings.Builder
	printCounts(&cli.App{Out: &out}, &sealanev1.Operation{
		State:      sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING,
		Parameters: &sealanev1.Operation_CancelMessages{CancelMessages: &sealanev1.CancelMessages{}},
		Progress:   &sealanev1.OperationProgress{Matched: 4, Applied: 1, Failed: 3},
		Error:      &status.Status{Message: "3 were refused"},
		Targets:    []*sealanev1.OperationTarget{{Refusals: []*sealanev1.OperationCount{{Reason: "TOO_LATE", Count: 3}}}},
	})
	if !strings.Contains(out.String(), "restored from a backup") {
		t.Error(out.String())
	}
}

func TestCancelledWorkDoesNotLookComplete(t *testing.T) {
	for _, reached := range []uint64{0, 38} {
		op := &sealanev1.Operation{
			State:      sealanev1.OperationState_CANCELLED,
			Parameters: &sealanev1.Operation_Replay{Replay: &sealanev1.Replay{}},
			Progress:   &sealanev1.OperationProgress{Matched: reached, Applied: reached},
		}
		var out strings.Builder
		printCounts(&cli.App{Out: &out}, op)
		if text := out.String(); !strings.Contains(text, "more may remain") || strings.Contains(text, "nothing to do") {
			t.Errorf("after %d messages, the result is %q", reached, text)
		}
		if text := appliedText(op); strings.Contains(text, " of ") {
			t.Errorf("the progress claims a total: %q", text)
		}
		op.Progress.Total = 100
		printCounts(&cli.App{Out: &out}, op)
		if !strings.Contains(out.String(), " of 100 messages") {
			t.Errorf("the result lacks the known total: %q", out.String())
		}
	}
}

func TestEachKindOfRefusalGetsAdvice(t *testing.T) {
	refusals := []*sealanev1.OperationCount{
		{Reason: "ALLOW_DUPLICATE_REQUIRED", Count: 2}, {Reason: "SUBSCRIPTION_NOT_FOUND", Count: 1},
	}
	var out strings.Builder
	printDetails(&cli.App{Out: &out}, &sealanev1.Operation{
		State:      sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING,
		Parameters: &sealanev1.Operation_Replay{Replay: &sealanev1.Replay{}},
		Targets:    []*sealanev1.OperationTarget{{Refusals: refusals}},
	})
	for _, want := range []string{"--allow-duplicate", "a deleted group"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in\n%s", want, &out)
		}
	}
}

func TestSweepThatCancelsNothingSaysWhatItLeaves(t *testing.T) {
	op := &sealanev1.Operation{
		State:      sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING,
		Parameters: &sealanev1.Operation_CancelMessages{CancelMessages: &sealanev1.CancelMessages{AllNamespaces: true}},
		Error:      &status.Status{Message: "acme/hook: 1 still in flight or uncertain"},
	}
	var out strings.Builder
	printCounts(&cli.App{Out: &out}, op)
	if text := out.String(); strings.Contains(text, "nothing to do") || !strings.Contains(text, "acme/hook") || failureOf(op) == nil {
		t.Errorf("%s%v", text, failureOf(op))
	}
}

func TestOnlyAPlainCancellationWarnsOfUncertainMessages(t *testing.T) {
	for eventType, want := range map[string]bool{"": true, "paid": false} {
		p := &sealanev1.CancelMessages{AllDestinations: true, IncludeHeld: true, EventType: eventType}
		var out strings.Builder
		printCounts(&cli.App{Out: &out}, &sealanev1.Operation{
			State:      sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING,
			Parameters: &sealanev1.Operation_CancelMessages{CancelMessages: p},
		})
		if strings.Contains(out.String(), "uncertain") != want {
			t.Errorf("with the event type %q:\n%s", eventType, &out)
		}
	}
}
