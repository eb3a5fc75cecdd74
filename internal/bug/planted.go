package bug

import (
	"bytes"
	"errors"
)

// Planted names a bug that a test has planted in a node. It is empty in every other node.
type Planted string

// The bugs that can be planted. Each strikes only work whose data contains Trigger.
const (
	ApplyError   Planted = "apply-error"   // a shard's apply returns an error when it stores the data
	ApplyPanic   Planted = "apply-panic"   // it panics instead
	ControlError Planted = "control-error" // the control group's apply returns an error when it stores the data
)

// Trigger sets off a planted bug. It is valid in a payload, and as a name.
const Trigger = "planted-bug"

// ErrPlanted is the error of a planted bug, or the value of its panic.
var ErrPlanted = errors.New("a test has planted this bug")

// Strikes reports whether the given bug is the planted one, and data sets it off.
func (p Planted) Strikes(bug Planted, data []byte) bool {
	return p == bug && bytes.Contains(data, []byte(Trigger))
}
