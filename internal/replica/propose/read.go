package propose

import (
	"context"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/replication"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// ReadIndex has the leader confirm its leadership, and returns the log index that a linearizable read must wait for. It
// retries while the group has no leader, until ctx ends.
func (g *Ref) ReadIndex(ctx context.Context) (uint64, error) {
	for {
		index, err := g.TryReadIndex(ctx)
		if err == nil || !isRetryable(err) || !wait.Idle(ctx, nil, retryPause) {
			return index, err
		}
	}
}

// TryReadIndex is ReadIndex without waiting for a leader.
func (g *Ref) TryReadIndex(ctx context.Context) (uint64, error) {
	return g.askLeader(ctx, &peerv1.ReadIndexRequest{Group: g.Number})
}

// TryCommitIndex is like TryReadIndex, but a leader on another node does not confirm its leadership with a log entry.
// If that leader has been replaced without noticing, the index is outdated, whereas TryReadIndex would fail.
func (g *Ref) TryCommitIndex(ctx context.Context) (uint64, error) {
	return g.askLeader(ctx, &peerv1.ReadIndexRequest{Group: g.Number, Unconfirmed: true})
}

func (g *Ref) askLeader(ctx context.Context, request *peerv1.ReadIndexRequest) (uint64, error) {
	if err := g.Failure(); err != nil {
		return 0, err
	}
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
	answer, err := l.Peer().ReadIndex(ctx, request)
	if err != nil {
		if ctx.Err() == nil {
			g.refused(node)
		}
		// Every failure counts as an unreachable leader, because retrying a read is harmless.
		return 0, fmt.Errorf("%w: %w: %w", replication.ErrBarrier, apierr.ErrLeaderUnreachable, apierr.PeerError(err))
	}
	return answer.GetIndex(), nil
}

// LinearizableWait is the default time that a linearizable read waits for a leader to confirm its leadership.
const LinearizableWait = 5 * time.Second

// NoteReported records that a caller has received the result of the entry at index, which the local replica may not
// have applied yet.
func (g *Ref) NoteReported(index uint64) {
	for old := g.reported.Load(); old < index && !g.reported.CompareAndSwap(old, index); {
		old = g.reported.Load()
	}
}

// Reported returns the highest index whose result a caller has received from this node. A read must include that index
// to give read-your-writes consistency.
func (g *Ref) Reported() uint64 { return g.reported.Load() }

// ForgetReported clears the result of Reported if it still equals index. Call it when no reachable replica has that
// index, so that later reads do not wait for it again.
func (g *Ref) ForgetReported(index uint64) { g.reported.CompareAndSwap(index, 0) }
