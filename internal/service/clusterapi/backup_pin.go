package clusterapi

import (
	"context"
	"fmt"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
)

// pinFor is how long a backup's pin lasts after its last renewal. The time covers the client's pauses between shards,
// and ends the pin if the client has gone.
const pinFor = 2 * time.Minute

// pinEntries has every shard keep what a restore of the backup needs; see command.HoldEntries. The pin begins before
// the backup reads anything, and is renewed until ctx ends. If a renewal fails, the backup is cancelled.
func (s *Service) pinEntries(ctx context.Context, cancel context.CancelCauseFunc, backup uint64) error {
	go func() {
		for wait.Idle(ctx, nil, pinFor/8) {
			err := bug.ErrConfined
			bug.HandlerOf(ctx).Run(bug.Call, func() { err = s.renewPin(ctx, backup) })
			if err != nil {
				cancel(err)
			}
		}
	}()
	return s.renewPin(ctx, backup)
}

// pinRenewal says when a backup last renewed its pin, and in how many shards.
type pinRenewal struct {
	at     time.Time
	backup uint64
	shards int
}

func (s *Service) renewPin(ctx context.Context, backup uint64) error {
	shards, err := s.groups.CurrentShards()
	if err != nil {
		return err
	}
	if !s.upgrader.Available(rules.NamedPins) {
		backup = 0
	}
	next := &pinRenewal{at: time.Now(), backup: backup, shards: len(shards)}
	last := s.pinned.Load()
	if last != nil && next.at.Sub(last.at) < pinFor/8 && last.backup == backup && last.shards == len(shards) {
		return nil
	}
	if err := hold(ctx, shards, command.HoldEntries{For: pinFor, Backup: backup}); err != nil {
		return err
	}
	s.pinned.Store(next)
	return nil
}

// releasePin ends a backup's pin. Before the upgrade all backups share one pin, which is left to run out.
func (s *Service) releasePin(ctx context.Context, m *sealanev1.BackupRequest) error {
	if !m.GetHoldOnly() || m.GetHoldId() == 0 {
		return apierr.Invalid("release", "needs hold_only and hold_id")
	}
	shards, err := s.groups.CurrentShards()
	if err != nil || !s.upgrader.Available(rules.NamedPins) {
		return err
	}
	s.pinned.Store(nil)
	return hold(ctx, shards, command.HoldEntries{Backup: m.GetHoldId()})
}

func hold(ctx context.Context, shards []*group.Shard, c command.HoldEntries) error {
	return wait.Each(shards, func(_ int, sh *group.Shard) error {
		if _, err := propose.Accepted(sh.Do(ctx, replication.Engine, new(c))); err != nil {
			return fmt.Errorf("change the backup's pin in shard %d: %w", sh.Number, err)
		}
		return nil
	})
}
