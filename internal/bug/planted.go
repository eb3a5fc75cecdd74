package bug

import (
	"bytes"
	"errors"
	"slices"
	"strings"
)

// Planted names a bug that a test has planted in a node. It is empty in every other node.
type Planted string

// The bugs that can be planted. Each strikes only work whose data contains Trigger.
const (
	ApplyError   Planted = "apply-error"   // a shard's apply returns an error when it stores the data
	ApplyPanic   Planted = "apply-panic"   // it panics instead
	ControlError Planted = "control-error" // the control group's apply returns an error when it stores the data
	SendPanic    Planted = "send-panic"    // an adapter panics right before it writes the payload
	CallPanic    Planted = "call-panic"    // a submit panics after it has proposed the payload
	RelayPanic   Planted = "relay-panic"   // the relay panics when it queues the payload for a subscription
	HostPanic    Planted = "host-panic"    // a host's loop panics when it claims the payload
)

// Trigger sets off a planted bug. It is valid in a payload, and as a name.
const Trigger = "planted-bug"

// ErrPlanted is the error of a planted bug, or the value of its panic.
var ErrPlanted = errors.New("a test has planted this bug")

// Strikes reports whether the given bug is the planted one, and data sets it off.
func (p Planted) Strikes(bug Planted, data []byte) bool {
	return p == bug && bytes.Contains(data, []byte(Trigger))
}

// Panic panics if the given bug strikes.
func (p Planted) Panic(bug Planted, data []byte) {
	if p.Strikes(bug, data) {
		panic(ErrPlanted)
	}
}

// CheckLog returns the first line of a node's log that reports a bug, as an error. It passes over planted bugs, and
// over lines that contain one of the expected texts. Every harness that starts nodes fails its test for that error.
func CheckLog(log string, expected ...string) error {
	for line := range strings.Lines(log) {
		has := func(text string) bool { return strings.Contains(line, text) }
		reportsBug := has(Message) || has(FatalMessage)
		if reportsBug && !has(ErrPlanted.Error()) && !slices.ContainsFunc(expected, has) {
			return errors.New("a node has met a bug: " + strings.NewReplacer(`\n`, "\n", `\t`, "\t").Replace(line))
		}
	}
	return nil
}
