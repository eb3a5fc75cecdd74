package messages

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// A tombstone can prove that a receiver has a message, but never that it does not, since the attempts of earlier
// generations are removed.
func TestStoryOfRemovedMessagePromisesNothing(t *testing.T) {
	for _, state := range []sealanev1.GenerationState_Value{
		sealanev1.GenerationState_STATE_UNSPECIFIED, sealanev1.GenerationState_DEAD_LETTERED,
		sealanev1.GenerationState_CANCELLED, sealanev1.GenerationState_EXPIRED,
	} {
		var out strings.Builder
		m := &sealanev1.Message{Id: "msg_x", State: state,
			Tombstone: &sealanev1.Tombstone{Reason: "PURGE", Actor: "ann", AttemptsUnknown: 2}}
		(&historyPrinter{app: &cli.App{}, w: &out, now: time.Now(), m: m}).printHistory()
		text := out.String()
		if strings.Contains(text, "Safe:") || !strings.Contains(text,
			"Not safe without looking") || !strings.Contains(text, "PURGE, by ann") ||
			!strings.Contains(text, "2 attempts") || strings.Contains(text, "version 0") {
			t.Errorf("%s is told as\n%s", state, text)
		}
	}
}

func TestStoryNamesTheNextProbe(t *testing.T) {
	var out strings.Builder
	m := &sealanev1.Message{State: sealanev1.GenerationState_UNCERTAIN, Generations: []*sealanev1.Generation{{}}}
	(&historyPrinter{app: &cli.App{}, w: &out, m: m, probe: "being asked now"}).next()
	if !strings.Contains(out.String(), "the receiver is being asked now") {
		t.Error(out.String())
	}
}

func TestPossibleDuplicateIsNotCalledUnsent(t *testing.T) {
	var out strings.Builder
	m := &sealanev1.Message{State: sealanev1.GenerationState_SCHEDULED, PossibleDuplicate: true}
	(&historyPrinter{app: &cli.App{}, w: &out, m: m}).safe()
	if !strings.Contains(out.String(), "may already have it") {
		t.Error(out.String())
	}
	m.State = sealanev1.GenerationState_CANCELLED
	if text := stateText(m); !strings.Contains(text, "may already have it") {
		t.Errorf("the state is explained as %q", text)
	}
}

func TestErasedMessageIsNotCalledUnsent(t *testing.T) {
	m := &sealanev1.Message{State: sealanev1.GenerationState_CANCELLED, Reason: sealanev1.TerminalReason_ERASED}
	for _, m.Destination = range []string{"hook", "jobs:workers"} {
		if text := stateText(m); !strings.Contains(text, "may have it") {
			t.Errorf("%s: the state is explained as %q", m.Destination, text)
		}
	}
}

func TestHistoryCountsOmittedAttempts(t *testing.T) {
	var out strings.Builder
	(&historyPrinter{w: &out}).ledger([]*sealanev1.Attempt{{Number: 7}, {Number: 8}, {Number: 927}})
	if text := out.String(); strings.Count(text, "not kept") != 1 || !strings.Contains(text, "918 throttled attempts") {
		t.Errorf("want one gap of 918 attempts:\n%s", text)
	}
}

func TestHistoryOfAResendThatExpired(t *testing.T) {
	var out strings.Builder
	resend := &sealanev1.Generation{LaneError: &sealanev1.LaneError{ErrorClass: "TLS", Detail: "unknown authority"}}
	m := &sealanev1.Message{
		State:             sealanev1.GenerationState_EXPIRED,
		EarlierDeliveryAt: timestamppb.Now(),
		Generations:       []*sealanev1.Generation{resend},
	}
	(&historyPrinter{app: &cli.App{}, w: &out, m: m}).printHistory()
	for _, want := range []string{"the message was delivered at", "the TLS handshake failed: unknown authority", "The receiver has it"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing from\n%s", want, out.String())
		}
	}
}
