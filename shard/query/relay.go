package query

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// AttributeOrigin is the attribute in which a destination receives an entry's origin, unless the publisher used that
// name.
const AttributeOrigin = "origin-stream"

// RelayedThrough returns the offset through which a lane has taken the entries of a push subscription. The cursor is
// saved only now and then, and may be behind it.
func RelayedThrough(r record.Reader, c *record.Cursor, destination string, slot uint32) (uint64, error) {
	mark, err := RelayMarkOf(r, c, destination, slot)
	if err != nil || mark == nil || mark.Seeks != c.Seeks {
		return 0, err
	}
	return mark.Offset, nil
}

// RelayMarkOf reads a lane's mark for a push subscription, or returns nil if the lane has none.
func RelayMarkOf(r record.Reader, c *record.Cursor, destination string, slot uint32) (*record.RelayMark, error) {
	l, ok, err := LaneByName(r, c.Namespace, destination, slot)
	if err != nil || !ok {
		return nil, err
	}
	return record.GetRecord(r, record.RelayMarkKey(nil, l.ID, c.Part), record.DecodeRelayMark)
}

// CancelledInLane returns a test for the entries of a push subscription that a lane drops because they were cancelled.
// It returns nil if the lane remembers no cancellation.
func CancelledInLane(
	r record.Reader, c *record.Cursor, destination string, slot uint32,
) (func(*record.StreamEntry) bool, error) {
	mark, err := RelayMarkOf(r, c, destination, slot)
	if err != nil || mark == nil || len(mark.Skips) == 0 {
		return nil, err
	}
	return func(e *record.StreamEntry) bool { return mark.Skips.Have(c, e) }, nil
}

// CountMissed counts the entries that a push subscription has not relayed. It scans them, unless the filter selects all
// and none was erased. An error from stop ends the scan.
func CountMissed(r record.Reader, cursor record.Part, stop func() error) (command.Missed, error) {
	p, err := OpenPartition(r, cursor.Stream())
	if err != nil {
		return command.Missed{}, err
	}
	c, err := record.GetCursor(r, cursor)
	if err != nil {
		return command.Missed{}, err
	}
	if c == nil {
		return command.Missed{}, cursor.NotFound()
	}
	m := command.Missed{Subscription: cursor.Key, Partition: cursor.Partition, Seeks: c.Seeks, Through: p.Head}
	s, err := record.Definition[stream.Subscription](r, cursor)
	if err != nil || s.Filter.SelectsAll(p.Paired) && p.Erasures == 0 {
		m.Entries = p.Count(c.Position(p), p.Head)
		return m, err
	}
	filter := s.Filter.With(c.Earlier)
	err = p.ScanEntries(r, c.Position(p), func(e *record.StreamEntry) (bool, error) {
		if e.SelectedBy(filter) {
			m.Entries++
		}
		return true, stop()
	})
	return m, err
}

// LocalEndpoint is a push subscription that a publish serves itself.
type LocalEndpoint struct {
	Destination string
	filter      stream.Filter
}

// Message returns the content of the message that the endpoint gets of a publish, or nil if it selects none.
func (l *LocalEndpoint) Message(c *command.Publish) *command.Submit {
	if !c.Entry.SelectedBy(&l.filter) {
		return nil
	}
	e := &c.Entry
	if len(e.Parts) > 0 {
		whole := *e
		whole.PayloadBytes = uint64(len(e.Payload)) // only apply sets it
		e = whole.In(l.filter.Choose(&e.Labels))
	}
	s := SubmitOfRelayed(e)
	s.Namespace = c.Namespace
	s.Destination = l.Destination
	return &s
}

// LocalEndpoints returns the push subscriptions that a publish to a partition serves itself while they are caught up.
func LocalEndpoints(r record.Reader, part record.Part) ([]LocalEndpoint, error) {
	p, err := GetPartition(r, part)
	if err != nil || p == nil {
		return nil, err
	}
	var endpoints []LocalEndpoint
	for _, key := range p.Endpoints {
		d, installed, err := record.NewestDestination(r, part.Namespace, key)
		if err != nil {
			return nil, err
		}
		if !installed {
			continue // the subscription was erased after the partition was read
		}
		s, err := stream.Decode[stream.Subscription](d.Target)
		if err != nil {
			return nil, err
		}
		endpoints = append(endpoints, LocalEndpoint{Destination: s.Destination, filter: s.Filter})
	}
	return endpoints, nil
}

// SubmitOfRelayed is SubmitOfEntry with the entry's labels as attributes.
func SubmitOfRelayed(e *record.StreamEntry) command.Submit {
	c := *SubmitOfEntry(e)
	labels := [...]record.Attribute{
		{Name: record.AttributeEventType, Value: e.EventType},
		{Name: AttributeOrigin, Value: e.Origin},
	}
	for _, label := range labels {
		i, taken := slices.BinarySearchFunc(c.Attributes, label, func(a, b record.Attribute) int {
			return cmp.Compare(a.Name, b.Name)
		})
		if label.Value != "" && !taken {
			c.Attributes = slices.Insert(c.Attributes, i, label)
		}
	}
	return c
}

// SubmitOfEntry returns the content of a message that is made of the entry, without the publisher's idempotency key.
func SubmitOfEntry(e *record.StreamEntry) *command.Submit {
	return &command.Submit{
		OrderingKey: e.OrderingKey,
		ContentType: e.ContentType,
		TraceParent: e.TraceParent,
		TraceState:  e.TraceState,
		Attributes:  record.CastAttributes[record.Attribute](e.Attributes),
		Payload:     e.Payload,
		PayloadHash: e.PayloadHash,
		ExpireAt:    e.ExpireAt,
		OfEvent:     record.OfEvent{Given: e.Given, Originals: e.Originals, OriginalAt: e.OriginalAt, Parts: e.Parts},
	}
}
