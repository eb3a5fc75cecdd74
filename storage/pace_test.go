package storage

import (
	"testing"
	"time"
)

func TestSyncPause(t *testing.T) {
	for _, c := range []struct {
		runnable, cores int
		want            time.Duration
	}{{0, 2, 0}, {7, 2, 0}, {8, 2, time.Millisecond}, {100, 32, 0}, {5000, 2, longestPause}} {
		if got := pauseFor(c.runnable, c.cores); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
	if got := syncPause(); got > longestPause { // it panics if the runtime drops the metric
		t.Error(got)
	}
}
