package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// endpoint is one address of a node, with its connection and observed health. It is unrelated to a webhook endpoint.
// The fields below addr are guarded by pool.mu.
type endpoint struct {
	addr string
	seed bool // the address was given to Dial, so it is kept even if no node reports it

	id          string    // the node's id; empty while not known
	asked       bool      // the node was asked for its ID since it last failed
	link        link      // nil until the connection is first needed
	failures    int       // consecutive failures; if there are any, other nodes are preferred
	probeAfter  time.Time // after a failure: the earliest time for the next health check
	probing     bool
	lastSuccess time.Time // when a call last succeeded
}

// Backoff before a failed node is probed with a health check call, doubling from the first value to the second. The
// node is used again only after a probe succeeds or when there is no other, because user calls would each have to time
// out on a node that hangs.
const (
	firstProbeDelay   = 200 * time.Millisecond
	longestProbeDelay = 3 * time.Second
	probeWithin       = time.Second
)

// stagger is how long to wait for a connection to one node before also trying the next.
const stagger = 250 * time.Millisecond

// pool keeps the known node addresses with their connections, and chooses the node for each call.
type pool struct {
	open func(addr string) (link, error)
	// probe starts a background health check of the node at e, which ends by calling probed. It is called with mu held,
	// so it must not call back into the pool synchronously.
	probe  func(e *endpoint)
	static bool

	mu      sync.Mutex
	all     []*endpoint // the node addresses that calls may use, those given to Dial first
	retired []*endpoint // nodes that left the cluster: calls under way may still use them
	current *endpoint   // the node that gets the calls which prefer no particular node
	start   int         // random offset into all, so that clients do not all begin at the first address
	closed  bool
}

func newPool(seeds []string, static bool, open func(addr string) (link, error)) *pool {
	p := &pool{open: open, static: static, start: rand.IntN(len(seeds))}
	for _, addr := range seeds {
		p.all = append(p.all, &endpoint{addr: addr, seed: true})
	}
	return p
}

// unreachableError means that no node could be connected to, so nothing was sent. Its status is UNAVAILABLE, or that of
// the context's error.
type unreachableError struct {
	code codes.Code
	text string
	err  error
}

func (e *unreachableError) Error() string              { return e.text }
func (e *unreachableError) Unwrap() error              { return e.err }
func (e *unreachableError) GRPCStatus() *status.Status { return status.New(e.code, e.text) }

var errClosed = errors.New("client: closed")

// openAll creates the gRPC connection object for every node address. Nothing connects yet.
func (p *pool) openAll() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.all {
		if err := p.openLocked(e); err != nil {
			return err
		}
	}
	return nil
}

func (p *pool) openLocked(e *endpoint) (err error) {
	if p.closed {
		return errClosed
	}
	if e.link == nil {
		e.link, err = p.open(e.addr)
	}
	return err
}

// close ends all connections.
func (p *pool) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	if !p.closed {
		p.closed = true
		for _, e := range slices.Concat(p.all, p.retired) {
			if e.link != nil {
				errs = append(errs, e.link.Close())
			}
		}
	}
	return errors.Join(errs...)
}

func (p *pool) size() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.all)
}

