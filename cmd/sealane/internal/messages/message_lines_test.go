package messages

import (
	"testing"
)

// A rerun with another release must make the same keys.
func TestLineKeysAreStable(t *testing.T) {
	if key, err := newLineKeys("", "events.txt").next([]byte("a")); err != nil || key != "line-802fadfb61f8f32684a49ba8-1" {
		t.Error(key, err)
	}
}
