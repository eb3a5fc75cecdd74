package host

import (
	"context"
	"sync/atomic"
	"time"
)

// timeLimit is the context of requests that begin together and have the same timeout. Sharing it saves each a timer.
type timeLimit struct {
	ctx     context.Context
	cancel  context.CancelFunc
	timeout time.Duration
	users   atomic.Int32 // the requests, and the loop while it may add more
}

// timeLimit returns the limit of a request that begins now. The caller releases it.
func (h *Host) timeLimit(timeout time.Duration) *timeLimit {
	if h.limit == nil || h.limit.timeout != timeout {
		h.closeTimeLimit()
		h.limit = &timeLimit{timeout: timeout}
		h.limit.ctx, h.limit.cancel = context.WithTimeout(h.base, timeout)
		h.limit.users.Store(1)
	}
	h.limit.users.Add(1)
	return h.limit
}

// closeTimeLimit gives later requests a limit of their own.
func (h *Host) closeTimeLimit() {
	if h.limit != nil {
		h.limit.release()
		h.limit = nil
	}
}

func (l *timeLimit) release() {
	if l.users.Add(-1) == 0 {
		l.cancel()
	}
}