// orderLocked lists the node addresses in the order in which to try them: that of the node with the ID want, the
// default one (p.current), then the rest. Failed addresses follow the healthy ones, sorted by the end of their backoff.
// avoid, on which this call has just failed, is last. good is the number of healthy addresses.
//
// orderLocked also starts a health check of each failed address whose backoff has ended.
func (p *pool) orderLocked(want string, avoid *endpoint) (list []*endpoint, good int) {
	now := time.Now()
	list = make([]*endpoint, 0, len(p.all))
	for i := range p.all {
		e := p.all[(i+p.start)%len(p.all)]
		list = append(list, e)
		if e.failures > 0 && !e.probing && !now.Before(e.probeAfter) && p.openLocked(e) == nil {
			e.probing = true
			p.probe(e)
		}
	}
	bad := func(e *endpoint) bool { return e == avoid || e.failures > 0 }
	rank := func(e *endpoint) int {
		switch {
		case e == avoid:
			return 4
		case e.failures > 0:
			return 3
		case want != "" && e.id == want:
			return 0
		case e == p.current:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(list, func(a, b *endpoint) int {
		if c := cmp.Compare(rank(a), rank(b)); c != 0 || rank(a) != 3 {
			return c
		}
		return a.probeAfter.Compare(b.probeAfter)
	})
	for good < len(list) && !bad(list[good]) {
		good++
	}
	return list, good
}

// fastPathLocked is the fast path of choose and acquire. It avoids sorting if the wanted node, or else the current one,
// is healthy and connected.
func (p *pool) fastPathLocked(want string, avoid *endpoint) *endpoint {
	e := p.current
	if want != "" {
		if i := slices.IndexFunc(p.all, func(e *endpoint) bool { return e.id == want }); i >= 0 {
			e = p.all[i]
		}
	}
	if e == nil || e == avoid || e.failures > 0 || e.link == nil || !e.link.ready() {
		return nil
	}
	return e
}

// chooseLocked picks the node for a call. connected reports whether it can take the call at once. A better node that is
// not connected yet starts connecting in the background, since an extra hop is cheaper than waiting.
func (p *pool) chooseLocked(want string, avoid *endpoint) (e *endpoint, list []*endpoint, connected bool, err error) {
	if p.closed {
		return nil, nil, false, errClosed
	}
	if e = p.fastPathLocked(want, avoid); e != nil {
		return e, nil, true, nil
	}
	list, good := p.orderLocked(want, avoid)
	for i, e := range list {
		if err := p.openLocked(e); err != nil {
			return nil, nil, false, err
		}
		if i < good && e.link.ready() {
			if i > 0 {
				list[0].link.startConnecting()
			}
			return e, list, true, nil
		}
	}
	return list[0], list, false, nil
}

// choose picks the node for a call of a Stream, connected or not. An error means that the client is closed, or that
// gRPC has refused to create the connection object.
func (p *pool) choose(want string, avoid *endpoint) (*endpoint, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, _, _, err := p.chooseLocked(want, avoid)
	return e, err
}

// acquire picks a connected node for a call, and waits for a connection if there is none. An *unreachableError means
// that no node could be connected to.
func (p *pool) acquire(ctx context.Context, want string, avoid *endpoint) (*endpoint, error) {
	p.mu.Lock()
	e, list, connected, err := p.chooseLocked(want, avoid)
	p.mu.Unlock()
	switch {
	case err != nil:
		return nil, &unreachableError{code: codes.Canceled, text: err.Error(), err: err}
	case connected:
		return e, nil
	}
	return p.race(ctx, list)
}

// race connects to the listed nodes in order, starting each after a short delay or when the previous one fails, and
// returns the first that is ready.
func (p *pool) race(ctx context.Context, list []*endpoint) (*endpoint, error) {
	inner, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	type result struct {
		e   *endpoint
		err error
	}
	results := make(chan result, len(list))
	next := time.NewTimer(0)
	defer next.Stop()
	errs := make([]string, 0, len(list))
	for started := 0; len(errs) < len(list); {
		select {
		case <-next.C:
			if started < len(list) {
				e := list[started]
				started++
				go func() { results <- result{e, e.link.connect(inner)} }()
				next.Reset(stagger)
			}
		case r := <-results:
			if r.err == nil {
				return r.e, nil
			}
			if ctx.Err() != nil {
				return nil, endedWhileConnecting(ctx, errs)
			}
			p.recordResult(r.e, &unreachableError{code: codes.Unavailable, text: r.err.Error(), err: r.err})
			errs = append(errs, r.e.addr+": "+connectText(r.err))
			next.Reset(0)
		case <-ctx.Done():
			return nil, endedWhileConnecting(ctx, errs)
		}
	}
	text := fmt.Sprintf("none of %d nodes can be reached: %s", len(errs), strings.Join(errs, "; "))
	if len(errs) == 1 {
		_, text, _ = strings.Cut(errs[0], ": ")
	}
	return nil, &unreachableError{code: codes.Unavailable, text: text}
}

func connectText(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "no connection within " + connectWithin.String()
	}
	if e, ok := AsError(err); ok {
		return e.Message
	}
	return err.Error()
}

func endedWhileConnecting(ctx context.Context, errs []string) error {
	text := "no node could be reached in time"
	if len(errs) > 0 {
		text += ": " + strings.Join(errs, "; ")
	}
	return &unreachableError{code: status.FromContextError(ctx.Err()).Code(), text: text, err: ctx.Err()}
}

// answeredRecently reports whether a call to the node at e has succeeded within the last second.
func (p *pool) answeredRecently(e *endpoint) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(e.lastSuccess) < time.Second
}

// probed records the result of a background health check of a failed node.
func (p *pool) probed(e *endpoint, err error) {
	p.recordResult(e, err)
	p.mu.Lock()
	defer p.mu.Unlock()
	e.probing = false
}

// recordResult updates a node's observed health from the result of a call. Only errors that concern the node itself
// count as failures; a refused request does not.
func (p *pool) recordResult(e *endpoint, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		e.lastSuccess = time.Now()
	}
	if !isNodeFailure(err) {
		e.failures = 0
		e.probeAfter = time.Time{}
		p.current = cmp.Or(p.current, e)
		return
	}
	e.probeAfter = time.Now().Add(min(firstProbeDelay<<min(e.failures, 8), longestProbeDelay))
	e.failures++
	e.asked = false
	if p.current == e {
		p.current = nil
	}
}
