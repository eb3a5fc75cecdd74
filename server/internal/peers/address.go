package peers

import (
	"maps"
	"slices"
	"time"

	"github.com/sealane/sealane/catalog"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

// resolve gives an address at which to try a node now.
func (p *Peers) resolve(node string) (string, bool) {
	recorded := ""
	if known, ok, err := catalog.GetNode(p.state, node); err == nil && ok {
		recorded = known.PeerAddress
	}
	return p.choose(node, recorded)
}

// Learn keeps what another node said about where nodes are.
func (p *Peers) Learn(nodes []*peerv1.NodeInfo) {
	for _, node := range nodes {
		known, _, err := catalog.GetNode(p.state, node.GetId())
		if err == nil && node.GetPeerAddress() != "" {
			p.tell(node.GetId(), hearsay{address: node.GetPeerAddress(), instead: known.PeerAddress})
		}
	}
}

// hearsay is where a node is by the word of another one. It counts until the state here says something else than it did then.
type hearsay struct{ address, instead string }

// attempt counts tries to reach a node that followed each other closely: none came to anything.
type attempt struct {
	at    time.Time
	count int
}

// attemptGap parts the tries of one connection from those of the next.
const attemptGap = 5 * time.Second

// choose gives the addresses that may be right, one after the other: what was heard, what the control group has recorded, what the configuration
// says. All nodes may have moved since any of these was true.
func (p *Peers) choose(node, recorded string) (string, bool) {
	p.naming.Lock()
	defer p.naming.Unlock()
	heard := p.told[node]
	if heard.instead != recorded {
		heard.address = ""
	}
	var known []string
	for _, address := range []string{heard.address, recorded, p.flags[node], p.called[node]} {
		if address != "" && !slices.Contains(known, address) {
			known = append(known, address)
		}
	}
	if len(known) == 0 {
		return "", false
	}
	last, now := p.tried[node], attempt{at: time.Now()}
	if now.at.Sub(last.at) < attemptGap {
		now.count = last.count + 1
	}
	p.tried[node] = now
	return known[now.count%len(known)], true
}

func (p *Peers) tell(node string, what hearsay) {
	p.naming.Lock()
	defer p.naming.Unlock()
	if delete(p.told, node); what.address != what.instead {
		p.told[node] = what
	}
}

// Named are the nodes whose addresses the configuration or another node gave.
func (p *Peers) Named() []string {
	p.naming.Lock()
	defer p.naming.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(p.flags)), maps.Keys(p.told))
}

// NoteCaller keeps where a member of a cluster is that calls this node, which belongs to none.
func (p *Peers) NoteCaller(node, address string) {
	p.naming.Lock()
	defer p.naming.Unlock()
	if len(p.called) < catalog.MaxNodes {
		p.called[node] = address
	}
}

func (p *Peers) Callers() []string {
	p.naming.Lock()
	defer p.naming.Unlock()
	return slices.Sorted(maps.Keys(p.called))
}
