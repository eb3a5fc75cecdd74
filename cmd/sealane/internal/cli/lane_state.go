package cli

import (
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// LaneState says in a word or two how a destination is doing, as the console does.
func LaneState(l *sealanev1.Lane, verbose Verbosity) string {
	return stateWords(l) + verbose.Detail(" (%s)", l.GetHold())
}

func stateWords(l *sealanev1.Lane) string {
	switch hold := l.GetHold(); {
	case l.GetGate() != sealanev1.Gate_OPEN, hold == sealanev1.SendHold_SWITCHED_OFF, hold == sealanev1.SendHold_PAUSED:
	case l.GetFailing() || l.GetBlocked() != nil || l.GetFailingSince() != nil:
		return "failing"
	case l.GetBehindUncertain() > 0:
		return "needs a decision"
	case hold == sealanev1.SendHold_NOTHING_DUE && l.GetPending() == 0:
		return "ready"
	case hold == sealanev1.SendHold_NOTHING_DUE, hold == sealanev1.SendHold_ORDER_WAIT:
		return "waiting"
	}
	return strings.ToLower(strings.ReplaceAll(l.GetHold().String(), "_", " "))
}
