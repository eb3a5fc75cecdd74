package operationapi

import (
	"context"
	"fmt"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// eraseWork reads the parameters of an erase operation. It accepts a deleted stream, because messages made from a
// stream's entries outlive the stream.
func (s *Service) eraseWork(ctx context.Context, m *sealanev1.CreateOperationRequest, r *workReader) error {
	w := r.w
	p := m.GetErase()
	if _, err := parseSearchPlace(p.GetPageToken()); err != nil {
		return err
	}
	if len(p.GetEventIds())+len(p.GetMessageIds()) > 0 || p.GetAttribute() != "" {
		return s.eraseManyWork(ctx, m, r)
	}
	if p.GetStream() == "" {
		r.Fail(r.field("stream"), "is required, unless event_ids, message_ids or attribute is given")
		return r.Err()
	}
	// A retried request must refer to the same stream as its first try, even if the name has been reused since.
	s.groups.Control.CatchUp(ctx)
	first, err := catalog.GetWork(s.groups.ControlState(), registeredID(w.Namespace, m.GetOperationId()))
	if err != nil {
		return err
	}
	if first != nil && stream.Name(first.Destination) == p.GetStream() {
		id := r.EntryOrEvent(r.field("entry_id"), p.GetEntryId(), stream.MaxPartitions)
		w.Destination = first.Destination
		w.Slot = id.Partition
		w.Offset = id.Offset
		w.AsOf = first.AsOf
		if id.ByEvent {
			w.AsOf = id.Event.PublishedAt()
		}
		return r.Err()
	}
	if w.Destination, err = s.definitions.LastKey(ctx, catalog.Streams, w.Namespace, p.GetStream()); err != nil {
		return err
	}
	if event, ok := stream.ParseEventID(p.GetEntryId()); ok {
		if w.Destination, err = s.streamOfEvent(w.Namespace, w.Destination, event); err != nil {
			return err
		}
	}
	last, ok, err := catalog.Newest(s.groups.ControlState(), w.Namespace, w.Destination)
	if err != nil {
		return err
	}
	if !ok {
		return record.Part{Key: w.Destination}.NotFound()
	}
	id := r.EntryOrEvent(r.field("entry_id"), p.GetEntryId(), int(last.Spec.Lane.Spread))
	switch {
	case r.Err() != nil:
	case id.ByEvent && (!id.Event.BelongsTo(w.Namespace, w.Destination) || id.Home() >= last.Spec.Lane.Spread):
		r.Fail(r.field("entry_id"), "is no event of stream %q", p.GetStream())
	case id.Offset == 0 && !id.IsGiven():
		r.Fail(r.field("entry_id"), "is %s, and offsets start at 1", id.EntryID)
	}
	w.Slot = id.Partition
	w.Offset = id.Offset
	if r.Err() != nil {
		return r.Err()
	}
	event := id.Event
	if id.ByEvent {
		w.AsOf = event.PublishedAt() // so a later entry at the same offset is left alone
	} else if event, err = s.findEntry(ctx, w); err != nil || event.IsZero() {
		return err
	}
	streams, began, err := s.copyStreams(ctx, w.Namespace)
	if err != nil || len(streams) == 0 && !event.Entry().IsGiven() {
		return err
	}
	// Only the erasure of a list takes copies and given IDs.
	w.Entries = []command.EntryToErase{command.EntryToEraseOf(w.Destination, event)}
	w.Destination = ""
	w.Slot = 0
	w.Offset = 0
	w.AsOf = 0
	return s.findCopies(ctx, m, w, streams, began)
}

// streamOfEvent returns the catalog key of the stream that an event was published to. A name can be reused, so it
// checks every stream that has had the same name as the stream with the catalog key newest. If none matches, it returns
// newest.
func (s *Service) streamOfEvent(namespace, newest string, event stream.EventID) (string, error) {
	name := stream.Name(newest)
	named, err := catalog.Streams.Lookup(s.groups.ControlState(), namespace, name)
	for use := named.Uses; use > 0; use-- {
		if key := stream.Key(name, use); event.BelongsTo(namespace, key) {
			return key, nil
		}
	}
	return newest, err
}

// findEntry checks that the entry to erase has been published, and sets Work.AsOf. It accepts an entry that was lost in
// a restore, because the restored copy of another shard may still hold messages made from that entry. It returns the
// ID of the entry's event, if the entry is stored.
func (s *Service) findEntry(ctx context.Context, w *controlops.Work) (event stream.EventID, err error) {
	name := record.Part{Namespace: w.Namespace, Key: w.Destination, Partition: w.Slot}
	sh, err := s.groups.FindSlot(ctx, name.Namespace, name.Key, name.Partition)
	if err != nil {
		return event, err
	}
	err = s.reader.Confirmed(ctx, sh, true, func(v *read.View) error {
		p, err := query.GetPartition(v.State, name)
		if err != nil {
			return err
		}
		if p == nil {
			return name.NotFound()
		}
		floor, err := record.OffsetFloor(v.State)
		if err != nil {
			return err
		}
		if rej := p.CheckOffset("erase.entry_id", w.Offset); rej != nil && w.Offset > floor {
			return rej
		}
		meta, err := record.ReadMeta(v.State)
		if err != nil {
			return err
		}
		// The entry is not stored, so set AsOf to an upper bound on its publish time. That is the shard's clock or, if
		// the clock was set back, the highest time that it had reached before.
		if w.Offset <= p.Trimmed || w.Offset > p.Head || p.Skipped(w.Offset) {
			reset, err := record.LastClockReset(v.State)
			w.AsOf = max(meta.Clock, reset.Highest)
			return err
		}
		e, err := p.Entry(v.State, w.Offset)
		if err != nil {
			return err
		}
		w.AsOf = max(meta.Clock, e.At)
		event = p.EventID(e)
		return nil
	})
	return event, err
}

// fileErasure reports which nodes have removed the erased content from their files, according to the latest handshake
// with each node. It returns nil for an operation that has erased nothing.
func (s *Service) fileErasure(o *catalog.Operation) *sealanev1.FileErasure {
	if o.ErasedIndex == 0 {
		return nil
	}
	within := catalog.EraseFilesWithin
	if o.Work.Urgent {
		within = catalog.EraseFilesUrgentlyWithin
	}
	nodes, err := catalog.Nodes(s.groups.ControlState())
	if err != nil {
		return nil // an empty list of pending nodes would wrongly say that every node has scrubbed its files
	}
	out := &sealanev1.FileErasure{Deadline: convert.Timestamp(o.CompletedAt.Add(within))}
	hellos := s.peers.LastHellos()
	for _, n := range nodes {
		scrubbed := s.proc.Scrubbed.Load()
		if n.ID != s.cfg.NodeID {
			scrubbed = 0
			if answer := hellos[n.ID].Answer; answer.GetReplica() == n.Replica {
				scrubbed = answer.GetScrubbed()
			}
		}
		switch {
		case n.State == catalog.NodeRemoved:
		case scrubbed >= o.ErasedIndex:
			out.DoneNodes = append(out.DoneNodes, n.ID)
		default:
			out.PendingNodes = append(out.PendingNodes, n.ID)
		}
	}
	return out
}

// leftInStreams returns a note that streams may still store the payloads of purged messages, or "" if that applies to
// none of a shard's messages.
func leftInStreams(r *record.OperationRecord) string {
	if r.LeftInStreams == 0 {
		return ""
	}
	return fmt.Sprintf(
		"streams may still store the payloads of %d of these messages; the operation erase removes an entry",
		r.LeftInStreams)
}
