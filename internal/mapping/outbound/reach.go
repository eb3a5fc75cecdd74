package outbound

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/dialtrace"
	"github.com/sealane/sealane/internal/mapping/adapter/httpkind"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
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

// receiver is an address as one namespace dials it.
type receiver struct {
	address string // host:port
	// namespace decides which egress rules apply. It is empty for all namespaces without a rule, which reach the same
	// addresses and therefore share their history.
	namespace string
}

// receiversOf pairs the addresses and namespaces of a peer's message.
func receiversOf(addresses, namespaces []string) []receiver {
	list := make([]receiver, len(addresses))
	for i, address := range addresses {
		list[i].address = address
		if i < len(namespaces) {
			list[i].namespace = namespaces[i]
		}
	}
	return list
}

// splitReceivers is the reverse of receiversOf.
func splitReceivers(list []receiver) (addresses, namespaces []string) {
	for _, r := range list {
		addresses = append(addresses, r.address)
		namespaces = append(namespaces, r.namespace)
	}
	return addresses, namespaces
}

// firstFew returns the first maxTried receivers of a list.
func firstFew(list []receiver) []receiver { return list[:min(len(list), maxTried)] }

// dialHistory is what a node remembers of its recent connections to receivers. Its methods are safe for concurrent use.
type dialHistory struct {
	successes atomic.Uint64 // connections that were made, and requests that ended PUBLISHED
	failed    chan struct{} // wakes WatchEgress when a receiver could not be reached; capacity 1

	mu        sync.Mutex
	reached   map[receiver]time.Time
	unreached map[receiver]time.Time
	elsewhere map[receiver]bool // addresses that this node cannot reach but another node can
}

func newDialHistory() *dialHistory {
	return &dialHistory{
		failed:    make(chan struct{}, 1),
		reached:   map[receiver]time.Time{},
		unreached: map[receiver]time.Time{},
		elsewhere: map[receiver]bool{},
	}
}

// note records the outcome of a connection attempt. After a failure it reports whether another node is known to reach
// the address.
func (d *dialHistory) note(r receiver, outcome dialtrace.Outcome) (elsewhere bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if outcome == dialtrace.Reached {
		d.successes.Add(1)
		delete(d.unreached, r)
		remember(d.reached, r)
		return false
	}
	remember(d.unreached, r)
	wait.Signal(d.failed)
	return d.elsewhere[r]
}

func remember(recent map[receiver]time.Time, r receiver) {
	recent[r] = time.Now()
	if len(recent) > maxRememberedDials {
		delete(recent, newestFirst(recent)[maxRememberedDials])
	}
}

func newestFirst(recent map[receiver]time.Time) []receiver {
	return slices.SortedFunc(maps.Keys(recent), func(a, b receiver) int { return recent[b].Compare(recent[a]) })
}

// recent returns the addresses that were recently reached and those that were not, newest first.
func (d *dialHistory) recent() (reached, unreached []receiver) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := func(_ receiver, at time.Time) bool { return time.Since(at) > dialMemory }
	maps.DeleteFunc(d.reached, old)
	maps.DeleteFunc(d.unreached, old)
	return newestFirst(d.reached), newestFirst(d.unreached)
}

// noteElsewhere records which of the tried addresses another node could connect to.
func (d *dialHistory) noteElsewhere(tried []receiver, connected []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range tried {
		d.elsewhere[r] = slices.Contains(connected, r.address)
	}
	maps.DeleteFunc(d.elsewhere, func(r receiver, _ bool) bool { return d.unreached[r].IsZero() })
}

// try connects to receivers concurrently, through this node's address guard and proxy, and sends them nothing. It
// returns the outcome for each address, except addresses that the guard refused.
func (c *Carrier) try(ctx context.Context, receivers []receiver) map[receiver]dialtrace.Outcome {
	ctx, cancel := context.WithTimeout(bug.WithHandler(ctx, c.bugs), tryWithin)
	defer cancel()
	outcomes := map[receiver]dialtrace.Outcome{}
	var mu sync.Mutex
	var trying bug.Group
	for i, r := range receivers {
		if slices.Contains(receivers[:i], r) {
			continue
		}
		trying.Go(func() {
			c.connectOnce(dialtrace.With(ctx, func(_ string, outcome dialtrace.Outcome) {
				mu.Lock()
				defer mu.Unlock()
				outcomes[r] = outcome
			}), r)
		})
	}
	c.bugs.Run(bug.Send, trying.Wait)
	mu.Lock()
	defer mu.Unlock()
	return maps.Clone(outcomes)
}

// connectOnce opens and closes a plain connection. The trace in ctx learns the result.
func (c *Carrier) connectOnce(ctx context.Context, r receiver) {
	spec, err := json.Marshal(map[string]string{"url": "http://" + r.address + "/"})
	if err != nil {
		return
	}
	t, err := c.adapters.Open(httpkind.Kind{}.Name(), delivery.Source{Namespace: r.namespace, Spec: spec})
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
func (c *Carrier) TryFor(
	ctx context.Context, m *peerv1.TryReceiversRequest,
) (answer *peerv1.TryReceiversResponse, ok bool) {
	last := c.lastPeerTry.Load()
	now := time.Now()
	if last != nil && now.Sub(*last) < peerTryInterval || !c.lastPeerTry.CompareAndSwap(last, &now) {
		return nil, false
	}
	var connected []string
	for r, outcome := range c.try(ctx, firstFew(receiversOf(m.GetAddresses(), m.GetNamespaces()))) {
		if outcome == dialtrace.Reached {
			connected = append(connected, r.address)
		}
	}
	reached, unreached := c.dialHistory.recent()
	known, namespaces := splitReceivers(slices.Concat(firstFew(reached), firstFew(unreached)))
	return &peerv1.TryReceiversResponse{Connected: connected, Known: known, KnownNamespaces: namespaces}, true
}
