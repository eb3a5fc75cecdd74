package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/fault"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/peers"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

// Limits of proposals that wait for a leader. A leadership change takes about two seconds; a client whose submit is held meanwhile sees no error.
const (
	// holdFor is how long a proposal that was certainly not accepted is tried again before its caller is told.
	holdFor = 5 * time.Second
	// holdPause is the time between two tries.
	holdPause = 20 * time.Millisecond
	// maxHeld and maxHeldBytes bound what one group's callers may have waiting.
	maxHeld      = 4096
	maxHeldBytes = 32 << 20
)

// Ref is one group as this node's callers see it, wherever its replicas are: proposals go to the replica here if it leads, else over the
// peer connection to the node that does, and wait a moment while nobody does. It decides nothing: the three answers of a proposal
// are the leader's.
type Ref struct {
	Number uint32
	self   string // this node
	links  func(node string) (*peers.Link, error)
	decode func(*peerv1.CommandResult) (any, error)

	Local atomic.Pointer[replication.Group] // this node's replica, nil without one
	Term  atomic.Uint64                     // the term in which it leads, 0 when it does not
	hint  atomic.Pointer[leaderHint]        // node that was last said to lead
	doubt atomic.Pointer[doubt]             // node that said of itself that it does not

	reported atomic.Uint64 // the newest index whose effects this node has told a caller of

	mu     sync.Mutex
	held   []*proposal
	bytes  int
	waking bool
	closed bool
}

// proposal is a vector of encoded commands on its way to the log. done is called exactly once.
type proposal struct {
	class  replication.Class
	submit bool
	cmds   [][]byte
	until  time.Time       // held back and tried again until then; zero: not at all
	to     string          // the other node that it was sent to last
	gone   <-chan struct{} // closed when nobody waits for the answer any more: it is not tried again then; nil: never
	done   func(results []any, index uint64, err error)
}

func (p *proposal) size() (n int) {
	for _, c := range p.cmds {
		n += len(c)
	}
	return n
}

// propose sends a proposal on its way. It never blocks.
func (g *Ref) propose(p *proposal) {
	fault.Stall(fault.PointPropose)
	select {
	case <-p.gone:
		p.done(nil, 0, replication.ErrContext)
		return
	default:
	}
	node := g.Leader()
	if group := g.Local.Load(); group != nil && (g.Leads() || node == g.self) {
		err := group.ProposeVector(context.Background(), p.class, p.cmds, func(results []any, index uint64, err error) {
			g.answered(p, results, index, err)
		})
		if err != nil {
			g.answered(p, nil, 0, err)
		}
		return
	}
	if node == "" || node == g.self {
		g.answered(p, nil, 0, replication.ErrNotLeader)
		return
	}
	l, err := g.links(node)
	if err != nil {
		g.answered(p, nil, 0, fmt.Errorf("%w: node %s: %w", apierr.ErrLeaderUnreachable, node, err))
		return
	}
	p.to = node
	l.Propose(&outgoing{g, p})
}

// answered ends a proposal, or holds it where it certainly was not accepted and another try may be.
func (g *Ref) answered(p *proposal, results []any, index uint64, err error) {
	if err != nil && !p.until.IsZero() && worthHolding(err) && g.hold(p) {
		return
	}
	fault.Stall(fault.PointReply)
	p.done(results, index, err)
}

// worthHolding tells whether an error says only that nobody could take the proposal at this moment.
func worthHolding(err error) bool {
	if errors.Is(err, replication.ErrMaybeAccepted) {
		return false
	}
	return errors.Is(err, replication.ErrNotLeader) || errors.Is(err, replication.ErrTransferring) || errors.Is(err, apierr.ErrLeaderUnreachable)
}

func (g *Ref) hold(p *proposal) bool {
	if time.Now().After(p.until) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || len(g.held) >= maxHeld || g.bytes+p.size() > maxHeldBytes {
		return false
	}
	g.held = append(g.held, p)
	g.bytes += p.size()
	if !g.waking {
		g.waking = true
		time.AfterFunc(holdPause, g.retry)
	}
	return true
}

// retry tries everything that is held again, in its order.
func (g *Ref) retry() {
	g.mu.Lock()
	held := g.held
	g.held, g.bytes, g.waking = nil, 0, false
	g.mu.Unlock()
	for _, p := range held {
		g.propose(p)
	}
}

// close answers what is held: certainly not accepted.
func (g *Ref) close() {
	g.mu.Lock()
	held := g.held
	g.held, g.bytes, g.closed = nil, 0, true
	g.mu.Unlock()
	for _, p := range held {
		p.done(nil, 0, apierr.ErrDraining)
	}
}

// Waiting is how many proposals are held back.
func (g *Ref) Waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.held)
}

// leaderHint is a node that was said to lead, and when.
type leaderHint struct {
	node string
	at   time.Time
}

