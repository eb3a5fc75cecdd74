package streams

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// CheckDefinition refuses a stream or subscription that cannot be installed yet, or at all.
func (t *Tx) CheckDefinition(d *record.Destination) (*record.Rejection, error) {
	if !stream.IsKey(d.Name) {
		return nil, nil
	}
	if !t.Follows(rules.Streams) {
		return record.ErrNotSupported.With("name", "streams need apply version %d", rules.Streams), nil
	}
	if stream.IsStream(d.Name) {
		s, err := stream.Decode[stream.Stream](d.Target)
		if err != nil || len(s.Shards) > stream.MaxPartitions || s.MaxAge < 0 {
			return record.ErrInvalidArgument.With("target", "is not the definition of a stream"), nil
		}
		if (s.MaxAge > 0 || s.TrimSettled) && !t.Follows(rules.StreamRetention) {
			return record.ErrNotSupported.With("target", "retention_max_age and when_full need apply version %d",
				rules.StreamRetention), nil
		}
		return nil, nil
	}
	s, err := stream.Decode[stream.Subscription](d.Target)
	if err != nil {
		return record.ErrInvalidArgument.With("target", "is not the definition of a subscription"), nil
	}
	if len(s.Filter.Choices) > 0 && !t.Follows(rules.AttributeChoices) {
		return record.ErrNotSupported.With("target", "attribute_values needs apply version %d",
			rules.AttributeChoices), nil
	}
	if s.Filter.None && !t.Follows(rules.SwitchingOff) {
		return record.ErrNotSupported.With("target", "switched_off needs apply version %d", rules.SwitchingOff), nil
	}
	if of, err := t.Newest(d.Namespace, stream.Of(d.Name)); err != nil || of == nil {
		return record.Part{Key: stream.Of(d.Name)}.NotFound(), err
	}
	return nil, nil
}

// Define brings partitions and cursors in line with a version that has become the newest, in place of previous.
func (t *Tx) Define(d, previous *record.Destination) error {
	if !stream.IsKey(d.Name) {
		return nil
	}
	return t.EachPart(d.Namespace, d.Name, func(h *txn.CachedPart, p *record.Partition) error {
		switch {
		case h.Partition != nil: // d defines the stream itself
			p.Deleted = p.Deleted || d.Deleted // the leader removes its entries, page by page
		case d.Deleted || p.Deleted:
			if h.Cursor != nil && !p.Deleted && t.Follows(rules.GuardedChanges) {
				query.NoteDeparture(p, h.Cursor, t.Now)
				t.noteRead(p, h.Cursor)
			}
			h.Cursor = nil
		default:
			return t.defineCursor(h, p, d, previous)
		}
		return nil
	})
}

// noteRead remembers how far a subscription that is being deleted has read, unless it began after unread entries.
func (t *Tx) noteRead(p *record.Partition, c *record.Cursor) {
	if t.Follows(rules.DefaultsSpareUnread) && c.Origin <= max(p.ReadThrough, p.Trimmed) {
		p.ReadThrough = max(p.ReadThrough, c.Position(p))
	}
}

func (t *Tx) defineCursor(h *txn.CachedPart, p *record.Partition, d, previous *record.Destination) error {
	_, s, err := t.SubscriptionDefinition(h.Name)
	if err != nil {
		return err
	}
	if h.Cursor == nil {
		h.Cursor, err = t.newCursor(h.Name, p, d, s)
	} else if previous != nil {
		err = t.noteFilter(h.Cursor, p, previous, &s.Filter)
	}
	if err != nil {
		return err
	}
	h.Cursor.Maxlen = s.Maxlen
	if h.Cursor.Type == stream.Push && t.Follows(rules.SwitchingOff) {
		return t.redefinePush(h.Cursor, p, s)
	}
	if h.Cursor.Type == stream.Group && t.Follows(rules.GroupRates) {
		h.Cursor.Spacing = d.Limits.Spacing(d.Spread)
		h.Cursor.Turn = d.Limits.Spacing(1)
	}
	if h.Cursor.Type != stream.Group || d.Circuit.FailureThreshold > 0 {
		return nil
	}
	l, err := t.Lane(h.Cursor.Lane)
	if err != nil {
		return err
	}
	t.ResetCircuits(l) // a circuit that is turned off while open would never close
	return nil
}

