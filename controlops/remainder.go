package controlops

import (
	"cmp"
	"fmt"
	"strings"
)

// remainder is what a finished operation, or one of its targets, has left undone.
//
// The control group stores a target's count of refusals as a number, but the example and the count of open messages
// only inside its detail text, and apply derives the operation's detail from those. So that text is a stored format:
// String is its only encoder and Said.remainder its only decoder, and a change to either needs a new apply version.
type remainder struct {
	refused uint64
	example string // of a refusal; empty if there is none to report
	open    uint64 // generations that are still in flight or UNCERTAIN
}

const (
	refusedText = "%d refused, for example: "
	openText    = "%d still in flight or uncertain"
)

// String reports the refusals if there are any, else what is open, else nothing.
func (r remainder) String() string {
	switch {
	case r.example != "":
		return fmt.Sprintf(refusedText, r.refused) + r.example
	case r.open > 0:
		return fmt.Sprintf(openText, r.open)
	}
	return ""
}

// Said is the end of one target of an operation, as the control group stores it.
type Said struct {
	Detail string // as Stage returned it
	Reason string // as Stage returned it; empty unless the target was rejected
	Failed uint64
}

func (s Said) remainder() remainder {
	r := remainder{refused: s.Failed}
	if s.Reason != "" {
		r.example = s.Reason + " " + s.Detail
	} else if example, ok := strings.CutPrefix(s.Detail, fmt.Sprintf(refusedText, s.Failed)); ok {
		r.example = example
	}
	var open uint64
	if _, err := fmt.Sscanf(s.Detail, openText, &open); err == nil {
		r.open = open
	}
	return r
}

// Left describes what all targets of an operation together have left undone: how many items were refused, with an
// example, or how many are still open. If they report neither, it returns the first detail that is not empty.
func Left(targets []Said) string {
	var sum remainder
	var first string
	for _, t := range targets {
		r := t.remainder()
		sum.refused += r.refused
		sum.open += r.open
		sum.example = cmp.Or(sum.example, r.example)
		first = cmp.Or(first, t.Detail)
	}
	return cmp.Or(sum.String(), first)
}
