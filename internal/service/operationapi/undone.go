package operationapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// ListUndoneChanges lists the changes that a restore has undone, oldest first.
func (s *Service) ListUndoneChanges(
	ctx context.Context, m *sealanev1.ListUndoneChangesRequest,
) (*sealanev1.ListUndoneChangesResponse, error) {
	numberOf := func(c *catalog.UndoneChange) string { return strconv.FormatUint(c.Number, 10) }
	page, next, err := request.PageOf(request.ListUndoneChanges, m, numberOf,
		func(after string, limit int) ([]catalog.UndoneChange, error) {
			s.groups.Control.CatchUp(ctx)
			number, _ := strconv.ParseUint(after, 10, 64) // the first page has none
			return catalog.UndoneChanges(s.groups.ControlState(), number, limit)
		})
	out := &sealanev1.ListUndoneChangesResponse{NextPageToken: next}
	for _, c := range page {
		out.Changes = append(out.Changes, &sealanev1.UndoneChange{
			Number:      c.Number,
			At:          convert.Timestamp(c.At),
			Actor:       c.Actor,
			Kind:        c.Kind,
			Namespace:   c.Namespace,
			Description: c.Of,
			State:       sealanev1.UndoneState_Value(c.State),
			Detail:      c.Detail,
		})
	}
	return out, err
}

// checkRepeat refuses a repeat_changes outside a paused restored cluster, and one that would leave out a change that
// has been repeated.
func (s *Service) checkRepeat(ctx context.Context, op *catalog.RegisterOperation) error {
	const field = "repeat_changes.leave_out"
	if op.Kind != controlops.RepeatChanges {
		return nil
	}
	spans, err := controlops.ParseSpans(op.Params.LeaveOut)
	if err != nil {
		return apierr.Invalid(field, "%v", err)
	}
	if err := cmp.Or(s.upgrader.Require(ctx, rules.UndoneChanges, "repeat_changes"),
		s.groups.Control.Refresh(ctx)); err != nil {
		return err
	}
	if _, repeated, err := catalog.GetOperation(s.groups.ControlState(), op.ID); err != nil || repeated {
		return err
	}
	if !s.groups.AwaitsResume.Load() {
		return fmt.Errorf("%w: only a restored cluster repeats changes, before its resume", catalog.ErrNotPaused)
	}
	for _, span := range spans {
		for number := span.From; number <= span.Through; number++ {
			switch c, ok, err := catalog.GetUndoneChange(s.groups.ControlState(), number); {
			case err != nil:
				return err
			case !ok:
				return apierr.Invalid(field, "names %d, and the restore has undone no such change", number)
			case c.State == catalog.ChangeRepeated:
				return apierr.Invalid(field, "names change %d, which has been repeated; restore again", number)
			}
		}
	}
	return nil
}

// checkUndone refuses to resume a restored cluster while an undone change waits. With force, a cluster that cannot
// repeat any, because its upgrade is held, gets a warning instead.
func (s *Service) checkUndone(ctx context.Context, force bool) (warnings []string, err error) {
	u, err := catalog.GetUndone(s.groups.ControlState())
	// The cluster may be about to finish by itself.
	for began := time.Now(); err == nil && u.Automatic && u.Waiting > 0 && time.Since(began) < 2*settleWait; {
		wait.Idle(ctx, nil, settlePoll)
		u, err = catalog.GetUndone(s.groups.ControlState())
	}
	if err != nil || u.Waiting == 0 {
		return nil, err
	}
	waiting := fmt.Sprintf("%d of the %d changes that `sealane cluster changes` lists", u.Waiting, u.Count)
	if s.upgrader.Available(rules.UndoneChanges) {
		return nil, fmt.Errorf("%w: %s are not repeated yet; run `sealane cluster repeat-changes --reason TEXT`",
			apierr.ErrChangesUndone, waiting)
	}
	if !force {
		return nil, fmt.Errorf("%w: %s can be repeated only after `sealane cluster upgrade --reason TEXT`; "+
			"or repeat them by hand, and set force", apierr.ErrChangesUndone, waiting)
	}
	return []string{waiting + " stay undone"}, nil
}

// Resurvey completes an operation of a former cluster with what depends on this cluster's state. It reports false if
// the operation names only messages that this cluster cannot have.
func (s *Service) Resurvey(ctx context.Context, op *catalog.RegisterOperation) (needed bool, err error) {
	if each := op.Params.Each; each != nil {
		each.Withdraws = includesGroups(each) // before apply version 15 it only cancelled
	}
	w := op.Work
	if w == nil {
		return true, nil
	}
	named := len(w.Messages)
	w.Messages = slices.DeleteFunc(w.Messages, func(id record.MessageID) bool {
		_, err := s.groups.ShardFor(id)
		return errors.Is(err, apierr.ErrForeignIncarnation) || id.Shard() >= uint16(s.groups.Count())
	})
	if named > 0 && len(w.Messages)+len(w.Entries) == 0 {
		return false, nil
	}
	// The two clusters may count the uses of a name differently.
	for _, key := range []*string{&w.Destination, &w.Filter.Destination} {
		if stream.IsKey(*key) && !w.Kind.AllowsDeleted() {
			present, err := catalog.ObjectOf(*key).Lookup(s.groups.ControlState(), w.Namespace, stream.Name(*key))
			if err != nil {
				return false, err
			}
			*key = cmp.Or(present.Key, *key)
		}
	}
	if w.Kind == controlops.Seek {
		d, err := s.definitions.Definition(ctx, catalog.Subscriptions, w.Namespace, stream.Name(w.Destination))
		if err == nil && d.Subscription.Type == stream.Push {
			s.findRelayed(ctx, w, d)
		}
		return true, err
	}
	return true, cmp.Or(s.findMissed(ctx, w), s.findUnrelayed(ctx, w, nil))
}
