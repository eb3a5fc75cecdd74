package operationapi

import (
	"context"
	"math"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// recoverWork reads and validates the parameters of a recover operation.
func (s *Service) recoverWork(ctx context.Context, m *sealanev1.CreateOperationRequest, r *workReader) error {
	w := r.w
	p := m.GetRecover()
	w.Version = controlops.VersionLatest
	if sweepOf(m) != nil {
		r.noDestination(p.GetDestination() + p.GetMessageId())
	} else {
		r.Object(r.field("destination"), w.Destination)
	}
	if p.GetMessageId() != "" {
		r.message("message_id", p.GetMessageId())
	}
	if v := checkWork(*w); v != nil && r.Err() == nil {
		r.Fail(r.field(v.Field), "%s", v.Text)
	}
	if err := r.Err(); err != nil {
		return err
	}
	s.groups.Control.CatchUp(ctx)
	_, repeated, err := catalog.GetOperation(s.groups.ControlState(), registeredID(w.Namespace, m.GetOperationId()))
	if err != nil {
		return err
	}
	if repeated || sweepOf(m) != nil {
		return nil
	}
	if len(w.Messages) > 0 {
		return s.checkMessageOf(ctx, w, r.field("message_id"))
	}
	return s.countUnrelayed(ctx, w)
}

// checkMessageOf checks that the single message named by a recover operation belongs to the operation's destination.
func (s *Service) checkMessageOf(ctx context.Context, w *controlops.Work, field string) error {
	id := w.Messages[0]
	sh, err := s.groups.ShardFor(id)
	if err != nil {
		return err
	}
	return s.reader.Confirmed(ctx, sh, false, func(v *read.View) error {
		found, err := query.GetOutline(v.State, id)
		if err == nil && (found == nil || found.Message.Namespace != w.Namespace ||
			found.Message.Destination != w.Destination) {
			return apierr.FieldError(field, apierr.MessageNotFound(id))
		}
		return err
	})
}

// countUnrelayed sets Work.Unrelayed and Work.Dropped for a recover operation. The entries must be counted here,
// because they are in the shards of their streams, where the operation does not run.
func (s *Service) countUnrelayed(ctx context.Context, w *controlops.Work) error {
	return s.eachFeed(ctx, w, func(f *feed) error {
		dropped, err := f.cursor.Dropped(f.state, f.partition, w.Filter.FailedAfter)
		if err != nil {
			return err
		}
		held, err := f.countUnrelayed(ctx)
		if err != nil {
			return err
		}
		w.Unrelayed += held
		w.Dropped += dropped
		return nil
	})
}

// CountUnrelayed counts the events that wait for a destination in their streams.
func (s *Service) CountUnrelayed(ctx context.Context, namespace, destination string) (uint64, error) {
	w := &controlops.Work{Namespace: namespace, Destination: destination}
	err := s.countUnrelayed(ctx, w)
	return w.Unrelayed, err
}

// relayedThrough returns the highest offset up to which every lane of destination d has taken a push subscription's
// entries.
func (s *Service) relayedThrough(ctx context.Context, d *catalog.Version, c *record.Cursor) (lowest uint64, err error) {
	lowest = math.MaxUint64
	for slot := uint32(0); slot < d.Spec.Lane.Spread && lowest > c.Offset && err == nil; slot++ {
		err = s.reader.Confirmed(ctx, s.groups.ShardOfSlot(d, slot), true, func(v *read.View) error {
			taken, err := query.RelayedThrough(v.State, c, d.Spec.Name, slot)
			lowest = min(lowest, taken)
			return err
		})
	}
	return lowest, err
}

// addRecovered adds a shard's counts to a result.
func addRecovered(out *sealanev1.RecoverResult, r *record.OperationRecord) *sealanev1.RecoverResult {
	if out == nil {
		out = &sealanev1.RecoverResult{LeftOut: &sealanev1.RecoverLeftOut{}}
	}
	c, left := &r.Recovered, out.LeftOut
	out.DeadLettered += c.DeadLettered
	out.Expired += c.Expired
	out.Waiting += c.Waiting
	out.Uncertain += c.Uncertain
	out.Delivered += c.Delivered
	out.Enabled = out.Enabled || c.Enabled > 0
	out.Paused = out.Paused || c.Paused > 0
	for _, f := range r.Refusals {
		switch f.Reason {
		case record.ErrAllowDuplicate.Reason:
			left.Uncertain += f.Count
		case record.ErrExpireAtPassed.Reason:
			left.PastExpireAt += f.Count
		case record.ErrPayloadRemoved.Reason:
			left.PayloadRemoved += f.Count - c.Erased
			left.Erased += c.Erased
		default:
			left.Other += f.Count
		}
	}
	return out
}

// showRecovered adds the result of a recover operation to its progress. records holds each target's record, or nil if
// it could not be read. If the record of a target that has started is missing, the sum is omitted because it would be
// too low.
func showRecovered(out *sealanev1.Operation, o *catalog.Operation, records []*record.OperationRecord) {
	sum := &sealanev1.RecoverResult{
		Unrelayed: o.Work.Unrelayed,
		LeftOut:   &sealanev1.RecoverLeftOut{Dropped: o.Work.Dropped},
	}
	for i, r := range records {
		if r != nil {
			out.Targets[i].Progress.Recover = addRecovered(nil, r)
			addRecovered(sum, r)
		}
	}
	for i, r := range records {
		if r == nil && o.Targets[i].LastIndex > 0 {
			return
		}
	}
	out.Progress.Recover = sum
}