// doubt is a node that refused as one that does not lead. For a while, what was heard of others since then is believed before it, whatever the replica here says:
// one that is being filled learns nothing new until it is full, and would name its old leader for minutes.
type doubt struct {
	node      string
	at, until time.Time
}

// doubtFor is how long. Greetings, which tell who leads, come more often.
const doubtFor = 3 * time.Second

// refused notes that a node which was asked as the leader is none.
func (g *Ref) refused(node string) {
	now := time.Now()
	d := &doubt{node, now, now.Add(doubtFor)}
	if old := g.doubt.Load(); old != nil && old.node == node && now.Before(old.until) {
		d.at = old.at
	}
	g.doubt.Store(d)
}

// Leader is the node that leads as far as this node knows: what its own replica says, else what was heard last.
func (g *Ref) Leader() string {
	if group := g.Local.Load(); group != nil {
		return g.believe(group.LeaderNode())
	}
	return g.believe("")
}

// believe chooses between what the replica here says, if anything, and what was heard last.
func (g *Ref) believe(own string) string {
	said := g.hint.Load()
	if said == nil {
		return own
	}
	if own == "" {
		return said.node
	}
	d := g.doubt.Load()
	if d != nil && d.node == own && time.Now().Before(d.until) && said.node != g.self && !said.at.Before(d.at) {
		return said.node
	}
	return own
}

// Leads tells whether the replica here leads and takes proposals.
func (g *Ref) Leads() bool { return g.Term.Load() != 0 }

// heard notes who is said to lead. A replica here knows better, unless the node that it names refuses.
func (g *Ref) heard(node string) {
	if node != "" {
		g.hint.Store(&leaderHint{node, time.Now()})
	}
}

// do proposes one command and waits for its verdict.
func (g *Ref) do(ctx context.Context, class replication.Class, cmd []byte) (any, uint64, error) {
	if err := ctx.Err(); err != nil {
		return nil, 0, fmt.Errorf("%w: %w", replication.ErrContext, err)
	}
	type verdict struct {
		v     any
		index uint64
		err   error
	}
	out := make(chan verdict, 1)
	until := time.Now().Add(holdFor)
	if d, ok := ctx.Deadline(); ok && d.Before(until) {
		until = d
	}
	g.propose(&proposal{class: class, cmds: [][]byte{cmd}, until: until, gone: ctx.Done(), done: func(results []any, index uint64, err error) {
		if err == nil && len(results) != 1 {
			err = fmt.Errorf("%w: %d results for one command", replication.ErrMaybeAccepted, len(results))
		}
		if err != nil {
			out <- verdict{err: err}
			return
		}
		out <- verdict{results[0], index, nil}
	}})
	select {
	case a := <-out:
		return a.v, a.index, a.err
	case <-ctx.Done():
		return nil, 0, fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, ctx.Err())
	}
}

// ReadIndex confirms leadership, here or at the leader, and gives the index that a linearizable read waits for.
func (g *Ref) ReadIndex(ctx context.Context) (uint64, error) {
	for {
		index, err := g.readIndexOnce(ctx)
		if err == nil || ctx.Err() != nil || !worthHolding(err) {
			return index, err
		}
		t := time.NewTimer(holdPause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return 0, err
		}
	}
}

func (g *Ref) readIndexOnce(ctx context.Context) (uint64, error) {
	node := g.Leader()
	if group := g.Local.Load(); group != nil && (g.Leads() || node == g.self) {
		return group.ReadIndex(ctx)
	}
	if node == "" || node == g.self {
		return 0, fmt.Errorf("%w: %w", replication.ErrBarrier, replication.ErrNotLeader)
	}
	l, err := g.links(node)
	if err != nil {
		return 0, fmt.Errorf("%w: %w: %w", replication.ErrBarrier, apierr.ErrLeaderUnreachable, err)
	}
	answer, err := l.Peer().ReadIndex(ctx, &peerv1.ReadIndexRequest{Group: g.Number})
	if err != nil {
		if ctx.Err() == nil {
			g.refused(node)
		}
		return 0, fmt.Errorf("%w: %w: %w", replication.ErrBarrier, apierr.ErrLeaderUnreachable, apierr.PeerError(err)) // asking again is harmless
	}
	return answer.GetIndex(), nil
}

// LinearizableWait is how long a linearizable read waits for a leader to confirm itself when it names no wait of its own.
const LinearizableWait = 5 * time.Second

// NoteReported records that a caller was told of the effects of an index, which the replica here may not have yet.
func (g *Ref) NoteReported(index uint64) {
	for old := g.reported.Load(); old < index && !g.reported.CompareAndSwap(old, index); {
		old = g.reported.Load()
	}
}

// Reported is the index that a read must include so as not to contradict what this node has said.
func (g *Ref) Reported() uint64 { return g.reported.Load() }

// ForgetReported gives up an index that no reachable replica has, so that later reads do not wait for it again.
func (g *Ref) ForgetReported(index uint64) { g.reported.CompareAndSwap(index, 0) }
