package wording

import (
	"strings"
	"testing"
)

func TestListCountsTheItemsBeyondItsLimit(t *testing.T) {
	for items, want := range map[string]string{
		"":          "",
		"a":         "a",
		"a b":       "a, b",
		"a b c":     "a, b and 1 more",
		"a b c d e": "a, b and 3 more",
	} {
		if got := List(strings.Fields(items), 2); got != want {
			t.Errorf("List(%q, 2) = %q, want %q", items, got, want)
		}
	}
}
