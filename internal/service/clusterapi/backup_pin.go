package clusterapi

import (
	"context"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
)

// pinFor is how long the trimming of streams stays suspended after a backup last renewed the suspension. The time
// covers the client's pauses between shards, and lets trimming resume if the client has gone.
const pinFor = 2 * time.Minute

// pinEntries suspends trimming in every shard, so that the entries that a restore needs are kept; see
// command.HoldEntries. The suspension begins before the backup reads anything, and is renewed until ctx ends. If a
// renewal fails, the backup is cancelled.
func (s *Service) pinEntries(ctx context.Context, cancel context.CancelCauseFunc) error {
	go func() {
		for wait.Idle(ctx, nil, pinFor/8) {
			err := bug.ErrConfined
			bug.HandlerOf(ctx).Run(bug.Call, func() { err = s.renewPin(ctx) })
			if err != nil {
				cancel(err)
			}
		}
	}()
	return s.renewPin(ctx)
}

// pinRenewal says when a backup last suspended trimming, and in how many shards.
type pinRenewal struct {
	at     time.Time
	shards int
}

func (s *Service) renewPin(ctx context.Context) error {
	now := time.Now()
	shards, err := s.groups.CurrentShards()
	if err != nil {
		return err
	}
	if last := s.pinned.Load(); last != nil && now.Sub(last.at) < pinFor/8 && last.shards == len(shards) {
		return nil
	}
	err = wait.Each(shards, func(_ int, sh *group.Shard) error {
		if _, err := propose.Accepted(sh.Do(ctx, replication.Engine, &command.HoldEntries{For: pinFor})); err != nil {
			return fmt.Errorf("suspend trimming in shard %d: %w", sh.Number, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.pinned.Store(&pinRenewal{at: now, shards: len(shards)})
	return nil
}
