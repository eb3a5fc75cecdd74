package operationapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// A withdrawal is a sweep that cancels certain events everywhere. Its parts end and count the messages that wait. It
// then stores a record.Withdrawal in each shard, which keeps those events from being sent again. In the other order the
// shards would drop events before the parts had counted them.

// clockTimeout bounds the wait for the clocks of the shards.
const clockTimeout = 2 * time.Second

// prepareWithdrawal completes the work of a sweep if it is a withdrawal, or takes one back.
func (s *Service) prepareWithdrawal(ctx context.Context, w *controlops.Work) error {
	if !includesGroups(w) {
		return nil
	}
	err := s.upgrader.Require(ctx, rules.Withdrawals, "cancel_messages.undo")
	if errors.Is(err, catalog.ErrUpgradeRequired) && !w.Undo {
		return nil // until the upgrade, it only cancels
	}
	if err != nil {
		return err
	}
	w.Withdraws = true
	w.AsOf, err = s.latestTime(ctx, w.Namespace)
	return err
}

// shardsOf returns the shards of a namespace, or all shards for onCluster.
func (s *Service) shardsOf(namespace string) ([]*group.Shard, error) {
	if namespace == onCluster {
		return s.groups.Shards(), nil
	}
	return s.groups.ShardsOf(namespace, "")
}

// latestTime returns a time that no accepted event is later than, although the leaders' clocks differ. It leaves out a
// shard that does not answer, and one whose clock is so far ahead that it must be reset.
func (s *Service) latestTime(ctx context.Context, namespace string) (policy.Time, error) {
	now := policy.Time(time.Now().UnixNano())
	shards, err := s.shardsOf(namespace)
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	clocks := make([]policy.Time, len(shards))
	_ = wait.Each(shards, func(i int, sh *group.Shard) error {
		return s.reader.Confirmed(ctx, sh, sh.HasLeader(), func(v *read.View) error {
			meta, err := record.ReadMeta(v.State)
			if meta.Clock.Sub(now) <= policy.ResetAbove {
				clocks[i] = meta.Clock
			}
			return err
		})
	})
	return slices.Max(append(clocks, now)), err
}

// storeWithdrawal gives each shard the sweep's withdrawal, and adds to the result what was left undone.
func (w *sweep) storeWithdrawal(ctx context.Context) error {
	each := w.op.Params.Each
	c := &command.Withdraw{
		Namespace:  each.Namespace,
		Order:      w.op.RegisteredIndex,
		EventTypes: each.EventTypes(),
		After:      each.Filter.FailedAfter,
		Before:     each.Filter.FailedBefore,
		Began:      each.AsOf,
		ByCustomer: each.Party.IsCustomer(w.op.Actor),
		Undo:       each.Undo,
	}
	shards, err := w.shardsOf(each.Namespace)
	if err != nil {
		return err
	}
	results := make([]command.Result, len(shards))
	err = wait.Each(shards, func(i int, sh *group.Shard) (err error) {
		results[i], err = w.storeIn(ctx, sh, c)
		return err
	})
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(results, func(r command.Result) bool { return r.Rejected != nil }); i >= 0 {
		w.leave(fmt.Sprintf("shard %d has not stored the withdrawal: %s", shards[i].Number, results[i].Rejected.Detail))
	} else if c.Undo && !slices.ContainsFunc(results, func(r command.Result) bool { return !r.Deduplicated }) {
		w.leave("nothing is taken back, because you have not withdrawn events of that type and time")
	}
	return nil
}

// storeIn proposes a withdrawal until a shard has it, and until the shard's clock is past its beginning. So no event
// that is published after the operation is selected.
func (w *sweep) storeIn(ctx context.Context, sh *group.Shard, c *command.Withdraw) (command.Result, error) {
	for pause := partPoll; ; pause = min(2*pause, partRetry) {
		if _, err := w.task.Current(); err != nil {
			return command.Result{}, err
		}
		try, cancel := context.WithTimeout(ctx, partTimeout)
		r, err := sh.Do(try, replication.Engine, c)
		cancel()
		switch {
		case errors.Is(err, bug.ErrShardFailed):
			return command.Result{Rejected: record.ErrStale.With("shard", "%s", apierr.Plain(err))}, nil
		case err != nil:
			w.noteWaiting(ctx, fmt.Sprintf("shard %d", sh.Number), apierr.Plain(err))
		case r.Rejected != nil || r.At > c.Began || c.Began.Sub(r.At) > policy.ResetAbove:
			return r, nil
		}
		if err := wait.Pause(ctx, pause); err != nil {
			return r, err
		}
	}
}
