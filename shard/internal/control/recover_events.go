package control

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/streams"
	"github.com/sealane/sealane/shard/record"
)

// A delivered message is removed long before its event leaves the stream, and a skipped event never had one. So between
// its two phases a recover walks through the streams, and makes new messages. The streams may be in other shards, so
// the coordinator reads them, and each step brings the events that it has found.

// walked reports whether the walk through the streams passes the event of a message.
func (r *recovery) walked(m *record.Message) bool {
	return m.ErasedAt == 0 && m.Source != nil && slices.ContainsFunc(r.p.Missed, func(in command.Missed) bool {
		return in.Has(m.Source)
	})
}

// walkPage takes the events of a step, as far as the page has room.
func (r *recovery) walkPage() error {
	page, walk := r.p.Events, &r.p.op.Walk
	if page == nil {
		return nil
	}
	walk.Leg = uint64(page.Leg)
	for _, found := range page.Found {
		walk.Offset = found.Offset - 1
		if len(r.p.items) >= r.p.room {
			return nil
		}
		if taken, err := r.takeEvent(found); err != nil || !taken {
			return err
		}
	}
	walk.Offset = page.Through
	walk.Done = page.Last
	r.p.op.Recovered.AtLeast = r.p.op.Recovered.AtLeast || page.Cut
	return nil
}

// takeEvent sends or counts one event. taken is false if the event has to wait for another page.
func (r *recovery) takeEvent(found command.FoundEvent) (taken bool, err error) {
	counts := &r.p.op.Recovered
	var counter *uint64
	var why *record.Rejection
	switch found.As {
	case command.FoundDelivered:
		counter = &counts.Delivered
	case command.FoundSkipped:
		counter = &counts.Skipped
	case command.FoundNotKnown:
		counter = &counts.NotKnown
	case command.FoundHeld:
		return r.takeHeld(found)
	case command.FoundLate:
		why = record.ErrExpireAtPassed.With("expire_at", "an event would be sent too late")
	case command.FoundWithdrawn:
		why = record.ErrWithdrawn.With("event", "was withdrawn, cancelled or skipped by its sender")
	default:
		counts.LeftUnknown++
		return true, nil
	}
	var it record.OperationItem
	if why == nil && !r.p.DryRun {
		if taken, why, err = r.resend(found, &it); err != nil || !taken {
			return false, err
		}
	}
	if why == nil {
		*counter++
	}
	r.p.note(it, why)
	return true, nil
}

// takeHeld sends an event that waits in the stream. It has been counted when the recover was requested, and is an item
// only so that the recover keeps its pace. If the lane refuses it, it is left to the relay.
func (r *recovery) takeHeld(found command.FoundEvent) (taken bool, err error) {
	var it record.OperationItem
	taken, _, err = r.resend(found, &it)
	if !it.Ref.ID.IsZero() {
		r.p.items = append(r.p.items, it)
	}
	return taken, err
}

// resend makes the message of an event, and names it in an item. taken is as for takeEvent.
func (r *recovery) resend(
	found command.FoundEvent, it *record.OperationItem,
) (taken bool, why *record.Rejection, err error) {
	if found.OrderingKey != "" {
		if sent, err := r.sendEarlier(found); err != nil || !sent {
			return false, nil, err
		}
	}
	batch := *cmp.Or(r.p.Events.Batch, &command.Relay{})
	batch.SeekID = r.p.OperationID
	batch.SeekParty = r.p.Party
	batch.SoughtAt = max(r.p.op.FirstAt, found.At)
	if found.As != command.FoundHeld {
		batch.Repeats = found.Offset
	}
	i := slices.IndexFunc(batch.Entries, func(e record.StreamEntry) bool { return e.Offset == found.Offset })
	if i >= 0 {
		batch.Entries = batch.Entries[i : i+1]
	} else {
		batch.Offsets = []uint64{found.Offset}
	}
	id := r.NextMessageID()
	made, why, err := r.Resend(&batch)
	if err != nil || !made {
		return true, why, err
	}
	m, err := r.ExistingMessage(id)
	if err != nil {
		return false, nil, err
	}
	g, err := r.Current(m)
	if err != nil {
		return false, nil, err
	}
	*it = record.OperationItem{Ref: record.Ref{ID: id, Generation: g.Number}, Lane: g.Lane, State: g.State}
	if !g.Ordered {
		return true, nil, nil
	}
	if err := r.moveToOriginalPlace(m, g); err != nil {
		return false, nil, err
	}
	if err := r.SaveGeneration(id, g); err != nil {
		return false, nil, err
	}
	return true, nil, r.restoreOrder(m)
}

// sendEarlier sends the queued messages that have an event's ordering key and are older. It reports whether none is
// left and the page has room for the event.
func (r *recovery) sendEarlier(found command.FoundEvent) (sent bool, err error) {
	part := append(record.ReplayQueuePrefix(r.key), streams.RecoverQueuePart(record.OrderHash(found.OrderingKey))...)
	end := append(slices.Clip(part), eventPlace(found.At, found.Offset)...)
	items, err := record.Collect(r.State, part, end, r.p.room-len(r.p.items), indexItemOf)
	if err != nil {
		return false, err
	}
	full := len(r.p.items)+len(items) >= r.p.room
	err = r.sendItems(items)
	r.p.op.Cursor = nil // the front of the queue has not been sent
	return !full && r.p.op.Waiting == "", err
}
