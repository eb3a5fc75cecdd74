package host

import (
	"testing"
	"time"
)

func TestTimeLimitEndsWithItsLastRequest(t *testing.T) {
	h := &Host{base: t.Context()}
	h.timeLimit(time.Hour).release() // it returns before the loop has started the next
	first, second, longer := h.timeLimit(time.Hour), h.timeLimit(time.Hour), h.timeLimit(2*time.Hour)
	h.closeTimeLimit()
	if first != second || longer == first || h.timeLimit(2*time.Hour) == longer {
		t.Fatal("exactly the requests that begin together with one timeout must share a limit")
	}
	if first.release(); second.ctx.Err() != nil {
		t.Fatal("one request ended another")
	}
	if second.release(); second.ctx.Err() == nil || longer.ctx.Err() != nil {
		t.Fatalf("after the last request: %v; the other limit: %v", second.ctx.Err(), longer.ctx.Err())
	}
}
