package operationapi

import (
	"context"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
)

// findMissed sets Work.Missed, the stream entries that a resume with skip_missed skips. The ranges end at the
// partitions' current heads, so an entry published after the call is never skipped. Nothing is skipped unless the
// destination is disabled.
func (s *Service) findMissed(ctx context.Context, w *controlops.Work) error {
	if !w.SkipMissed || !w.AllSlots {
		return nil
	}
	if stream.IsKey(w.Destination) {
		return apierr.Invalid("resume_lane.skip_missed", "is not for a consumer group; seek it instead")
	}
	s.groups.Control.CatchUp(ctx)
	if disabled, err := s.isDisabled(ctx, w.Namespace, w.Destination); err != nil || !disabled {
		return err
	}
	return s.eachFeed(ctx, w, func(f *feed.Feed) error {
		missed, err := unrelayedRange(f, nil)
		if err == nil {
			missed.Entries, err = f.CountAll()
		}
		if missed.After < missed.Through {
			w.Missed = append(w.Missed, missed)
		}
		return err
	})
}

func (s *Service) isDisabled(ctx context.Context, namespace, destination string) (bool, error) {
	v, _, err := catalog.Newest(s.groups.ControlState(), namespace, destination)
	if err != nil {
		return false, err
	}
	fresh := read.Freshness{Consistency: sealanev1.Consistency_linearizable, Wait: read.DefaultWait}
	for slot := range v.Spec.Lane.Spread {
		l, _, err := s.reader.LaneIn(ctx, s.groups.ShardOfSlot(&v, slot), namespace, destination, slot, fresh)
		if err != nil || l.Disabled() {
			return err == nil, err
		}
	}
	return false, nil
}

// showSkipped reports how many entries an operation makes its destination skip.
func showSkipped(p *sealanev1.OperationProgress, o *catalog.Operation) {
	if o.Work == nil {
		return
	}
	var entries uint64
	for _, m := range o.Work.Missed {
		entries += m.Entries
	}
	if o.Work.Kind != controlops.CancelMessages {
		p.MissedSkipped = entries
		return
	}
	p.HeldLeft = o.Work.Unrelayed
	// A lane records the held ranges when it applies the operation's first page. A cancelled operation may have ended
	// before that page, so the count is shown only if every target has applied one.
	lacksPage := func(t catalog.OperationTarget) bool {
		return t.FirstIndex == 0 || t.State == catalog.TargetCancelled && t.FirstIndex == t.LastIndex
	}
	if !slices.ContainsFunc(o.Targets, lacksPage) {
		p.HeldCancelled = entries
	}
}
