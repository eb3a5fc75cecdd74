package messages

import (
	"cmp"
	"fmt"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/stream"
)

// remedies says what a person can do about a message's wait and its last error, if anything. w is nil for a message
// that has ended.
func remedies(w *sealanev1.Waiting, destination, errorClass string) (list []string) {
	if advice := failure.Advice(cmp.Or(w.GetLaneError().GetErrorClass(), errorClass)); advice != "" {
		list = append(list, advice)
	}
	suggest := func(command, name, effect string) {
		list = append(list, fmt.Sprintf("`sealane %s` %s", fmt.Sprintf(command, cli.Printable(name)), effect))
	}
	for _, s := range w.GetStops() {
		if remedy := cli.StopRemedy(s); remedy != "" {
			list = append(list, remedy)
		}
	}
	switch w.GetCause() {
	case sealanev1.WaitCause_ORDERING_KEY:
		suggest("message get %s", w.GetBehindMessageId(), "says what that one waits for")
	case sealanev1.WaitCause_CONSUMER:
		suggest("subscription status %s", groupOf(destination), "says whether a consumer reads")
	case sealanev1.WaitCause_RETRY, sealanev1.WaitCause_CIRCUIT:
		if !stream.IsKey(destination) {
			suggest("recover %s --since 0s --reason TEXT", destination, "sends what still waits, after a repair")
		}
	}
	return list
}

// lastErrorClass returns the error that stopped a message or its last attempt. It is empty after a delivery.
func lastErrorClass(m *sealanev1.Message) string {
	generations := m.GetGenerations()
	if len(generations) == 0 || m.GetState() == sealanev1.GenerationState_DELIVERED {
		return ""
	}
	return cmp.Or(generations[len(generations)-1].GetLaneError().GetErrorClass(),
		lastAttempt(m).GetOutcome().GetEvidence().GetErrorClass())
}
