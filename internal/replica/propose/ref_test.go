package propose

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/replication"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// noWay is a group without a leader.
func noWay(err error) *Ref {
	g := &Ref{Number: 1, self: "n1", links: func(string) (*peers.Link, error) { return nil, err }}
	g.NoteLeader("n2")
	return g
}

// A proposal that was certainly not accepted is retried until its time is over, and then fails as not accepted.
func TestProposalsAreHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := noWay(errors.New("no road"))
		began := time.Now()
		_, _, err := g.Do(t.Context(), replication.Client, []byte("c"))
		if !errors.Is(err, apierr.ErrLeaderUnreachable) || !apierr.NotAccepted(err) {
			t.Errorf("%v, want ErrLeaderUnreachable, certain", err)
		}
		if waited := time.Since(began); waited < retryFor || waited > retryFor+time.Second {
			t.Errorf("held for %s, want about %s", waited, retryFor)
		}
		// A caller that gives up earlier gets "maybe accepted", because the proposal is still pending.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := g.Do(ctx, replication.Client, []byte("c")); err == nil {
			t.Error("no error from a group without a leader")
		}
		synctest.Wait()
	})
}

// A proposal whose caller has given up is not retried: a dead process's registration must not follow its successor's.
func TestGivenUpIsNotHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := noWay(errors.New("no road"))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, _, err := g.Do(ctx, replication.Engine, []byte("c")); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		time.Sleep(2 * retryPause)
		if g.Waiting() != 0 {
			t.Errorf("%d proposals are still held", g.Waiting())
		}
		time.Sleep(retryFor)
	})
}

// A proposal that may have been accepted is never retried.
func TestMaybeIsNotHeld(t *testing.T) {
	for _, err := range []error{
		replication.ErrMaybeAccepted, fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, replication.ErrNotLeader), replication.ErrQueueFull,
		replication.ErrStopped, apierr.ErrNoSpace,
	} {
		if isRetryable(err) {
			t.Errorf("%v would be tried again", err)
		}
	}
	for _, err := range []error{replication.ErrNotLeader, replication.ErrTransferring, apierr.ErrLeaderUnreachable} {
		if !isRetryable(err) {
			t.Errorf("%v would not be tried again", err)
		}
	}
}

// Held proposals are bounded in number and bytes. One that does not fit fails at once, and Close fails the rest.
func TestHeldProposalsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := noWay(errors.New("no road"))
		var refused, ended atomic.Int64
		propose := func(bytes int) {
			g.propose(&proposal{cmds: [][]byte{make([]byte, bytes)}, until: time.Now().Add(time.Hour), done: func(_ []any, _ uint64, err error) {
				if errors.Is(err, apierr.ErrDraining) {
					ended.Add(1)
					return
				}
				refused.Add(1)
			}})
		}
		for range maxParked + 10 {
			propose(1)
		}
		if refused.Load() != 10 || g.Waiting() != maxParked {
			t.Errorf("%d refused and %d held, want 10 and %d", refused.Load(), g.Waiting(), maxParked)
		}
		g.Close()
		if ended.Load() != maxParked || g.Waiting() != 0 {
			t.Errorf("%d were told of the end, want %d", ended.Load(), maxParked)
		}
		synctest.Wait()
		h := noWay(errors.New("no road"))
		g = h
		propose(maxParkedBytes)
		propose(1)
		if refused.Load() != 11 {
			t.Error("bytes held are not bounded")
		}
		h.Close()
		time.Sleep(time.Second)
	})
}

// Forwarding between nodes preserves whether a proposal may have been accepted.
func TestCertaintyTravels(t *testing.T) {
	for _, err := range []error{
		replication.ErrNotLeader, replication.ErrTransferring, replication.ErrQueueFull, replication.ErrStopped, replication.ErrFailed,
		replication.ErrInvalid, apierr.ErrNoSpace, apierr.ErrDraining, replication.ErrMaybeAccepted, errors.New("anything"),
		fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, replication.ErrNotLeader),
	} {
		there := proposalError(ErrorOfProposal(err, "n3"))
		if apierr.NotAccepted(there) != apierr.NotAccepted(err) {
			t.Errorf("%v (certain: %v) arrives as %v (certain: %v)", err, apierr.NotAccepted(err), there, apierr.NotAccepted(there))
		}
	}
	if e := ErrorOfProposal(replication.ErrNotLeader, "n3"); e.GetLeader() != "n3" || e.GetAcceptance() != peerv1.ProposalError_ACCEPTANCE_NOT_LEADER {
		t.Errorf("the leader is not named: %v", e)
	}
}

// A replica that is being filled keeps naming the old leader. Once that node has refused, hints from other nodes take
// precedence, for a limited time.
func TestWhoLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Ref{self: "n1"}
		want := func(when, own, leader string) {
			t.Helper()
			if got := g.chooseLeader(own); got != leader {
				t.Errorf("%s: asks %q, want %q", when, got, leader)
			}
		}
		want("nobody knows", "", "")
		g.NoteLeader("n3")
		want("only hearsay", "", "n3")
		want("the replica here knows better", "n2", "n2")
		refuse := func(a peerv1.ProposalError_Acceptance, leader string) {
			p := &proposal{to: "n2", done: func([]any, uint64, error) {}}
			(&outgoing{ref: g, p: p}).Answer(&peerv1.ProposalAnswer{Error: &peerv1.ProposalError{Acceptance: a, Leader: leader}})
		}
		refuse(peerv1.ProposalError_ACCEPTANCE_QUEUE_FULL, "n2")
		want("n2 leads and is full", "n2", "n2")
		g.NoteLeader("n3")
		time.Sleep(time.Second)
		refuse(peerv1.ProposalError_ACCEPTANCE_NOT_LEADER, "")
		want("n2 has refused, and what was heard is older", "n2", "n2")
		refuse(peerv1.ProposalError_ACCEPTANCE_NOT_LEADER, "n3")
		want("n2 has refused and names n3", "n2", "n3")
		g.refused("n2")
		want("n2 refuses a read too", "n2", "n3")
		want("the replica here has news", "n4", "n4")
		g.NoteLeader("n1")
		want("n2 takes this node for the leader", "n2", "n2")
		g.NoteLeader("n3")
		time.Sleep(distrustFor)
		want("a while later", "n2", "n2")
	})
}
