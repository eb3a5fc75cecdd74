package kubernetes

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sleep := func(duration string) error {
			c := sleepCommand()
			c.SetContext(t.Context())
			return c.RunE(c, []string{duration})
		}
		start := time.Now()
		if err := sleep("10s"); err != nil || time.Since(start) != 10*time.Second {
			t.Errorf("10s took %s: %v", time.Since(start), err)
		}
		for _, wrong := range []string{"10", "-1s", "61m", ""} {
			if err := sleep(wrong); err == nil || !strings.Contains(err.Error(), "want 0s to 1h") {
				t.Errorf("%q: %v", wrong, err)
			}
		}
	})
}
