package memory

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// SmallBytes is the size up to which a request is read, or a response is built, without reserving memory first. A
	// connection's own buffers are already that large, so a reservation would save little.
	SmallBytes = 32 << 10
	// itemBytes is the overhead counted for each message of a request: its records and its result.
	itemBytes = 512
	// reserveWait is how long a call waits for memory before it is refused.
	reserveWait = 2 * time.Second
	// slowAfter is how long a body may take to arrive before its reservation moves to the memory budget for slow
	// requests.
	slowAfter = 500 * time.Millisecond
	// A request body that arrives steadily does not count as slow: it gets another slowAfter if at least
	// 1/progressParts of it, and at least 8*SmallBytes, arrived during the last one.
	progressParts = 32
	// responseCountsFor is the longest that a response counts against the memory budget for responses, so that clients
	// which do not read their responses cannot block other clients.
	responseCountsFor = 5 * time.Second
)

// reservation is a number of bytes held in one memory budget. The zero value holds nothing.
type reservation struct {
	budget *Budget
	bytes  int64
}

func (r *reservation) resize(bytes int64) {
	if r.budget != nil && bytes != r.bytes {
		r.budget.charge(bytes - r.bytes)
		r.bytes = bytes
	}
}

func (r *reservation) release() {
	r.resize(0)
	r.budget = nil
}

// Call tracks the memory reservations of one API call, which has at most one request and one response at a time. The
// methods that services use accept a nil Call, which stands for a call from within the process.
type Call struct {
	node     *Node
	wait     time.Duration
	write    bool
	progress atomic.Int64 // bytes of the body read since the last check

	mu       sync.Mutex
	request  reservation
	arriving *time.Timer // checks whether a large body arrives too slowly; set between Expect and Arrived
	refusal  error       // why the body was cut off
	response *Response
	ended    bool
}

type callKey struct{}

// Begin starts a call, which the caller must End. write says that it submits or publishes. A streaming call is not
// refused but waits, so that flow control slows its client down.
func (n *Node) Begin(ctx context.Context, write, streaming bool) (context.Context, *Call) {
	c := &Call{node: n, write: write, wait: reserveWait}
	if streaming {
		c.wait = forever
	}
	return context.WithValue(ctx, callKey{}, c), c
}

// CallOf returns the call of a context, or nil.
func CallOf(ctx context.Context) *Call {
	c, _ := ctx.Value(callKey{}).(*Call)
	return c
}

// Expect reserves memory for a request body of at most the given size, before the body is read. A body that arrives
// slowly is moved to the budget for slow requests. If that budget is full, abort is called on another goroutine. abort
// must make the read fail, and must not use the Call.
func (c *Call) Expect(ctx context.Context, bytes int64, abort func(error)) error {
	if bytes <= SmallBytes {
		return nil
	}
	if err := c.move(ctx, &c.node.large, bytes, c.wait); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(slowAfter, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.arriving != timer || c.ended {
			return
		}
		if c.progress.Swap(0) >= max(bytes/progressParts, 8*SmallBytes) {
			timer.Reset(slowAfter)
			return
		}
		c.request.release()
		c.refusal = c.node.slow.TryReserve(bytes)
		if c.refusal != nil {
			abort(c.refusal)
			return
		}
		c.request = reservation{&c.node.slow, bytes}
	})
	c.arriving = timer
	return nil
}

// Progress records that more bytes of the request body were read.
func (c *Call) Progress(bytes int) { c.progress.Add(int64(bytes)) }

// Arrived records that the request body was read completely, with its real size, and reserves memory for processing it.
// The body may be decoded if Arrived returns nil.
func (c *Call) Arrived(ctx context.Context, bytes int64) error {
	c.mu.Lock()
	if c.arriving != nil {
		c.arriving.Stop()
		c.arriving = nil
	}
	c.request.resize(bytes)
	held, refusal := c.request.budget, c.refusal
	c.mu.Unlock()
	switch {
	case refusal != nil || held == &c.node.large:
		return refusal
	// A slow body waits without a timeout. Its memory is already counted, and a refusal would waste a long upload.
	case held == &c.node.slow:
		return c.move(ctx, &c.node.large, bytes, forever)
	case bytes > SmallBytes:
		return c.move(ctx, &c.node.large, bytes, c.wait)
	// Small requests are limited only if they submit or publish. Acks and administration must work during an overload.
	case c.write:
		return c.move(ctx, &c.node.small, bytes, c.wait)
	}
	return nil
}

// Refusal returns the error with which a slow request body was cut off because the memory budget for slow requests was
// full, or nil. See Expect.
func (c *Call) Refusal() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refusal
}

// move reserves bytes for the request in the memory budget to, and then releases the request's earlier reservation.
func (c *Call) move(ctx context.Context, to *Budget, bytes int64, wait time.Duration) error {
	if err := to.reserve(ctx, bytes, wait); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.request.release()
	if c.ended { // a stream's reader can outlive its handler
		to.Release(bytes)
		return context.Canceled
	}
	c.request = reservation{to, bytes}
	return nil
}

// Decoded is called once the request has been decoded. It releases the request's memory reservation unless the call
// submits or publishes, because other calls may go on to wait for a long time.
func (c *Call) Decoded() {
	if c != nil && !c.write {
		c.TakeRequest(0)()
	}
}

// TakeRequest transfers the reservation of the last request to the caller, and enlarges it by the overhead of the
// request's items. The caller must call release.
func (c *Call) TakeRequest(items int) (release func()) {
	if c == nil {
		return func() {}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.request
	c.request = reservation{}
	r.resize(r.bytes + int64(items)*itemBytes)
	return r.release
}

// End releases the reservations that were not transferred by TakeRequest or TakeResponse.
func (c *Call) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	c.request.release()
	c.response.Release()
}
