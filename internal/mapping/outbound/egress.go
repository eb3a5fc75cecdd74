package outbound

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/delivery/dialtrace"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	// examineAfter is the wait between a failed connection and the examination of this node's egress, and between two
	// examinations. The node is not blamed if any connection succeeds in that time.
	examineAfter = 4 * time.Second
	// askEvery is the minimum interval for asking another node to try receivers, unless this node is already suspected.
	askEvery = 20 * time.Second
)

// AskPeer asks another node to test whether it can connect to these receiver addresses. It returns nil if no node ran
// the test.
type AskPeer func(context.Context, *peerv1.TryReceiversRequest) *peerv1.TryReceiversResponse

// egressWatch finds out whether this node's own network is the reason why its receivers cannot be reached.
//
// A receiver may be down for everybody, or admit only some nodes, and neither case should move the cluster's
// leaderships. So the node is at fault only if all of the following hold. None of its connections succeeds. Another
// node can connect to the same receivers. This node also fails to reach the receivers that the other node knows. The
// failures span at least two receiver host names, or come from this node's proxy.
//
// Connections that bypass the proxy succeed while the proxy is down. On a node that has bypasses, successes therefore
// do not excuse a failure of the proxy.
//
// A node that is at fault loses its leaderships and would never connect again by itself, so the watch keeps trying in
// order to notice a recovery.
type egressWatch struct {
	*Carrier
	node    string
	ask     AskPeer
	askedAt time.Time
}

// WatchEgress examines failed connections until ctx ends. It does nothing while there are none.
func (c *Carrier) WatchEgress(ctx context.Context, node string, ask AskPeer) {
	w := &egressWatch{Carrier: c, node: node, ask: ask}
	for again := false; ; {
		if !again {
			select {
			case <-c.dialHistory.failed:
			case <-ctx.Done():
				return
			}
		}
		before := c.dialHistory.successes.Load()
		if wait.Pause(ctx, examineAfter) != nil {
			return
		}
		var fault *peerv1.Fault
		fault, again = w.examine(ctx, before, again)
		c.egressFault.Store(fault)
	}
}

// EgressFault returns the result of the last examination, or nil if it found no fault of this node.
func (c *Carrier) EgressFault() *peerv1.Fault { return c.egressFault.Load() }

// examine checks whether this node is at fault for its failed connections. again says whether to examine once more even
// if no new connection fails.
func (w *egressWatch) examine(ctx context.Context, successes uint64, urgent bool) (fault *peerv1.Fault, again bool) {
	reached, unreached := w.dialHistory.recent()
	if len(unreached) == 0 || !urgent && time.Since(w.askedAt) < askEvery {
		return nil, false
	}
	w.askedAt = time.Now()
	asked := oneForEachHost(unreached, maxTried)
	addresses, namespaces := splitReceivers(asked)
	answer := w.ask(ctx, &peerv1.TryReceiversRequest{Addresses: addresses, Namespaces: namespaces})
	if answer == nil {
		return w.EgressFault(), urgent
	}
	w.dialHistory.noteElsewhere(asked, answer.GetConnected())
	succeeded := func() bool { return w.dialHistory.successes.Load() != successes }
	hasBypasses := len(w.egress.Bypasses) > 0
	if len(answer.GetConnected()) == 0 || succeeded() && !hasBypasses {
		return nil, false
	}
	// The other node can connect where this node cannot, but those receivers may just block this node. Try a wider
	// sample, in which one success shows that this node's egress works.
	samples := slices.Concat(asked, firstFew(reached), receiversOf(answer.GetKnown(), answer.GetKnownNamespaces()))
	proxyDown := false
	for r, outcome := range w.try(ctx, samples) {
		w.dialHistory.note(r, outcome)
		if outcome == dialtrace.ProxyDown && slices.Contains(answer.GetConnected(), r.address) {
			proxyDown = true
		}
	}
	_, unreached = w.dialHistory.recent()
	switch {
	case proxyDown && (hasBypasses || !succeeded()):
		return finding.Fault(finding.EgressDown,
			"node %s cannot use its egress proxy, while another node reaches the receivers", w.node), true
	case succeeded():
		return nil, false
	case len(answer.GetConnected()) >= 2:
		return finding.Fault(finding.EgressDown, "node %s connects to no receiver, while another node does", w.node),
			true
	}
	return nil, len(oneForEachHost(unreached, maxTried)) > len(asked) // the sample found a new host name to ask about
}

// oneForEachHost returns the first receiver for each host name. most limits their number.
func oneForEachHost(receivers []receiver, most int) (out []receiver) {
	seen := map[string]bool{}
	for _, r := range receivers {
		host, _, _ := net.SplitHostPort(r.address) // a dialled address always has a port
		if !seen[host] && len(out) < most {
			seen[host] = true
			out = append(out, r)
		}
	}
	return out
}

// traced returns a context whose connection attempts are recorded in the dial history. After a failure, elsewhere
// reports whether another node is known to reach the same address.
func (d *dialHistory) traced(ctx context.Context, namespace string) (_ context.Context, elsewhere func() bool) {
	var hint atomic.Bool
	return dialtrace.With(ctx, func(address string, outcome dialtrace.Outcome) {
		hint.Store(d.note(receiver{address, namespace}, outcome))
	}), hint.Load
}
