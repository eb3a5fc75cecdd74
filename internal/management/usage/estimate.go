package usage

import (
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The storage overhead per record, in bytes, in addition to the payload. docs/internals/measurements.md has the
// measurements.
const (
	messageBytes = 400 // the records and index entries of a delivered message
	outcomeBytes = 150 // the part of messageBytes that the attempt adds
	entryBytes   = 150 // the record and idempotency key of a stream's entry
	rowBytes     = 20  // a consumer group's first delivery, with its share of the lease record
)

// samples is how many messages are read to estimate the payload size in a lane whose byte counter is incomplete.
const samples = 8

// Object names a destination, stream or subscription.
type Object struct{ Namespace, Kind, Name string }

// Size is the estimated number of messages and bytes that an object stores.
type Size struct {
	Messages, Bytes uint64
	// uncharged is the part of Bytes that no quota counts. It consists of estimates from samples, which may be wrong by
	// any factor, and of the records of attempts, which a sender cannot limit.
	uncharged uint64
}

func (s Size) plus(o Size) Size {
	return Size{Messages: s.Messages + o.Messages, Bytes: s.Bytes + o.Bytes, uncharged: s.uncharged + o.uncharged}
}

func objectOf(namespace, key string) Object {
	switch {
	case stream.IsStream(key):
		return Object{namespace, "stream", stream.Name(key)}
	case stream.IsSubscription(key):
		return Object{namespace, "subscription", stream.Name(key)}
	}
	return Object{namespace, "destination", key}
}

// measure returns the size of each object that stores data in one shard.
func measure(r record.Reader) (map[Object]Size, error) {
	return measureOf(r,
		func(fn func(*record.LaneRecord)) error { return group.EachLane(r, fn) },
		func(fn func(*record.Partition) (bool, error)) error { return query.ScanPartitions(r, fn) })
}

// ByNamespace returns the bytes of each namespace that stores data in one shard.
func ByNamespace(r record.Reader) (map[string]uint64, error) {
	sizes, err := measure(r)
	bytes := map[string]uint64{}
	for o, size := range sizes {
		bytes[o.Namespace] += size.Bytes
	}
	return bytes, err
}

// measureOf is like measure, but covers only the lanes and partitions that eachLane and scanPartitions visit.
func measureOf(
	r record.Reader,
	eachLane func(func(*record.LaneRecord)) error,
	scanPartitions func(func(*record.Partition) (bool, error)) error,
) (map[Object]Size, error) {
	sizes := map[Object]Size{}
	add := func(namespace, key string, s Size) {
		if s.Messages > 0 {
			o := objectOf(namespace, key)
			sizes[o] = sizes[o].plus(s)
		}
	}
	counts := map[record.LaneID]record.LaneRecord{}
	err := eachLane(func(l *record.LaneRecord) {
		// Skip export lanes. Their dead letters are counted in the lanes where they failed.
		_, exports := record.ExportShard(l.Slot)
		if !exports && kept(l) > 0 {
			part := record.LaneRecord{Namespace: l.Namespace, Destination: l.Destination, Counts: l.Counts}
			part.Tally = l.Tally
			counts[l.ID] = part
		}
	})
	if err != nil {
		return nil, err
	}
	for id, l := range counts {
		size, err := laneSize(r, id, &l)
		if err != nil {
			return nil, err
		}
		attempts := l.Tally.AttemptBytes
		add(l.Namespace, l.Destination, size.plus(Size{Bytes: attempts, uncharged: attempts}))
	}
	err = scanPartitions(func(p *record.Partition) (bool, error) {
		n := p.Len() + p.Retained + p.Moved
		payloads := p.Bytes + p.RetainedBytes + p.MovedBytes
		add(p.Namespace, p.Key, Size{Messages: n, Bytes: payloads + p.LabelBytes + n*entryBytes})
		return true, nil
	})
	return sizes, err
}

func laneSize(r record.Reader, id record.LaneID, l *record.LaneRecord) (Size, error) {
	n, tally := kept(l), &l.Tally
	rows := n - min(n, tally.Messages)
	known := tally.Bytes + tally.Messages*messageBytes + rows*rowBytes
	if tally.Complete {
		return Size{Messages: n, Bytes: known}, nil
	}
	// PendingBytes would overstate a consumer group's lane, whose pending payloads mostly belong to the stream's
	// entries.
	if !l.Leased() {
		known = max(tally.Bytes, l.Counts.PendingBytes) + n*messageBytes
		if n == l.Counts.Pending() {
			return Size{Messages: n, Bytes: known}, nil
		}
	}
	s, err := query.SampleLane(r, id, int(min(n, samples)))
	sampled := max(s.Messages, 1)
	records := (s.Rows*rowBytes + (sampled-s.Rows)*messageBytes) / sampled
	estimate := max(known, n*(s.PayloadBytes/sampled+records))
	return Size{Messages: n, Bytes: estimate, uncharged: estimate - known}, err
}

// kept returns how many messages a lane stores. The lane's counters count generations, so replayed and rescheduled
// generations are left out: they share the payload of a later generation.
func kept(l *record.LaneRecord) uint64 {
	c := &l.Counts
	deadLetters, expired := l.Unreplayed()
	ended := func(s record.GenerationState) uint64 { return c.Terminal[s-record.StateDelivered] }
	return c.Pending() + deadLetters + expired + ended(record.StateDelivered) + ended(record.StateCancelled)
}

// Backlog estimates the bytes that a shard will write until nothing is pending or unread: an attempt for each pending
// message, and a message for each entry that a consumer group or push subscription has yet to reach. A consumer
// group's message has no payload of its own. It still counts as a full message record, because it may have to wait
// behind its ordering key.
func Backlog(r record.Reader) (bytes uint64, err error) {
	err = group.EachLane(r, func(l *record.LaneRecord) { bytes += l.Counts.Pending() * outcomeBytes })
	if err != nil {
		return 0, err
	}
	err = query.ScanPartitions(r, func(p *record.Partition) (bool, error) {
		entries := p.Len()
		if entries == 0 || p.Deleted {
			return true, nil
		}
		return true, p.ScanCursors(r, func(c *record.Cursor) (bool, error) {
			switch unread := p.Count(c.Position(p), p.Head); {
			case c.Type == stream.EventStore: // its owner reads the entries in place
			case c.Type == stream.Group:
				bytes += unread * messageBytes
			default:
				bytes += unread * (p.Bytes/entries + messageBytes)
			}
			return true, nil
		})
	})
	return bytes, err
}
