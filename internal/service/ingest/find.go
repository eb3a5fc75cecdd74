package ingest

import (
	"context"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// naming is the part of a cancellation or a reschedule that says what it is about.
type naming interface {
	GetId() string
	GetStream() string
	GetIdempotencyKey() string
	GetOrderingKey() string
}

// noID stands in a URL for the ID of a request that has keys instead.
const noID = "-"

// find returns the message that a request names, and its shard. An event is found only while it is delayed.
func (s *Service) find(ctx context.Context, m naming) (record.MessageID, *group.Shard, error) {
	switch {
	case m.GetStream()+m.GetIdempotencyKey()+m.GetOrderingKey() != "":
		return s.findByKey(ctx, m)
	case strings.HasPrefix(m.GetId(), stream.EventIDPrefix):
		return s.findEvent(ctx, m.GetId())
	}
	return s.findMessage(ctx, m.GetId())
}

func (s *Service) findByKey(ctx context.Context, m naming) (id record.MessageID, sh *group.Shard, err error) {
	var c request.Checker
	if m.GetId() != "" && m.GetId() != noID {
		c.Fail("id", "excludes stream, idempotency_key and ordering_key")
	}
	if m.GetIdempotencyKey() == "" {
		c.Fail("idempotency_key", "is required with stream and ordering_key")
	}
	c.Object("stream", m.GetStream())
	c.Key("idempotency_key", m.GetIdempotencyKey())
	c.Key("ordering_key", m.GetOrderingKey())
	if err := c.Err(); err != nil {
		return id, nil, err
	}
	d, err := s.definitions.Definition(ctx, catalog.Streams, auth.NamespaceOf(ctx), m.GetStream())
	if err != nil {
		return id, nil, err
	}
	holder, sh, err := s.holderOfKey(ctx, d, m.GetOrderingKey(), m.GetIdempotencyKey(), record.LastUseOfKey)
	id, appended := holder.Delayed, holder.Appended
	switch {
	case err != nil || !id.IsZero():
		return id, sh, err
	case !appended.IsZero():
		return id, sh, inStream(appended)
	}
	return id, sh, record.ErrMessageNotFound.With("idempotency_key", "belongs to no event of stream %q with the "+
		"ordering_key %q", m.GetStream(), m.GetOrderingKey())
}

// holderOfKey returns the delayed publish or else the appended event that has an idempotency key, and the key's shard.
func (s *Service) holderOfKey(
	ctx context.Context, d *definitions.Definition, orderingKey, key string, appended query.KeyLookup,
) (holder query.PublishOfKey, sh *group.Shard, err error) {
	partition := catalog.SlotOf(orderingKey, key, nil, uint32(len(d.Shards)))
	sh = d.Shards[partition]
	err = s.reader.Confirmed(ctx, sh, true, func(v *read.View) (err error) {
		holder, err = query.HolderOfKey(v.State, d.Part(partition), orderingKey, key, appended)
		return err
	})
	return holder, sh, err
}

func (s *Service) findEvent(ctx context.Context, text string) (id record.MessageID, sh *group.Shard, err error) {
	var c request.Checker
	event := c.EventID("id", text)
	if err := c.Err(); err != nil {
		return id, nil, err
	}
	s.groups.Control.CatchUp(ctx)
	unknown := record.ErrMessageNotFound.With("id", "%s is no delayed event of this namespace", event)
	of, found, err := catalog.StreamOfEvent(s.groups.ControlState(), auth.NamespaceOf(ctx), event)
	switch {
	case err != nil:
		return id, nil, err
	case !found:
		return id, nil, unknown
	case !event.Entry().IsGiven():
		return id, nil, inStream(event)
	}
	name := record.Part{Namespace: of.Namespace, Key: of.Spec.Name, Partition: event.Entry().Home()}
	sh = s.groups.ShardOfSlot(&of, name.Partition)
	err = s.reader.Confirmed(ctx, sh, false, func(v *read.View) error {
		m, err := query.DelayedPublish(v.State, name, event)
		if err != nil {
			return err
		}
		if m != nil {
			id = m.ID
			return nil
		}
		p, err := query.OpenPartition(v.State, name)
		if err != nil {
			return err
		}
		_, appended, err := query.Position(v.State, p, event)
		switch {
		case err != nil:
			return err
		case appended:
			return inStream(event)
		}
		return unknown
	})
	return id, sh, err
}

// inStream refuses a request about an event that is not delayed any more, or never was.
func inStream(id stream.EventID) error {
	const text = "%s to its stream as the event %s, which receivers may not have yet"
	err := record.ErrAlreadyTerminal.With("state", text, record.StateDelivered, id)
	return apierr.WithMetadata(err, "state", record.StateDelivered.String())
}

// findMessage parses a message ID, finds the message's shard, and checks that the message is in the caller's namespace.
// A message never changes its namespace, so a stale read is enough.
func (s *Service) findMessage(ctx context.Context, text string) (record.MessageID, *group.Shard, error) {
	id, err := request.MessageID("id", text)
	if err != nil {
		return id, nil, err
	}
	r, err := s.groups.ShardFor(id)
	if err != nil {
		return id, nil, apierr.FieldError("id", err)
	}
	namespace, err := s.namespaceOfMessage(ctx, r, id)
	if err == nil && namespace != auth.NamespaceOf(ctx) {
		err = apierr.MessageNotFound(id)
	}
	if err != nil {
		return id, nil, s.groups.Restored(id, err)
	}
	return id, r, nil
}

// namespaceOfMessage reads a message's namespace. It never changes, so a stale read is enough if it finds the message.
func (s *Service) namespaceOfMessage(
	ctx context.Context, sh *group.Shard, id record.MessageID,
) (namespace string, err error) {
	f := read.Freshness{Consistency: sealanev1.Consistency_local, Confirm: true, Wait: read.DefaultWait}
	_, err = s.reader.Look(ctx, sh, f, func(v *read.View) error {
		m, err := query.GetOutline(v.State, id)
		if err == nil && m == nil {
			err = apierr.MessageNotFound(id)
		}
		if err == nil {
			namespace = m.Message.Namespace
		}
		return err
	})
	return namespace, err
}
