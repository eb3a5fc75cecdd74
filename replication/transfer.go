package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// TransferLeadership stops accepting proposals, lets the entries in flight finish, and asks the most up-to-date other
// voter to take over. If that fails it tries each other voter in turn, because Raft may have chosen a voter that is
// down. On success this replica no longer leads, and StateMachine.Deposed follows.
//
// Errors: ErrNotLeader, ErrTransferring (another transfer is running), ErrNoTransferTarget, ErrTransferFailed (this
// replica may go on leading), ErrStopped, or the context's error (the transfer may still happen).
func (g *Group) TransferLeadership(ctx context.Context) error {
	voters, self := g.voters()
	if g.led.Load() != nil && (voters == 0 || (self && voters == 1)) {
		return ErrNoTransferTarget
	}
	return g.transfer(ctx, "")
}

// TransferLeadershipTo is TransferLeadership to the voter with the given replica ID. The voter's log should be nearly
// up to date. Proposals are refused while it catches up, and the transfer fails if that takes longer than an election
// timeout. Nothing happens if id is this replica and it leads. The errors are those of TransferLeadership, with
// ErrNoTransferTarget if id is not a voter.
func (g *Group) TransferLeadershipTo(ctx context.Context, id string) error {
	if g.led.Load() == nil {
		return ErrNotLeader
	}
	if !slices.Contains(g.Voters(), id) {
		return fmt.Errorf("%w: %q is not a voter", ErrNoTransferTarget, id)
	}
	if id == g.opts.ReplicaID {
		return nil
	}
	return g.transfer(ctx, id)
}

// transfer refuses proposals while it moves the leadership to the voter with the replica ID to, or to any voter if to
// is empty.
func (g *Group) transfer(ctx context.Context, to string) error {
	g.gate.Lock()
	if g.led.Load() == nil {
		g.gate.Unlock()
		return ErrNotLeader
	}
	if g.transferring {
		g.gate.Unlock()
		return ErrTransferring
	}
	g.transferring = true
	waiting := g.queue.refuse(ErrTransferring, false)
	g.gate.Unlock()
	waiting.answer()
	defer func() {
		g.gate.Lock()
		g.transferring = false
		g.gate.Unlock()
		g.wakeSupervisor()
	}()
	notifier := g.current().notifier
	notifier.suspendDeferrals(true)
	defer notifier.suspendDeferrals(false)
	err := g.tryCandidates(ctx, to)
	if err == nil {
		g.transfers.Add(1)
	} else {
		g.failedTransfers.Add(1)
	}
	return err
}

// tryCandidates asks Raft to transfer the leadership to one candidate after another, until a transfer succeeds. If to
// is set, it is the only candidate. Otherwise Raft's own choice comes first, and then each other voter.
func (g *Group) tryCandidates(ctx context.Context, to string) error {
	candidates := []string{to}
	if to == "" {
		members, _ := g.Members()
		for _, m := range members {
			if m.Voter && m.ID != g.opts.ReplicaID {
				candidates = append(candidates, m.ID)
			}
		}
	}
	var err error
	busy := 0
	for len(candidates) > 0 {
		id := candidates[0]
		if !g.mayTry(id) {
			err = cmp.Or(err, fmt.Errorf("%w: no answer from %q since the last try", ErrTransferFailed, id))
			candidates = candidates[1:]
			continue
		}
		began := time.Now()
		// A transfer can fail while entries are being written (see hashicorp/raft#581), so wait until none is in
		// flight.
		held, ok := g.proposer.drain(ctx.Done(), g.stop)
		if !ok {
			return errors.Join(ErrTransferFailed, err, ctx.Err())
		}
		var future raft.Future
		if id == "" {
			future = g.current().LeadershipTransfer()
		} else {
			future = g.current().LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id))
		}
		g.proposer.giveBack(held)
		err = g.awaitTransfer(ctx, future)
		if err != nil && (time.Since(began) >= g.opts.ElectionTimeout || ctx.Err() != nil) {
			g.timedOutAt = began
		}
		if err == nil || !errors.Is(err, ErrTransferFailed) || g.led.Load() == nil {
			return err
		}
		// Raft reports the end of a transfer a moment before it accepts the next one. The candidate is not at fault, so
		// try the same candidate again.
		if errors.Is(err, raft.ErrLeadershipTransferInProgress) && busy < transferBusyTries {
			busy++
			time.Sleep(transferBusyPause)
			continue
		}
		candidates = candidates[1:]
	}
	return err
}

// mayTry reports whether a transfer to a voter may be tried. After a transfer has timed out, the voter must have
// answered an append since; if id is empty, every other voter must have. A transfer to a silent voter stops proposals
// for an election timeout, and a second such transfer blocks inside Raft for good (see hashicorp/raft#696).
func (g *Group) mayTry(id string) bool {
	silent := func(voter string) bool {
		return (id == "" || id == voter) && voter != g.opts.ReplicaID &&
			!g.current().notifier.answeredSince(voter, g.timedOutAt)
	}
	return g.timedOutAt.IsZero() || !slices.ContainsFunc(g.Voters(), silent)
}

const (
	transferBusyTries = 20
	transferBusyPause = 5 * time.Millisecond
)

// awaitTransfer waits for the end of one transfer.
func (g *Group) awaitTransfer(ctx context.Context, future raft.Future) error {
	outcome := make(chan error, 1)
	go func() { outcome <- future.Error() }()
	select {
	case err := <-outcome:
		if err != nil {
			return fmt.Errorf("%w: %w", ErrTransferFailed, err)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-g.stop:
		return ErrStopped
	}
}
