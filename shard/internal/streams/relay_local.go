package streams

import (
	"bytes"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/record"
)

// Local endpoints. An endpoint that lives in the shard of its stream needs no copy of an entry. A Relay names only the
// offsets, and the messages share the payloads.
//
// While all push subscriptions of a partition are local and have every earlier entry, a publish does the work of the
// Relay and the SaveRelay itself, which saves their log entries. It writes the same marks and the same position as they
// would. So it can give up at any point, for a full lane or a burst: Partition.Relayed then stays behind the head, and
// the leader relays from there until a SaveRelay reaches the head again.

const (
	// maxFanOut is the number of messages after which the publishes of one partition and log entry stop making more. A
	// burst is left to the leader, which lets other namespaces go between.
	maxFanOut = 32
	// shareBudget bounds what one log entry writes for messages that share payloads, in bytes. The size of their
	// commands does not.
	shareBudget = 1 << 20
)

// takeStored takes the entries that a batch names. It passes over those that were trimmed or erased meanwhile.
func (w *relaying) takeStored(c *command.Relay) (*record.Rejection, error) {
	h, err := w.LivePartition(c.Stream())
	if err != nil || h == nil {
		return c.Stream().NotFound(), err
	}
	p := h.Partition
	for _, offset := range c.Offsets {
		switch {
		case offset <= w.mark.Offset:
			continue
		case offset <= p.Trimmed:
			w.mark.Offset = offset
			continue
		case offset > p.Head || p.Skipped(offset):
			return record.ErrStale.With("offsets", "the partition has no entry %d", offset), nil
		case w.Streams.ShareSpent >= shareBudget && !w.resending: // whose page bounds its work
			return nil, nil
		}
		e, err := p.Entry(w.State, offset)
		if err != nil {
			return nil, err
		}
		if e.Erased() {
			w.mark.Offset = offset
			continue
		}
		e.Payload = bytes.Clone(e.Payload) // an effect keeps it
		if rej, err := w.share(h, e); err != nil || rej != nil {
			return rej, err
		}
	}
	return nil, nil
}

// share is take for an entry of a partition in this shard.
func (w *relaying) share(h *txn.CachedPart, e *record.StreamEntry) (*record.Rejection, error) {
	if len(e.Parts) > 0 && !w.toStream() {
		d, err := w.Newest(w.from.Namespace, w.from.Key)
		if err != nil || d == nil {
			return w.from.NotFound(), err
		}
		_, s, err := w.SubscriptionDefinition(w.from.Part)
		if err != nil {
			return nil, err
		}
		e = e.In(s.Filter.Choose(&e.Labels))
	}
	p := h.Partition
	p.Pushed = max(p.Pushed, e.Offset)
	h.Dirty = true
	w.Streams.ShareSpent += leaseCost + e.Size() - int(e.PayloadBytes)
	return w.take(e, message.Sharing(p, e))
}

// listEndpoints sets Partition.Endpoints if local has all push subscriptions. The leader may not have seen the
// newest definitions yet, so its list is compared with the cursors.
func (t *Tx) listEndpoints(h *txn.CachedPart, local []string) error {
	if len(local) == 0 {
		return nil
	}
	if err := t.WriteParts(); err != nil {
		return err
	}
	var keys []string
	cursors := 0
	err := h.Partition.ScanCursors(t.State, func(c *record.Cursor) (bool, error) {
		cursors++
		if cursors > command.MaxLocal || c.Type == stream.Push && !slices.Contains(local, c.Key) {
			keys = nil
			return false, nil
		}
		if c.Type == stream.Push {
			keys = append(keys, c.Key)
		}
		return true, nil
	})
	h.Partition.Endpoints = keys
	h.Dirty = true
	return err
}

// fanOut relays a new entry that directly follows Partition.Relayed, and reports whether every endpoint is served.
func (t *Tx) fanOut(h *txn.CachedPart, e *record.StreamEntry) (bool, error) {
	p := h.Partition
	if len(p.Endpoints) == 0 || h.FannedOut >= maxFanOut || t.Streams.ShareSpent >= shareBudget {
		return false, nil
	}
	for _, key := range p.Endpoints {
		served, err := t.serveEndpoint(h, key, e)
		if err != nil || !served {
			return false, err
		}
	}
	p.Relayed = e.Offset
	return true, nil
}

// serveEndpoint reports whether an endpoint has taken a new entry, or does not select it.
func (t *Tx) serveEndpoint(h *txn.CachedPart, key string, e *record.StreamEntry) (bool, error) {
	push, err := t.Part(record.Part{Namespace: h.Name.Namespace, Key: key, Partition: h.Name.Partition})
	if err != nil || push.Cursor == nil || !push.Cursor.Following {
		return false, err
	}
	c := push.Cursor
	_, s, err := t.SubscriptionDefinition(c.Part)
	if err != nil {
		return false, err
	}
	if !e.SelectedBy(&s.Filter) {
		return true, nil
	}
	w, rej, err := t.openRelay(&command.Relay{
		Part: c.Part, Destination: s.Destination, Seeks: c.Seeks, SeekID: c.SeekID, Repeats: c.Repeats,
		SeekParty: c.SeekParty, Restored: h.Partition.Restored, Listed: c.Listed,
	})
	if err != nil || rej != nil {
		return false, err
	}
	if w.proposedID, err = t.idToAdmit(e, w.lane.ID); err != nil {
		return false, err
	}
	if rej, err := w.share(h, e); err != nil || rej != nil {
		return false, err
	}
	h.FannedOut++
	return true, w.saveMark()
}
