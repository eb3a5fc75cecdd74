package peers

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Timing of the periodic Hello calls, in which nodes exchange liveness, leaderships, vitals and
// wall time.
const (
	helloEvery   = time.Second
	helloTimeout = 2 * time.Second
	// reachableFor is how long after its last Hello response a node counts as reachable.
	reachableFor = 5 * time.Second
)

// contact tracks whether a recorded replica answers this process. The control group's leader collects it from all nodes
// before it considers a node gone.
type contact struct {
	replica  string
	answered bool      // the replica has answered this process at least once
	silent   time.Time // since when it has not answered; zero if it answered the last call
}

// HelloResult is a node's latest answer to Hello.
type HelloResult struct {
	until  time.Time // the node counts as reachable until then
	Answer *peerv1.HelloResponse
	Steps  uint64        // how often this node's wall clock had jumped when Skew was measured
	Skew   time.Duration // its wall clock minus this node's, at the middle of the call
	Took   time.Duration // by the call; Skew may be wrong by half of that
}

// Reachable reports whether the node has answered recently.
func (g *HelloResult) Reachable() bool { return g.Answer != nil && time.Now().Before(g.until) }

// Observer receives the results of the periodic Hello calls.
type Observer struct {
	Leads     func(node string, group uint32) // called when a node reports that it leads a Raft group
	RoundDone func(others []string)           // a round of calls to all other nodes has ended
}

// RunHellos calls Hello on all other nodes once a second, until ctx ends.
func (p *Peers) RunHellos(ctx context.Context, o Observer) {
	tick := time.NewTicker(helloEvery)
	defer tick.Stop()
	for {
		p.helloAll(ctx, o)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *Peers) helloAll(ctx context.Context, o Observer) {
	ctx, cancel := context.WithTimeout(ctx, config.ScaleTimeout(p.cfg, helloTimeout))
	defer cancel()
	var wg sync.WaitGroup
	others := p.Others()
	for _, node := range others {
		wg.Go(func() { p.sendHello(ctx, node, o) })
	}
	wg.Wait()
	o.RoundDone(others)
	p.forgetRemoved()
	if p.Network != nil {
		p.Network.Recheck()
	}
}

// sendHello makes one periodic Hello call to a node and records the results. It stops this process if the response says
// that this node was removed or replaced.
func (p *Peers) sendHello(ctx context.Context, node string, o Observer) {
	m := p.helloRequest()
	if p.shouldPad(node) {
		m.Padding = padding
	}
	began := time.Now()
	g, err := p.Hello(ctx, node, m)
	p.recordHelloOutcome(node, began, m.Padding != nil, err)
	if err != nil {
		p.checkPacketLoss(node)
	}
	p.logReachability(node, err)
	p.noteContact(node, g.Answer.GetReplica())
	p.NoteDisk(node, g.Answer.GetDiskLevel())
	if expelled := p.Expelled(node, err); expelled != nil {
		p.proc.Fail(expelled)
	}
	if err != nil {
		return // the node's last HelloResult expires by itself
	}
	member := g.Answer.GetIncarnation() == p.proc.Incarnation.Load()
	if member && g.Answer.GetRemoved() { // this node was unreachable when it was removed
		p.proc.Fail(fmt.Errorf("%w: node %s says so", apierr.ErrRemoved, node))
		return
	}
	// A later process has started as this node. Only the other nodes can know that, since they talk to it.
	if member && g.Answer.GetSuperseded() {
		p.proc.Fail(fmt.Errorf("%w: node %s says so", apierr.ErrTwoProcesses, node))
		return
	}
	p.storeHello(node, g)
	if member {
		p.recordVitals(node, g.Answer.GetVitals())
	}
	for _, led := range g.Answer.GetLeads() {
		o.Leads(node, led.GetGroup())
	}
}

// Hello calls a node, and compares its clock with this node's.
func (p *Peers) Hello(ctx context.Context, node string, m *peerv1.HelloRequest) (HelloResult, error) {
	steps := p.proc.Stamper.State().Steps
	began, wall := time.Now(), p.proc.Wall()
	answer, err := p.Client(node).Hello(ctx, m)
	if err != nil {
		return HelloResult{}, err
	}
	took := time.Since(began)
	most := policy.Time(answer.GetWallUnixNanos()).Sub(wall)
	p.noteSkew(node, skew{at: time.Now(), steps: steps, least: most - took, most: most})
	until := time.Now().Add(p.HeardWithin())
	return HelloResult{until: until, Answer: answer, Steps: steps, Skew: most - took/2, Took: took}, nil
}

// helloRequest builds the request of this node's periodic Hello calls.
func (p *Peers) helloRequest() *peerv1.HelloRequest {
	return &peerv1.HelloRequest{
		PeerAddress:   p.Address(),
		DiskLevel:     p.ownDisk.Load(),
		Vitals:        p.Vitals(),
		WallUnixNanos: int64(p.proc.Wall()),
	}
}

// HelloNow calls Hello on all other nodes outside the periodic rounds, and returns the responses that arrive in time,
// by node.
func (p *Peers) HelloNow(ctx context.Context, timeout time.Duration) map[string]*peerv1.HelloResponse {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers := map[string]*peerv1.HelloResponse{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, node := range p.Others() {
		asking.Go(func() {
			g, err := p.Hello(ctx, node, p.helloRequest())
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[node] = g.Answer
		})
	}
	asking.Wait()
	return answers
}

// logReachability records and logs when a node stops answering and when it answers again. Raft's own log lines, one per
// group and attempt, are too noisy for operators.
func (p *Peers) logReachability(node string, err error) {
	p.mu.Lock()
	was := p.silent[node]
	p.silent[node] = err != nil
	p.mu.Unlock()
	switch {
	case err != nil && !was && p.proc.Running.Err() == nil:
		p.log.Warn("a node is out of reach", "peer", node, "error", apierr.PeerError(err))
	case err == nil && was:
		p.log.Info("a node is in reach again", "peer", node)
	}
}

// noteContact records which replica answered for a node, or "" if none did. A node whose disk was wiped answers with a
// different replica id than the recorded one.
func (p *Peers) noteContact(node, replica string) {
	known, ok, err := catalog.GetNode(p.state, node)
	if err != nil || !ok {
		return // Others, which listed the node, reports the error
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.contact[node]
	if c.replica != known.Replica {
		c = contact{replica: known.Replica}
	}
	switch {
	case replica == known.Replica:
		c.answered = true
		c.silent = time.Time{}
	case c.silent.IsZero():
		c.silent = time.Now()
	}
	p.contact[node] = c
}

// Contacts returns, for each known replica, whether and since when it fails to answer this node. It is part of this
// node's report.
func (p *Peers) Contacts() (out []*peerv1.Contact) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.contact {
		m := &peerv1.Contact{Replica: c.replica, Answered: c.answered}
		if !c.silent.IsZero() {
			m.SilentMillis = uint64(time.Since(c.silent).Milliseconds())
		}
		out = append(out, m)
	}
	return out
}

func (p *Peers) storeHello(node string, g HelloResult) {
	p.mu.Lock()
	p.lastHello[node] = g
	p.mu.Unlock()
}

// LastHellos returns the latest Hello response of every other node.
func (p *Peers) LastHellos() map[string]HelloResult {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.lastHello)
}

// ReachesMajority reports whether this node, together with the nodes that answered its last Hello calls, is a majority
// of the cluster.
func (p *Peers) ReachesMajority() bool {
	others, reached := p.Others(), 1
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, node := range others {
		if !p.silent[node] {
			reached++
		}
	}
	return 2*reached > len(others)+1
}
