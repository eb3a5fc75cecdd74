package delivery

import "github.com/sealane/sealane/policy"

// UnknownAttempt is an attempt whose outcome is UNKNOWN.
type UnknownAttempt struct {
	Number     uint32
	Checkpoint string
	ErrorClass string // the error class of the attempt's outcome
}

// Finding is the receiver's answer to a probe, or the reason why no answer came.
type Finding struct {
	Answer     policy.ProbeAnswer
	Status     int    // the protocol's status, 0 where there was none
	ErrorClass string // one of the adapter's fixed error classes; empty if the answer was FOUND or ABSENT
	Detail     string // human-readable text that has passed through Clean
	RemoteAddr string
	Attempt    uint32 // number of the attempt that was found; 0 if the receiver cannot tell
	// Details say where the message was found, such as its partition and offset. Only the evidence needs them, so
	// the reports that nodes exchange as JSON leave them out.
	Details []Attribute `json:"-"`
}
