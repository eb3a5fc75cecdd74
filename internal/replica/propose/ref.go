package propose

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Limits of proposals that wait for a leader. A leadership change takes about two seconds; a client whose submit is
// parked meanwhile sees no error.
const (
	// retryFor is how long a proposal that was certainly not accepted is retried before it fails.
	retryFor = 5 * time.Second
	// retryPause is the time between two tries.
	retryPause = 20 * time.Millisecond
	// maxParked and maxParkedBytes bound what one group's callers may have waiting.
	maxParked      = 4096
	maxParkedBytes = 32 << 20
)

// Ref routes proposals to one group, wherever its replicas are. They go to the local replica if it leads, otherwise
// over the peer connection to the leader, and wait briefly while there is none. Ref decides nothing: whether a proposal
// was accepted, not accepted or maybe accepted comes from the leader.
type Ref struct {
	Number uint32
	self   string // this node
	links  func(node string) (*peers.Link, error)
	// diskLevel returns the disk level that applies to the shard. It is nil for the control group, which refuses
	// nothing for lack of space.
	diskLevel func(*Ref) disk.Level
	overgrown atomic.Pointer[[]string] // see RefuseNamespaces; nil if there are none

	Local         atomic.Pointer[replication.Group]  // this node's replica, nil without one
	Host          atomic.Pointer[host.Host]          // that replica's, in a shard
	Term          atomic.Uint64                      // the term in which it leads, 0 when it does not
	FailedAt      atomic.Pointer[peerv1.FailedEntry] // the entry at which the whole shard has stopped, or nil
	hint          atomic.Pointer[leaderHint]         // the node last reported as the leader
	refusedLeader atomic.Pointer[refusedLeader]      // the node that last refused as not leading

	reported atomic.Uint64 // the newest index whose effects this node has reported to a caller

	mu     sync.Mutex
	parked []*proposal
	bytes  int
	waking bool
	closed bool
}

// NewRef returns the route to a group for the node self. links finds the connection to another node.
func NewRef(number uint32, self string, links func(node string) (*peers.Link, error)) *Ref {
	return &Ref{Number: number, self: self, links: links}
}

// Quarantined reports whether this node has a replica of the group whose state is known to be wrong.
func (g *Ref) Quarantined() bool {
	local := g.Local.Load()
	return local != nil && local.Quarantined()
}

// Failure returns an error that wraps bug.ErrShardFailed if the shard has failed, and otherwise nil. Any tenant may see
// the error, so it does not say whose command is at fault.
func (g *Ref) Failure() error {
	if g.FailedAt.Load() == nil || g.Leads() {
		return nil
	}
	return fmt.Errorf("shard %d %w", g.Number-1, bug.ErrShardFailed)
}

// proposal is a vector of encoded commands on its way to the log. done is called exactly once.
type proposal struct {
	class  replication.Class
	submit bool
	cmds   [][]byte
	until  time.Time       // deadline for waiting for a leader and retrying; zero: no retries
	to     string          // the other node that it was sent to last
	gone   <-chan struct{} // closed when nobody waits for the answer, which ends the retries; nil: never
	done   func(results []any, index uint64, err error)
}

// newProposal returns a proposal that waits for a leader for retryFor, or until ctx ends.
func newProposal(
	ctx context.Context, class replication.Class, cmds [][]byte, done func([]any, uint64, error),
) *proposal {
	until := time.Now().Add(retryFor)
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(until) {
		until = deadline
	}
	return &proposal{class: class, cmds: cmds, until: until, gone: ctx.Done(), done: done}
}

func (p *proposal) size() (n int) {
	for _, c := range p.cmds {
		n += len(c)
	}
	return n
}

// Propose sends encoded commands to the leader without blocking. done is called once, possibly before Propose returns,
// with one result per command or an error. done may run on a goroutine of the Raft log, so it must be cheap.
func (g *Ref) Propose(ctx context.Context, class replication.Class, cmds [][]byte, done func([]any, uint64, error)) {
	g.propose(newProposal(ctx, class, cmds, done))
}

// Do proposes one encoded command, and waits for its result and the index of its entry.
func (g *Ref) Do(ctx context.Context, class replication.Class, cmd []byte) (any, uint64, error) {
	type applied struct {
		results []any
		index   uint64
	}
	a, err := await(ctx, func(done func(applied, error)) {
		g.Propose(ctx, class, [][]byte{cmd}, func(results []any, index uint64, err error) {
			done(applied{results, index}, err)
		})
	})
	if err != nil {
		return nil, 0, err
	}
	return a.results[0], a.index, nil
}

