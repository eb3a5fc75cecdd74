package peers

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/contract/cause"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// A network that drops full-size packets, for example because of a wrong MTU, passes small Hello calls but stalls Raft
// appends. To detect that, one Hello every padEvery is padded beyond any packet size. After a failed call the next call
// is small, and once a small call has succeeded the next is padded again. If lostPaddedLimit padded calls fail in a
// row, the link counts as losing large packets.
const (
	padEvery        = 8 * time.Second
	padBytes        = 10 << 10
	lostPaddedLimit = 2
)

var padding = make([]byte, padBytes)

// Heard is the latest report from another node, which came in either its Hello request or its Hello response.
type Heard struct {
	At     time.Time
	Vitals *peerv1.Vitals // nil if it has announced none yet
	Keys   []uint32       // hashes of its cluster keys, from the last vitals that listed any
}

// reach tracks the outcomes of this node's Hello calls to one other node.
type reach struct {
	failingSince time.Time // zero if the last call was answered
	paddedAt     time.Time // when a Hello that was padded to test large packets was last answered
	lostPadded   int       // padded calls that have failed since then
	unknownHost  bool      // the last call failed because DNS does not know the node's name
	tooOld       bool      // the last call failed because the node's release is below the floor
}

// Announce sets the vitals that this node's Hello requests and responses carry.
func (p *Peers) Announce(v *peerv1.Vitals) { p.vitals.Store(v) }

// Vitals returns what was last announced, which may be nil.
func (p *Peers) Vitals() *peerv1.Vitals { return p.vitals.Load() }

// RecordHello records the vitals and the clock from a member's periodic Hello request.
func (p *Peers) RecordHello(node string, m *peerv1.HelloRequest) {
	if m.GetWallUnixNanos() == 0 {
		return
	}
	p.recordVitals(node, m.GetVitals())
	least := time.Duration(m.GetWallUnixNanos() - int64(p.proc.Wall()))
	p.noteSkew(node, skew{at: time.Now(), steps: p.proc.Stamper.State().Steps, least: least, most: unbounded})
}

func (p *Peers) recordVitals(node string, v *peerv1.Vitals) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := Heard{At: time.Now(), Vitals: v, Keys: v.GetKeys()}
	if len(h.Keys) == 0 {
		h.Keys = p.heard[node].Keys
	}
	p.heard[node] = h
}

// Heard returns the latest report of each other node, however old.
func (p *Peers) Heard() map[string]Heard {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.heard)
}

// HeardWithin returns how long a node's latest report counts as its current state.
func (p *Peers) HeardWithin() time.Duration { return config.ScaleTimeout(p.cfg, reachableFor) }

// shouldPad reports whether the next Hello call to a node is padded.
func (p *Peers) shouldPad(node string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.reach[node]
	return r.failingSince.IsZero() && time.Since(r.paddedAt) >= padEvery
}

// recordHelloOutcome records whether a Hello call has succeeded.
func (p *Peers) recordHelloOutcome(node string, began time.Time, padded bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.reach[node]
	switch {
	case err == nil && padded:
		r = reach{paddedAt: began}
	case err == nil:
		r.failingSince = time.Time{}
	case r.failingSince.IsZero():
		r.failingSince = began
	}
	r.unknownHost = err != nil && strings.Contains(err.Error(), "no such host") // gRPC passes on only the text
	r.tooOld = cause.Of(err).Code == cause.TooOld
	if err != nil && padded {
		r.lostPadded++
		// Pad the next call to every other node too. Those results show which end of the link is at fault.
		for other, o := range p.reach {
			o.paddedAt = time.Time{}
			p.reach[other] = o
		}
		r.paddedAt = time.Time{}
	}
	p.reach[node] = r
}

// TooOld returns the nodes that this node refuses because their release is older than the previous one.
func (p *Peers) TooOld() (nodes []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for node, r := range p.reach {
		if r.tooOld {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// checkPacketLoss tests whether a failed Hello call was caused by the loss of large packets. With TLS, such a loss
// stalls the handshake, so that even small calls fail and padding reveals nothing.
func (p *Peers) checkPacketLoss(node string) {
	if p.Network == nil || !p.Network.LosesLargePackets(p.proc.Running, node) {
		return
	}
	p.recordVitals(node, nil)
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.reach[node]
	r.lostPadded = lostPaddedLimit
	p.reach[node] = r
}

// Reach describes the state of this node's Hello calls to the given nodes, for its vitals.
func (p *Peers) Reach(nodes []string) (out []*peerv1.Reach) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, node := range nodes {
		r := p.reach[node]
		m := &peerv1.Reach{Node: node, LosesLarge: r.lostPadded >= lostPaddedLimit, UnknownHost: r.unknownHost}
		if !r.failingSince.IsZero() {
			m.FailingMillis = uint64(time.Since(r.failingSince).Milliseconds())
		}
		if h, ok := p.heard[node]; ok {
			ago := uint64(time.Since(h.At).Milliseconds())
			m.HeardMillis = &ago
		}
		out = append(out, m)
	}
	return out
}

// refusedWithin is how long a node counts as refusing connections after the last refusal. The transport redials well
// within this time.
const refusedWithin = time.Second

func (p *Peers) noteRefusal(node string) {
	p.mu.Lock()
	p.refused[node] = time.Now()
	p.mu.Unlock()
	wait.Signal(p.Refusals)
}

// RefusedBy returns the nodes whose machines refuse connections to their peer ports now.
func (p *Peers) RefusedBy() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.refused, func(node string, at time.Time) bool {
		return time.Since(at) >= refusedWithin || p.heard[node].At.After(at)
	})
	return slices.Sorted(maps.Keys(p.refused))
}

// announceWithin bounds how long a shutdown waits for the other nodes to acknowledge its announcement.
const announceWithin = 200 * time.Millisecond

// AnnounceStop tells the other nodes at once that this node is shutting down, so that they treat its absence as a
// restart.
func (p *Peers) AnnounceStop(ctx context.Context) {
	p.Announce(&peerv1.Vitals{Stopping: true})
	p.HelloNow(ctx, config.ScaleTimeout(p.cfg, announceWithin))
}

// AnnounceExit tells the other nodes that this node has finished waiting, so that none of them counts on it any longer.
// archivedTerms is the field of the same name in peerv1.Vitals.
func (p *Peers) AnnounceExit(ctx context.Context, archivedTerms map[uint32]uint64) {
	p.Announce(&peerv1.Vitals{Stopping: true, Exiting: true, ArchivedTerms: archivedTerms})
	p.HelloNow(ctx, config.ScaleTimeout(p.cfg, announceWithin))
}
