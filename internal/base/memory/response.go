package memory

import (
	"context"
	"sync"
	"time"
)

// Response is the memory reservation of one response. It lasts from before the response is built until it is written,
// or for responseCountsFor at most. A nil Response holds nothing.
type Response struct {
	mu       sync.Mutex
	reserved reservation
	expiry   *time.Timer
}

// newResponse returns a Response that owns bytes which the caller has already taken from the memory budget for
// responses.
func (n *Node) newResponse(bytes int64) *Response {
	r := &Response{reserved: reservation{&n.responses, bytes}}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expiry = time.AfterFunc(responseCountsFor, r.Release)
	return r
}

// Release returns the response's memory to the budget. It may be called more than once.
func (r *Response) Release() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expiry.Stop()
	r.reserved.release()
}

// ReserveResponse reserves memory for a response of the estimated size before it is built. It replaces any earlier
// estimate.
func (c *Call) ReserveResponse(ctx context.Context, bytes int64) error {
	if c == nil {
		return nil
	}
	c.setResponse(nil)
	if bytes <= SmallBytes {
		return nil
	}
	if err := c.node.responses.reserve(ctx, bytes, c.wait); err != nil {
		return err
	}
	c.setResponse(c.node.newResponse(bytes))
	return nil
}

// TakeResponse replaces the estimate with the real size of the response. The caller releases the result once the
// response is written. The result is nil for a response of at most SmallBytes.
func (c *Call) TakeResponse(bytes int64) *Response {
	if c == nil {
		return nil
	}
	defer c.setResponse(nil)
	if bytes <= SmallBytes {
		return nil
	}
	c.node.responses.charge(bytes)
	return c.node.newResponse(bytes)
}

func (c *Call) setResponse(r *Response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.response.Release()
	c.response = r
}
