package lane

import "github.com/sealane/sealane/policy"

// Readiness is what the leader has verified about a target. It is not in the log, so every target is Recovering again
// under a new leader.
type Readiness uint8

// Readiness values.
const (
	Recovering Readiness = 0 // this leader has not verified the target, or has lost contact with it
	Ready      Readiness = 1 // the target was reached, and matches what the destination pins and declares
	Blocked    Readiness = 2 // the target failed verification, which waiting will not fix
)

var readinessNames = [...]string{"RECOVERING", "READY", "BLOCKED"}

// String gives the name that protos and metrics use.
func (r Readiness) String() string {
	return policy.NameOf(r, readinessNames[:], "READINESS_UNSPECIFIED")
}
