package queryapi

import (
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestFateOfMessage(t *testing.T) {
	const (
		cancelled = sealanev1.GenerationState_CANCELLED
		dead      = sealanev1.GenerationState_DEAD_LETTERED
		expired   = sealanev1.GenerationState_EXPIRED
		erased    = sealanev1.TerminalReason_ERASED
	)
	for _, c := range []struct {
		state     sealanev1.GenerationState_Value
		reason    sealanev1.TerminalReason_Value
		attempts  uint32
		duplicate bool
		want      sealanev1.Fate_Value
		warns     bool // the explanation says that the receiver may have the message
	}{
		{state: sealanev1.GenerationState_SCHEDULED, want: sealanev1.Fate_WAITING},
		{state: sealanev1.GenerationState_UNCERTAIN, want: sealanev1.Fate_WAITING},
		{state: sealanev1.GenerationState_DELIVERED, duplicate: true, want: sealanev1.Fate_DELIVERED},
		{state: dead, want: sealanev1.Fate_FAILED},
		{state: dead, duplicate: true, want: sealanev1.Fate_FAILED, warns: true},
		{state: expired, want: sealanev1.Fate_EXPIRED},
		{state: expired, duplicate: true, want: sealanev1.Fate_EXPIRED, warns: true},
		{state: cancelled, want: sealanev1.Fate_CANCELLED},
		{state: cancelled, duplicate: true, want: sealanev1.Fate_CANCELLED, warns: true},
		{state: cancelled, reason: sealanev1.TerminalReason_DISCARDED, want: sealanev1.Fate_FAILED},
		{state: cancelled, reason: erased, want: sealanev1.Fate_ERASED},
		{state: cancelled, reason: erased, attempts: 1, want: sealanev1.Fate_ERASED, warns: true},
	} {
		m := &sealanev1.MessageSummary{
			State:             c.state,
			Reason:            c.reason,
			Attempts:          c.attempts,
			PossibleDuplicate: c.duplicate,
		}
		fate, explanation := fateOfMessage(m, false)
		if fate != c.want {
			t.Errorf("%v: got %s, want %s", m, fate, c.want)
		}
		if strings.Contains(explanation, "receiver may have") != c.warns {
			t.Errorf("%v: got %q, want a warning: %t", m, explanation, c.warns)
		}
	}
}
