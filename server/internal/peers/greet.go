package peers

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/server/internal/apierr"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

// Pace of the greetings between nodes: who is there, who leads what, what time it is.
const (
	greetEvery   = time.Second
	greetTimeout = 2 * time.Second
	// reachableFor is how long after the last greeting a node counts as reachable.
	reachableFor = 5 * time.Second
)

// contact is whether a recorded replica answers this process. The control group's leader asks everybody for it before it believes that a node is
// gone.
type contact struct {
	replica  string
	answered bool      // now or earlier
	silent   time.Time // since when it has not; zero: it answered when it was last asked
}

// Greeting is what a node said last.
type Greeting struct {
	at     time.Time
	Answer *peerv1.HelloResponse
	Steps  uint64        // of this node's wall clock, before it was compared
	Skew   time.Duration // its wall clock against this node's, at the middle of the call
}

func (g *Greeting) Reachable() bool { return g.Answer != nil && time.Since(g.at) < reachableFor }

// Observer is told what the greetings find.
type Observer struct {
	Leads     func(node string, group uint32) // a node says that it leads a group
	RoundDone func(others []string)           // all other nodes were greeted once more
}

// Greet keeps in touch with the other nodes until the node stops.
func (p *Peers) Greet(ctx context.Context, o Observer) {
	tick := time.NewTicker(greetEvery)
	defer tick.Stop()
	for {
		p.greetAll(ctx, o)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *Peers) greetAll(ctx context.Context, o Observer) {
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	var wg sync.WaitGroup
	others := p.Others()
	for _, node := range others {
		wg.Go(func() {
			l, err := p.Link(node)
			if err != nil {
				return
			}
			steps := p.proc.Stamper.State().Steps
			began, wall := time.Now(), p.proc.Wall()
			answer, err := l.Peer().Hello(ctx, &peerv1.HelloRequest{PeerAddress: p.Address()})
			p.noteReach(node, err)
			p.noteContact(node, answer.GetReplica())
			if outdated := p.Outdated(node, err); outdated != nil {
				p.proc.Fail(outdated)
			}
			if err != nil {
				return // how long since shows in greetings
			}
			if answer.GetRemoved() && answer.GetIncarnation() == p.proc.Incarnation.Load() {
				p.proc.Fail(fmt.Errorf("%w: node %s says so", apierr.ErrRemoved, node)) // it was out of reach when that was recorded
				return
			}
			if answer.GetSuperseded() && answer.GetIncarnation() == p.proc.Incarnation.Load() {
				p.proc.Fail(fmt.Errorf("%w: node %s says so", apierr.ErrTwoProcesses, node)) // the others talk to the later one, so that only they can tell
				return
			}
			middle := wall.Add(time.Since(began) / 2)
			p.noteGreeting(node, Greeting{at: time.Now(), Answer: answer, Steps: steps, Skew: policy.Time(answer.GetWallUnixNanos()).Sub(middle)})
			for _, led := range answer.GetLeads() {
				o.Leads(node, led.GetGroup())
			}
		})
	}
	wg.Wait()
	o.RoundDone(others)
	p.forgetRemoved()
}

// noteReach logs when a node falls silent and when it is back. Raft's own lines about it, one per group and try, are not for operators.
func (p *Peers) noteReach(node string, err error) {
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

// noteContact keeps which replica answered for a node; empty: none did. One whose disk was wiped answers as another than the recorded one.
func (p *Peers) noteContact(node, replica string) {
	known, ok, err := catalog.GetNode(p.state, node)
	if err != nil || !ok {
		return // others, which named the node, reports what is wrong
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.contact[node]
	if c.replica != known.Replica {
		c = contact{replica: known.Replica}
	}
	switch {
	case replica == known.Replica:
		c.answered, c.silent = true, time.Time{}
	case c.silent.IsZero():
		c.silent = time.Now()
	}
	p.contact[node] = c
}

// Contacts are for a report.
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

func (p *Peers) noteGreeting(node string, g Greeting) {
	p.mu.Lock()
	p.greeted[node] = g
	p.mu.Unlock()
}

// Greetings are what every other node said last.
func (p *Peers) Greetings() map[string]Greeting {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.greeted)
}
