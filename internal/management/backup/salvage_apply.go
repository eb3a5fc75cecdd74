package backup

import (
	"context"
	"fmt"
	"strings"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
)

// applyShards applies the log of each shard's chosen replica. If entries are lost and AcceptLoss is not set, it fails
// only after the last shard, so that the operator sees the losses of all groups before accepting any.
func (s *salvaging) applyShards(ctx context.Context, chosen []survivor) error {
	var losses []string
	for i := range chosen {
		number, from := uint32(i), &chosen[i]
		if number != catalog.ControlGroup && from.Stopped != nil {
			if err := s.applyLog(ctx, number, from); err != nil {
				return fmt.Errorf("%s: %w", catalog.GroupName(number), err)
			}
		}
		if from.lost != nil {
			losses = append(losses, catalog.GroupName(number)+": "+from.lost.summary())
		}
	}
	if len(losses) > 0 && !s.AcceptLoss {
		return fmt.Errorf("%s. Use a corrected binary, or keep the earlier entries with --accept-loss: %s",
			strings.Join(losses, ". In "), finding.EntryAdvice)
	}
	s.out.Warnings = append(s.out.Warnings, losses...)
	return nil
}

// applyLog applies the log of a group's newest replica. If an entry fails, it tries that log on the state of each other
// replica, which may hold the entry already, or lack the record at which it fails. The replica that gets furthest
// becomes the survivor.
//
// The others' own logs would not do. They may be shorter, or end in the uncommitted entries of a deposed leader.
func (s *salvaging) applyLog(ctx context.Context, number uint32, from *survivor) error {
	newest := from.replica
	failed, err := s.applyTo(ctx, number, newest)
	if failed == nil {
		return err
	}
	for _, other := range from.usable {
		if other == newest {
			continue
		}
		meets, err := other.Follow(newest.Stopped)
		if err != nil {
			return fmt.Errorf("on %s: %w", other.node(), err)
		}
		if !meets {
			continue
		}
		next, err := s.applyTo(ctx, number, other)
		if err != nil {
			return fmt.Errorf("on %s: %w", other.node(), err)
		}
		if next != nil && next.Index <= failed.Index {
			continue
		}
		s.out.warn("%s on %s was not used, because %s gets further: %v",
			catalog.GroupName(number), from.node(), other.node(), failed)
		from.replica = other
		if next == nil {
			return nil
		}
		failed = next
	}
	from.lost, err = s.countLost(ctx, number, from.replica, failed)
	return err
}

func (s *salvaging) applyTo(ctx context.Context, number uint32, r replica) (*bug.Entry, error) {
	file := "log of " + catalog.GroupName(number)
	return group.ApplyStopped(ctx, r.Stopped, number, s.cluster.Incarnation, func(bytes int64) {
		s.Progress.Report(Progress{File: file, Done: bytes})
	})
}
