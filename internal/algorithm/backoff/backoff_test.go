package backoff

import (
	"slices"
	"testing"
	"time"
)

func TestNextDoublesUpToTheLimit(t *testing.T) {
	var got []time.Duration
	var pause time.Duration
	for range 5 {
		pause = Next(pause, 3, 20)
		got = append(got, pause)
	}
	if want := []time.Duration{3, 6, 12, 20, 20}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
