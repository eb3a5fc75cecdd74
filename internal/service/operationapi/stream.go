package operationapi

import (
	"cmp"
	"context"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// streamWork reads the parameters of a seek, or of the deletion of a stream or subscription.
func (s *Service) streamWork(ctx context.Context, m *sealanev1.CreateOperationRequest, r *workReader) error {
	w, object := r.w, catalog.Subscriptions
	name := cmp.Or(m.GetSeek().GetSubscription(), m.GetDeleteSubscription().GetSubscription(),
		m.GetDeleteStream().GetStream())
	switch w.Kind {
	case controlops.Seek:
		to := r.Start("seek.to", m.GetSeek().GetTo())
		w.SeekTo = to.String()
		w.Slot = to.Entry.Partition
		w.AllSlots = to.Entry.Offset == 0
	case controlops.DeleteStream:
		object = catalog.Streams
	}
	if err := r.Err(); err != nil {
		return err
	}
	// A retried request must refer to the same stream or subscription as its first try, even if the name has been
	// reused since.
	s.groups.Control.CatchUp(ctx)
	first, err := catalog.GetWork(s.groups.ControlState(), registeredID(w.Namespace, m.GetOperationId()))
	if err != nil {
		return err
	}
	if first != nil && stream.Name(first.Destination) == name {
		w.Destination = first.Destination
		return nil
	}
	d, err := s.definitions.Definition(ctx, object, w.Namespace, name)
	// A forced deletion may name an object that is no longer live, in order to finish a deletion that was cancelled.
	if err != nil && w.Force {
		w.Destination, err = s.definitions.LastKey(ctx, object, w.Namespace, name)
		return err
	}
	if err != nil {
		return err
	}
	w.Destination = d.Spec.Name
	if w.Kind == controlops.Seek && d.Options.GetSwitchedOff() {
		return record.ErrSwitchedOff.With("seek.subscription", "would skip the entries; switch the endpoint on first")
	}
	if w.Kind == controlops.Seek && d.Subscription.Type == stream.Push && s.upgrader.Available(rules.Spans) {
		s.findRelayed(ctx, w, d)
	}
	if !w.AllSlots {
		return s.checkSeek(ctx, r, d)
	}
	return nil
}

// findRelayed tells a seek how far the lanes have taken a push subscription's entries, so that it does not record those
// as skipped. A lane that does not answer must not hold up the seek, which then goes by the cursor.
func (s *Service) findRelayed(ctx context.Context, w *controlops.Work, d *definitions.Definition) {
	ctx, cancel := context.WithTimeout(ctx, unrelayedCountTimeout)
	defer cancel()
	feeds := feed.NewSet(ctx, s.reader, read.Linearizable)
	defer feeds.Close()
	for number, sh := range d.Shards {
		if f, err := feeds.Open(sh, d.Part(uint32(number))); err == nil {
			if unrelayed, err := unrelayedRange(f, nil); err == nil {
				w.Missed = append(w.Missed, unrelayed)
			}
		}
	}
}

// checkSeek refuses an entry ID that the shard would reject.
func (s *Service) checkSeek(ctx context.Context, r *workReader, d *definitions.Definition) error {
	id := r.EntryID("seek.to", r.w.SeekTo, len(d.Shards))
	if err := r.Err(); err != nil {
		return err
	}
	return s.reader.Confirmed(ctx, d.Shards[id.Partition], false, func(v *read.View) error {
		p, err := query.OpenPartition(v.State, d.Part(id.Partition).Stream())
		if err != nil {
			return err
		}
		return command.Result{Rejected: p.CheckSeek(id.Offset)}.Err()
	})
}

// findGroups resolves the stream or subscription that a dead-letter filter names, and validates an operation that
// addresses the lanes of a consumer group.
func (s *Service) findGroups(ctx context.Context, f *sealanev1.DeadLetterFilter, w *controlops.Work) (err error) {
	if f != nil {
		w.Filter.Destination, err = s.definitions.ScopeOf(ctx, w.Namespace, f)
	}
	if err == nil && stream.IsKey(w.Destination) {
		err = s.checkGroup(ctx, w)
	}
	return err
}

// checkGroup checks that an operation's destination is the lane of an existing consumer group, and that the operation
// does not close that lane.
func (s *Service) checkGroup(ctx context.Context, w *controlops.Work) error {
	d, err := s.definitions.Definition(ctx, catalog.Subscriptions, w.Namespace, stream.Name(w.Destination))
	switch field := w.Kind.String() + ".destination"; {
	case err != nil:
		return err
	case d.Spec.Name != w.Destination && d.Subscription.Type == stream.Group:
		return apierr.Invalid(field, "is %q, but the lane of that consumer group is %q", w.Destination, d.Spec.Name)
	case d.Subscription.Type != stream.Group:
		return apierr.Invalid(field, "is %q, which is not the lane of a consumer group", w.Destination)
	case w.Kind == controlops.CloseLane:
		return apierr.Invalid(field, "is the lane of a consumer group; delete the subscription instead")
	}
	return nil
}

// movesOf lists the cursors that a seek has moved in one shard.
func movesOf(state record.Reader, w *controlops.Work, r *record.OperationRecord) (moves []*sealanev1.CursorMove) {
	for _, m := range r.Moves {
		if m.From == m.To {
			continue
		}
		cursor := record.Part{Namespace: w.Namespace, Key: w.Destination, Partition: uint32(m.Partition)}
		// The partition knows the offsets that a restore has left out. Once it is gone, every offset counts.
		p, _ := query.GetPartition(state, cursor.Stream())
		p = cmp.Or(p, &record.Partition{})
		moves = append(moves, &sealanev1.CursorMove{
			From:    stream.EntryID{Partition: cursor.Partition, Offset: m.From + 1}.String(),
			To:      stream.EntryID{Partition: cursor.Partition, Offset: m.To + 1}.String(),
			Entries: int64(p.Count(m.From, m.To)) - int64(p.Count(m.To, m.From)),
		})
	}
	return moves
}
