package ingest

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// released is the lost_id of an item that is to be accepted although it was refused for its former lost_id.
const released = "released"

// describeRestore tells a relay which of its rows the cluster may have lost. It gives ages and not times, because the
// relay compares them with the clock of its database.
func (s *Service) describeRestore(out *sealanev1.CheckOutboxResponse) error {
	since, err := catalog.LostSince(s.groups.ControlState())
	if err != nil || since == 0 {
		return err
	}
	cluster, _, err := catalog.GetCluster(s.groups.ControlState())
	if err != nil {
		return err
	}
	now := policy.Time(time.Now().UnixNano())
	out.RestoredPointAge = durationpb.New(now.Sub(since))
	if resumed := cluster.ResumedAt(); resumed != 0 {
		out.ResumeAge = durationpb.New(now.Sub(resumed))
	}
	return nil
}

// judgeLost completes a lost item from its request, and refuses it if the cluster takes no such items, or if a change
// that the restore has undone stops it.
func (s *Service) judgeLost(
	ctx context.Context, item *catalog.LostItem, id string, written *timestamppb.Timestamp,
) error {
	item.CreatedAt = policy.Time(time.Now().UnixNano())
	if written != nil {
		item.CreatedAt = policy.Time(written.AsTime().UnixNano())
	}
	toStream := stream.IsStream(item.Target)
	if event, ok := stream.ParseEventID(id); ok && toStream {
		item.Event = event
	} else if message, err := record.ParseID(id); err == nil && message.IsSerial() == toStream {
		item.Message = message // for a stream, that of a delayed publish from before apply version 15
	} else if id != "" && id != released {
		return apierr.Invalid("lost_id", "is no ID that was given for this target")
	}
	control := s.groups.ControlState()
	since, err := catalog.LostSince(control)
	switch {
	case err != nil:
		return err
	case since == 0 && id != released:
		return apierr.Invalid("lost_id", "is taken only by a restored cluster, until %d days after its resume",
			catalog.UndoneKept/(24*time.Hour))
	case item.Message.Incarnation() == s.groups.Cluster.Incarnation:
		return apierr.Invalid("lost_id", "is an ID of this cluster")
	}
	if err := s.upgrader.Require(ctx, rules.LostRows, "lost_id"); err != nil {
		return err
	}
	j, err := catalog.JudgeLost(control, item)
	if err == nil && j.StoppedBy == nil && toStream && !item.Message.IsZero() {
		// An erasure would have named the event by the ID that it got at its append, which is not known.
		item.Message = record.MessageID{}
		j, err = catalog.JudgeLost(control, item)
	}
	if c := j.StoppedBy; c != nil && c.Creates {
		return record.ErrAlreadyTerminal.With("lost_id",
			"is of the customer of the undone change %d, which was left out", c.Number)
	} else if c != nil {
		return record.ErrAlreadyTerminal.With("lost_id", "is stopped by the undone change %d (%s)", c.Number, c.Kind)
	}
	if c := j.DoubtedBy; c != nil && id != released {
		return apierr.Invalid("lost_id", "is not known, so the undone change %d may have erased this", c.Number)
	}
	return err
}

// stoppedLost returns the error that ends an item whose target does not exist, if the item is a lost one and an undone
// change stops it. That change is usually the target's deletion, and the item would otherwise wait for ever.
func (s *Service) stoppedLost(
	ctx context.Context, namespace, target string, id *string, written *timestamppb.Timestamp,
) error {
	if id == nil {
		return nil
	}
	err := s.judgeLost(ctx, &catalog.LostItem{Namespace: namespace, Target: target}, *id, written)
	if errors.Is(err, record.ErrAlreadyTerminal) {
		return err
	}
	return nil
}

// submitLost makes a Submit that of a lost message. The message keeps its former ID if that names its lane's shard.
func (s *Service) submitLost(ctx context.Context, m *sealanev1.SubmitRequest, cmd *command.Submit) error {
	item := catalog.LostItem{
		Namespace: cmd.Namespace,
		Target:    cmd.Destination,
		EventType: cmp.Or(m.EventType, m.Attributes[record.AttributeEventType]),
		DeliverAt: cmd.DeliverAt,
		ExpireAt:  cmd.ExpireAt,
	}
	if err := s.judgeLost(ctx, &item, *m.LostId, m.CreatedAt); err != nil {
		return err
	}
	cmd.DeliverAt = item.DeliverAt
	cmd.ExpireAt = item.ExpireAt
	cmd.LostAt = cmp.Or(policy.Time(item.Message.UnixMillis()*int64(time.Millisecond)), item.CreatedAt)
	if cmd.LostAt <= 0 || cmd.LostAt > policy.MaxTime {
		return apierr.Invalid("lost_id", "has an impossible time")
	}
	if item.Message.Shard() == cmd.ID.Shard() && s.groups.Cluster.RestoredFrom(item.Message.Incarnation()) != nil {
		cmd.ID = item.Message
	}
	return nil
}

// publishLost makes a Publish that of a lost event. The event keeps its former ID if that names its partition.
func (s *Service) publishLost(
	ctx context.Context, m *sealanev1.PublishRequest, cmd *command.Publish, shard uint16,
) error {
	entry := &cmd.Entry
	item := catalog.LostItem{
		Namespace: cmd.Namespace,
		Target:    cmd.Key,
		Shard:     shard,
		EventType: entry.EventType,
		DeliverAt: cmd.DeliverAt,
		ExpireAt:  entry.ExpireAt,
	}
	if err := s.judgeLost(ctx, &item, *m.LostId, m.CreatedAt); err != nil {
		return err
	}
	cmd.DeliverAt = item.DeliverAt
	entry.ExpireAt = item.ExpireAt
	entry.Repeated = true
	first := cmp.Or(item.Event.PublishedAt(), item.CreatedAt)
	if first <= 0 || first > policy.MaxTime {
		return apierr.Invalid("lost_id", "has an impossible time")
	}
	if item.Event.BelongsTo(cmd.Namespace, cmd.Key) && item.Event.Entry().Home() == cmd.Partition {
		entry.Given = item.Event
	} else {
		entry.OriginalAt = first
	}
	return nil
}
