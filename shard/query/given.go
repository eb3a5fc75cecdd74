package query

import (
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// DelayedPublish returns the message under which the event with a given ID was accepted, or nil if it is not kept. The
// reader must be of the partition's shard.
func DelayedPublish(r record.Reader, p record.Part, id stream.EventID) (*record.Message, error) {
	// The messages that were made of the event are younger.
	m, err := oldestOfGiven(r, p, id)
	if m == nil || !stream.IsStream(m.Destination) {
		return nil, err
	}
	return m, nil
}

// oldestOfGiven returns this shard's oldest message with a given event ID, or nil.
func oldestOfGiven(r record.Reader, p record.Part, id stream.EventID) (found *record.Message, err error) {
	prefix := record.GivenMessagePrefix(nil, p, id)
	err = r.Scan(prefix, record.PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
		m, err := EntryMessage(r, k, v)
		if err != nil || m.Given != id {
			return true, err
		}
		found = m
		return false, nil
	})
	return found, err
}

// Position returns the ID that has the position and the time of an event's entry. That is the event's own ID, unless it
// was delayed, or lost and published again. ok is false if the event is still delayed, or if its shard no longer knows
// where a delayed one was.
func Position(r record.Reader, p *record.Partition, id stream.EventID) (at stream.EventID, ok bool, err error) {
	offset, err := record.GetRecord(r, record.GivenKey(nil, p, id), record.DecodeGivenOffset)
	if err != nil {
		return at, false, err
	}
	if offset != nil {
		e, err := p.Entry(r, *offset)
		if err != nil {
			return at, false, err
		}
		return stream.NewEventID(p.Namespace, p.Key, stream.EntryID{Partition: p.Partition, Offset: e.Offset}, e.At),
			true, nil
	}
	m, err := oldestOfGiven(r, p.Part, id)
	if err != nil || m == nil || m.Source == nil {
		return id, !id.Entry().IsGiven(), err
	}
	return record.EventID(m.Source, m.Namespace), true, nil
}

// PublishOfKey is what has an idempotency key of a partition: a delayed publish, or else an appended event.
type PublishOfKey struct {
	Delayed  record.MessageID
	Appended stream.EventID
	Until    policy.Time // the end of the key's window, which its record may outlast; 0 if the key is not known
}

// KeyLookup finds the record of an appended entry's idempotency key, as record.LastUseOfKey does.
type KeyLookup func(record.Reader, *record.Partition, *record.StreamEntry) (*record.Published, error)

// LiveAt returns the lookup of the keys that are unexpired at a time.
func LiveAt(now policy.Time) KeyLookup {
	return func(r record.Reader, p *record.Partition, e *record.StreamEntry) (*record.Published, error) {
		meta, err := record.ReadMeta(r)
		if err != nil {
			return nil, err
		}
		return record.LiveKey(r, nil, p, e, &meta.Reset, now)
	}
}

// HolderOfKey finds the holder of an idempotency key. The window of a delayed publish does not end while it waits.
func HolderOfKey(
	r record.Reader, name record.Part, orderingKey, key string, appended KeyLookup,
) (h PublishOfKey, err error) {
	b, held, err := r.Get(record.DedupKey(nil, name.Namespace, name.Key, orderingKey, key))
	if err != nil {
		return h, err
	}
	if held {
		if h.Delayed, h.Until, err = record.DecodeDedup(b); err != nil {
			return h, err
		}
		v, err := GetOutline(r, h.Delayed)
		pending := func(g GenerationView) bool { return !g.Generation.State.Terminal() }
		if v != nil && slices.ContainsFunc(v.Generations, pending) {
			h.Until = policy.MaxTime
		}
		return h, err
	}
	p, err := OpenPartition(r, name)
	if err != nil {
		return h, err
	}
	first, err := appended(r, p, &record.StreamEntry{OrderingKey: orderingKey, IdempotencyKey: key})
	if first != nil {
		h.Appended = first.EventID(name)
		h.Until = first.Until
	}
	return h, err
}
