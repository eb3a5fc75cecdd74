package streams

import (
	"testing"
	"time"
)

func TestKeepsNamesEachLimit(t *testing.T) {
	for want, got := range map[string]string{
		"all": keeps(0, 0), "100": keeps(100, 0), "720h": keeps(0, 720*time.Hour), "100,30s": keeps(100, 30*time.Second),
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
