package operationapi

import (
	"context"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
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
	for _, pattern := range p.GetEventTypes() {
		if pattern == "" || strings.Contains(pattern, ",") {
			r.Fail(r.field("event_types"), "has %q, want one type or prefix in each element", request.Clipped(pattern))
		}
		r.TypePattern(r.field("event_types"), pattern)
	}
	w.Filter.EventType = strings.Join(slices.Compact(slices.Sorted(slices.Values(p.GetEventTypes()))), " ")
	switch {
	case len(w.Filter.EventType) > record.MaxKeyBytes:
		r.Fail(r.field("event_types"), "have %d bytes together, the limit is %d; use prefixes", len(w.Filter.EventType),
			record.MaxKeyBytes)
	case p.GetMessageId() != "" && w.IncludeSkipped:
		r.Fail(r.field("include_skipped"), "excludes message_id, because a skipped event has no message")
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
	return s.surveyStreams(ctx, w)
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

// surveyStreams completes a recover with what the streams of its destination have: the events that wait there, those
// that retention has removed, and the ranges to walk through. The operation does not run in the streams' shards.
func (s *Service) surveyStreams(ctx context.Context, w *controlops.Work) error {
	feeds := feed.NewSet(ctx, s.reader, read.Linearizable)
	defer feeds.Close()
	walks := (w.IncludeDelivered || w.IncludeSkipped) && s.upgrader.Available(rules.RecoverByEvents)
	err := feeds.Into(w.Namespace, w.Destination, func(f *feed.Feed) error {
		dropped, err := f.Cursor.Dropped(f.View.State, f.Partition, w.Filter.FailedAfter)
		w.Dropped += dropped
		if err != nil || !walks {
			return err
		}
		return addRange(w, f)
	})
	var waiting sealanev1.Backlog
	if err == nil {
		err = feeds.CountInto(&waiting, w.Namespace, w.Destination)
	}
	w.Unrelayed = waiting.Count
	return err
}

// addRange adds the entries of a partition that are within a recover's times to Work.Missed. It sets Work.AsOf if
// retention has removed some of those.
func addRange(w *controlops.Work, f *feed.Feed) (err error) {
	r, p := f.View.State, f.Partition
	in := command.Missed{Subscription: f.Cursor.Key, Partition: p.Partition, Through: p.Head}
	if in.After, err = record.OffsetBefore(p, r, w.Filter.FailedAfter); err != nil {
		return err
	}
	if w.Filter.FailedBefore != 0 {
		if in.Through, err = record.OffsetBefore(p, r, w.Filter.FailedBefore); err != nil {
			return err
		}
	}
	if in.After < in.Through {
		w.Missed = append(w.Missed, in)
	}
	if in.After > p.Trimmed || p.Count(0, p.Trimmed) == 0 {
		return nil
	}
	oldest := f.View.Now
	err = p.ScanEntries(r, p.Trimmed, func(e *record.StreamEntry) (bool, error) {
		oldest = e.At
		return false, nil
	})
	w.AsOf = max(w.AsOf, oldest)
	return err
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
	out.Skipped += c.Skipped
	out.NotKnown += c.NotKnown
	out.AtLeast = out.AtLeast || c.AtLeast
	left.NotKnown += c.LeftUnknown
	out.Enabled = out.Enabled || c.Enabled > 0
	out.Paused = out.Paused || c.Paused > 0
	for _, f := range r.Refusals {
		switch f.Reason {
		case record.ErrAllowDuplicate.Reason:
			left.Uncertain += f.Count
		case record.ErrExpireAtPassed.Reason:
			left.PastExpireAt += f.Count
		case record.ErrWithdrawn.Reason:
			left.Withdrawn += f.Count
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
		KeptSince: convert.Timestamp(o.Work.AsOf),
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
