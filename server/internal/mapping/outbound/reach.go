package outbound

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/delivery"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/dialtrace"
	"github.com/sealane/sealane/server/internal/base/wait"
	"github.com/sealane/sealane/server/internal/mapping/adapter/httpkind"
)

const (
	// maxRememberedDials bounds how many reached and how many unreached addresses are remembered. dialMemory is how
	// long each is remembered.
	maxRememberedDials = 16
	dialMemory         = 10 * time.Minute
	// maxTried bounds the receivers that one node tries for another at a time.
	maxTried = 4
	// tryWithin is the timeout for testing connections to receivers. It is long enough to detect a proxy that hangs.
	tryWithin = 4500 * time.Millisecond
	// peerTryInterval is the minimum time between two connection tests on behalf of other nodes.
	peerTryInterval = time.Second
)

// dialHistory is what a node remembers of its recent connections to receivers. Its methods are safe for concurrent use.
type dialHistory struct {
	successes atomic.Uint64 // connections that were made, and requests that ended PUBLISHED
	failed    chan struct{} // wakes WatchEgress when a receiver could not be reached; capacity 1

	mu        sync.Mutex
	reached   map[string]time.Time
	unreached map[string]time.Time
	proxyDown bool            // the egress proxy was down at the last connection attempt
	elsewhere map[string]bool // addresses that this node cannot reach but another node can
}

func newDialHistory() *dialHistory {
	return &dialHistory{
		failed:    make(chan struct{}, 1),
		reached:   map[string]time.Time{},
		unreached: map[string]time.Time{},
		elsewhere: map[string]bool{},
	}
}

// note records the outcome of a connection attempt. After a failure it reports whether another node is known to reach
// the address.
func (d *dialHistory) note(address string, outcome dialtrace.Outcome) (elsewhere bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.proxyDown = outcome == dialtrace.ProxyDown
	if outcome == dialtrace.Reached {
		d.successes.Add(1)
		delete(d.unreached, address)
		remember(d.reached, address)
		return false
	}
	remember(d.unreached, address)
	wait.Signal(d.failed)
	return d.elsewhere[address]
}

func remember(recent map[string]time.Time, address string) {
	recent[address] = time.Now()
	if len(recent) > maxRememberedDials {
		delete(recent, newestFirst(recent)[maxRememberedDials])
	}
}

func newestFirst(recent map[string]time.Time) []string {
	return slices.SortedFunc(maps.Keys(recent), func(a, b string) int { return recent[b].Compare(recent[a]) })
}

// recent returns the addresses that were recently reached and those that were not, newest first, and whether the proxy
// was down at the last attempt.
func (d *dialHistory) recent() (reached, unreached []string, proxyDown bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := func(_ string, at time.Time) bool { return time.Since(at) > dialMemory }
	maps.DeleteFunc(d.reached, old)
	maps.DeleteFunc(d.unreached, old)
	return newestFirst(d.reached), newestFirst(d.unreached), d.proxyDown
}

// noteElsewhere records which of the tried addresses another node could connect to.
func (d *dialHistory) noteElsewhere(tried, connected []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, address := range tried {
		d.elsewhere[address] = slices.Contains(connected, address)
	}
	maps.DeleteFunc(d.elsewhere, func(address string, _ bool) bool { return d.unreached[address].IsZero() })
}

// try connects to receivers concurrently, through this node's address guard and proxy, and sends them nothing. It
// returns the outcome for each address, except addresses that the guard refused.
func (c *Carrier) try(ctx context.Context, addresses []string) map[string]dialtrace.Outcome {
	ctx, cancel := context.WithTimeout(bug.WithHandler(ctx, c.bugs), tryWithin)
	defer cancel()
	outcomes := map[string]dialtrace.Outcome{}
	var mu sync.Mutex
	var trying bug.Group
	for _, address := range addresses {
		trying.Go(func() {
			c.connectOnce(dialtrace.With(ctx, func(_ string, outcome dialtrace.Outcome) {
				mu.Lock()
				defer mu.Unlock()
				outcomes[address] = outcome
			}), address)
		})
	}
	c.bugs.Run(bug.Send, trying.Wait)
	mu.Lock()
	defer mu.Unlock()
	return maps.Clone(outcomes)
}

// connectOnce opens and closes a plain connection. The trace in ctx learns the result.
func (c *Carrier) connectOnce(ctx context.Context, address string) {
	spec, err := json.Marshal(map[string]string{"url": "http://" + address + "/"})
	if err != nil {
		return
	}
	t, err := c.adapters.OpenSource(httpkind.Kind{}.Name(), delivery.Source{Spec: spec})
	if err != nil {
		return
	}
	defer t.Close()
	if conn, err := t.Connect(ctx); err == nil {
		conn.Release()
	}
}

// TryFor tests connections to receivers on behalf of another node. It returns the addresses that accepted a connection,
// and other addresses that this node has dialled recently. ok is false if the previous test was less than
// peerTryInterval ago.
func (c *Carrier) TryFor(ctx context.Context, addresses []string) (connected, known []string, ok bool) {
	last := c.lastPeerTry.Load()
	now := time.Now()
	if last != nil && now.Sub(*last) < peerTryInterval || !c.lastPeerTry.CompareAndSwap(last, &now) {
		return nil, nil, false
	}
	for address, outcome := range c.try(ctx, addresses[:min(len(addresses), maxTried)]) {
		if outcome == dialtrace.Reached {
			connected = append(connected, address)
		}
	}
	reached, unreached, _ := c.dialHistory.recent()
	return connected, slices.Concat(reached[:min(len(reached), maxTried)], unreached[:min(len(unreached), maxTried)]),
		true
}
