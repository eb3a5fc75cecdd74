// Package testscale selects which tests run and at what size, and provides their random seeds.
//
// Tests have four levels, and each includes those before it. A test belongs to make test unless it calls Check, Nightly
// or OnlyFull (level.go). It gives its normal and its full size to Pick (scale.go), and gets seeds from seeds.go.
package testscale

import (
	"fmt"
	"os"
)

const scaleVariable = "SEALANE_TEST_SCALE"

// Full reports whether tests run at their full size. It panics on an unknown scale, because a misspelt one would
// otherwise pass at the normal size.
func Full() bool {
	switch scale := os.Getenv(scaleVariable); scale {
	case "", "normal":
		return false
	case "full":
		return true
	default:
		panic(fmt.Sprintf("%s is %q; it must be normal or full", scaleVariable, scale))
	}
}

// Pick returns the value for the current scale.
func Pick[T any](normal, full T) T {
	if Full() {
		return full
	}
	return normal
}
