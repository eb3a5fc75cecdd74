package input

import (
	"testing"
	"time"
)

func TestAbout(t *testing.T) {
	for d, want := range map[time.Duration]string{
		186156 * time.Second:    "about 2 days",
		40 * time.Hour:          "about 40h",
		25 * time.Hour:          "about 24h",
		90 * time.Minute:        "about 1h30m",
		127 * time.Second:       "about 2m",
		1500 * time.Millisecond: "about 1.5s",
		0:                       "about 0s",
	} {
		if got := About(d); got != want {
			t.Errorf("%s is %q, want %q", d, got, want)
		}
	}
}