// await starts a proposal and waits for its answer. If ctx ends first, the proposal may still be accepted.
func await[T any](ctx context.Context, start func(done func(T, error))) (T, error) {
	type answer struct {
		value T
		err   error
	}
	var none T
	if err := ctx.Err(); err != nil {
		return none, fmt.Errorf("%w: %w", replication.ErrContext, err)
	}
	out := make(chan answer, 1)
	start(func(value T, err error) { out <- answer{value, err} })
	select {
	case a := <-out:
		return a.value, a.err
	case <-ctx.Done():
		return none, fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, ctx.Err())
	}
}

// propose routes a proposal. It never blocks.
func (g *Ref) propose(p *proposal) {
	fault.Stall(fault.PointPropose)
	select {
	case <-p.gone:
		p.done(nil, 0, replication.ErrContext)
		return
	default:
	}
	if err := g.Failure(); err != nil {
		p.done(nil, 0, err)
		return
	}
	node := g.Leader()
	if group := g.Local.Load(); group != nil && (g.Leads() || node == g.self) {
		if err := g.proposeHere(group, p); err != nil {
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

func (g *Ref) proposeHere(group *replication.Group, p *proposal) error {
	if p.submit {
		if err := g.CheckDisk(p.class, p.cmds[0]); err != nil {
			return err
		}
	}
	return g.ProposeTo(context.Background(), group, p.class, p.cmds, func(results []any, index uint64, err error) {
		g.answered(p, results, index, err)
	})
}

// ProposeTo is ProposeVector of this node's replica. A command that stops messages waits until the shard's Host has
// withdrawn their unsent attempts.
func (g *Ref) ProposeTo(
	ctx context.Context, group *replication.Group, class replication.Class, cmds [][]byte,
	done func([]any, uint64, error),
) error {
	h, cmd := g.recallFor(cmds)
	if h == nil {
		return group.ProposeVector(ctx, class, cmds, done)
	}
	h.Recall(cmd, func() {
		if err := group.ProposeVector(ctx, class, cmds, done); err != nil {
			done(nil, 0, err)
		}
	})
	return nil
}

// recallFor returns a nil Host unless a proposal may concern attempts that the Host has committed early.
func (g *Ref) recallFor(cmds [][]byte) (*host.Host, command.Command) {
	h := g.Host.Load()
	if h == nil || !h.CommitsEarly() || len(cmds) != 1 {
		return nil, nil
	}
	switch logcodec.KindOf(cmds[0]) {
	case record.KindCancel, record.KindReschedule, record.KindControlStep:
		if cmd, err := logcodec.Decode(cmds[0]); err == nil {
			return h, cmd
		}
	}
	return nil, nil
}

// answered completes a proposal, or parks it if it certainly was not accepted and a retry may succeed.
func (g *Ref) answered(p *proposal, results []any, index uint64, err error) {
	if err != nil && !p.until.IsZero() && isRetryable(err) && g.park(p) {
		return
	}
	fault.Stall(fault.PointReply)
	p.done(results, index, err)
}

// isRetryable reports whether an error only means that no leader could take the proposal at this moment, so that it was
// certainly not accepted.
func isRetryable(err error) bool {
	if errors.Is(err, replication.ErrMaybeAccepted) {
		return false
	}
	return errors.Is(err, replication.ErrNotLeader) || errors.Is(err, replication.ErrTransferring) ||
		errors.Is(err, apierr.ErrLeaderUnreachable)
}

func (g *Ref) park(p *proposal) bool {
	if time.Now().After(p.until) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || len(g.parked) >= maxParked || g.bytes+p.size() > maxParkedBytes {
		return false
	}
	g.parked = append(g.parked, p)
	g.bytes += p.size()
	if !g.waking {
		g.waking = true
		time.AfterFunc(retryPause, g.retry)
	}
	return true
}

// retry retries all parked proposals, in order.
func (g *Ref) retry() {
	g.mu.Lock()
	parked := g.parked
	g.parked = nil
	g.bytes = 0
	g.waking = false
	g.mu.Unlock()
	for _, p := range parked {
		g.propose(p)
	}
}

// Close fails the parked proposals as not accepted.
func (g *Ref) Close() {
	g.mu.Lock()
	parked := g.parked
	g.parked = nil
	g.bytes = 0
	g.closed = true
	g.mu.Unlock()
	for _, p := range parked {
		p.done(nil, 0, apierr.ErrDraining)
	}
}

// Waiting returns how many proposals are waiting for a leader.
func (g *Ref) Waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.parked)
}