// redefinePush records what the earlier versions of a push subscription have decided.
func (t *Tx) redefinePush(c *record.Cursor, p *record.Partition, s *stream.Subscription) error {
	if c.Off && !s.Filter.None && !t.Follows(rules.Spans) {
		// The relay may not have passed the last entries from the time when the endpoint was off.
		c.Offset = p.Head
	}
	c.Off = s.Filter.None
	if optIn := s.Filter.Versions.OptIn; !slices.Equal(c.OptIn, optIn) {
		// A relay that has not reached the last change yet goes on with the choice that it has.
		if c.Position(p)+1 >= c.Earlier.Before {
			c.Earlier.OptIn = c.OptIn
		}
		c.Earlier.Before = p.Head + 1
		c.OptIn = optIn
	}
	// A running backup may have copied a lane's shard before the last entries were relayed to it.
	held, err := query.PinnedUntil(t.State)
	if held <= t.Now {
		c.Redefined = record.CursorReached(c, p)
	}
	return err
}

func (t *Tx) newCursor(
	name record.Part, p *record.Partition, d *record.Destination, s *stream.Subscription,
) (*record.Cursor, error) {
	offset, err := record.OffsetBefore(p, t.State, s.Start.At)
	if err != nil {
		return nil, err
	}
	c := &record.Cursor{
		Part:   name,
		Type:   s.Type,
		Offset: offset,
		Origin: offset, DueFrom: policy.MaxTime,
		OptIn: s.Filter.Versions.OptIn,
	}
	if t.Follows(rules.GuardedChanges) {
		c.Added = t.Now
	}
	if t.Follows(rules.Spans) {
		c.First = offset + 1
	}
	if s.Type != stream.Group {
		return c, nil
	}
	t.StartLifetimes(c)
	// A pause may have reached the shard before the definition.
	l, err := t.EnsureLane(txn.LaneName{Namespace: name.Namespace, Destination: name.Key, Slot: name.Partition})
	if err != nil {
		return nil, err
	}
	t.Target(l, d.TargetKey)
	c.Lane = l.ID
	return c, t.State.Set(record.GroupLanePrefix(p.Namespace, p.Key).Lane(l.ID), []byte{record.RecordVersion})
}

// EachPart calls fn for each partition in this shard of a stream, or of a subscription's stream. h holds the partition
// or the cursor that key names, and is marked as redefined. The partition's revision rises, which outdates any plan to
// trim, and its list of endpoints is dropped.
func (t *Tx) EachPart(namespace, key string, fn func(h *txn.CachedPart, p *record.Partition) error) error {
	_, s, err := t.StreamDefinition(record.Part{Namespace: namespace, Key: stream.Of(key)})
	if err != nil {
		return err
	}
	for number, shard := range s.Shards {
		if shard != t.Workspace.Shard {
			continue
		}
		name := record.Part{Namespace: namespace, Key: key, Partition: uint32(number)}
		of, err := t.Part(name.Stream())
		if err != nil {
			return err
		}
		h, err := t.Part(name)
		if err != nil {
			return err
		}
		if of.Partition == nil {
			t.Meta.Partitions++
			of.Partition = &record.Partition{
				Part: of.Name,
				ID:   t.Meta.Partitions,
			}
		}
		of.Partition.Revision++
		of.Partition.Endpoints = nil
		of.Dirty = true
		of.Full = nil
		h.Dirty = true
		h.Redefined = true
		if err := fn(h, of.Partition); err != nil {
			return err
		}
	}
	return nil
}
