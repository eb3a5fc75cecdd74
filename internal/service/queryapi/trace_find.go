package queryapi

import (
	"context"
	"encoding/json"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// keyBudget bounds the records that one call reads in search of an idempotency key.
	keyBudget = 500_000
	// namesAtOnce is how many names of definitions are read at a time.
	namesAtOnce = 256
)

// tracedEvent is what the shard of an event's partition knows of it.
type tracedEvent struct {
	id        stream.EventID     // has the position and time of the entry, which a given ID lacks
	withdrawn *record.Withdrawal // nil unless one holds for the entry
	streamKey string
	shard     *group.Shard
	partition *record.Partition   // nil if the stream was deleted
	entry     *record.StreamEntry // nil if the stream no longer has it
	lost      bool                // it was published after the backup that the cluster was restored from
	absences  []*absence
}

// streams returns the newest version of each stream of the namespace from a key on, deleted streams included.
func (t *tracer) streams(from string) (found []catalog.Version, err error) {
	control := t.groups.ControlState()
	for names, err := range catalog.Names(control, t.namespace, namesAtOnce) {
		if err != nil {
			return nil, err
		}
		for _, n := range names {
			if !stream.IsStream(n.Name) || n.Name < from {
				continue
			}
			v, ok, err := catalog.Newest(control, t.namespace, n.Name)
			if err != nil {
				return nil, err
			}
			if ok {
				found = append(found, v)
			}
		}
	}
	return found, nil
}

// readEvent reads an event's entry and what the subscriptions know of it. It returns nil for an event of no stream that
// the namespace has, and for one with a given ID whose position is not known.
func (t *tracer) readEvent(feeds *feed.Set, id stream.EventID) (*tracedEvent, error) {
	of, found, err := catalog.StreamOfEvent(t.groups.ControlState(), t.namespace, id)
	if err != nil || !found {
		return nil, err
	}
	name := record.Part{Namespace: t.namespace, Key: of.Spec.Name, Partition: id.Entry().Home()}
	e := &tracedEvent{id: id, streamKey: name.Key, shard: t.groups.ShardOfSlot(&of, name.Partition)}
	v, err := feeds.View(e.shard)
	if err != nil {
		return nil, err
	}
	p, err := query.GetPartition(v.State, name)
	if err != nil {
		return nil, err
	}
	appended := false
	if p != nil && !p.Deleted {
		if e.id, appended, err = query.Position(v.State, p, id); err != nil {
			return nil, err
		}
	}
	switch {
	case !appended && id.Entry().IsGiven():
		return nil, nil
	case !appended:
		return e, nil
	}
	e.partition = p
	if err := e.readEntry(v.State); err != nil {
		return nil, err
	}
	return e, t.judge(feeds, e)
}

func (e *tracedEvent) readEntry(r record.Reader) error {
	p, offset := e.partition, e.id.Entry().Offset
	e.lost = offset > p.Head || p.Skipped(offset)
	if e.lost || offset <= p.Trimmed {
		return nil
	}
	entry, err := p.Entry(r, offset)
	if err != nil {
		return err
	}
	e.lost = p.IsPlaceholder(entry) || entry.At != e.id.PublishedAt()
	if e.lost {
		return nil
	}
	e.entry = entry
	all, err := record.GetWithdrawals(r, p.Namespace)
	e.withdrawn = all.Of(entry.Publication())
	return err
}

// keyPlace is where the search for a key goes on.
type keyPlace struct {
	Stream    string
	Partition uint32
	Cursor    []byte
}

// eventsOfKey returns the IDs of the events that have an idempotency key. The messages know the key for longer than the
// stream does, and the stream knows the events that have no message.
func (t *tracer) eventsOfKey(
	ctx context.Context, m *sealanev1.TraceEventRequest,
) (ids []string, nextPage string, err error) {
	filters := request.FiltersOf(m)
	cursor, err := request.ParsePageToken(request.TraceEvent, filters, m.GetPageToken())
	if err != nil {
		return nil, "", err
	}
	var from keyPlace
	if len(cursor) == 0 {
		list := &sealanev1.ListMessagesRequest{IdempotencyKey: m.GetIdOrKey(), Destination: t.destination}
		messages, _, err := t.messages(ctx, list, maxFates)
		if err != nil {
			return nil, "", err
		}
		for _, message := range messages {
			ids = append(ids, message.GetEventId())
		}
	} else if json.Unmarshal(cursor, &from) != nil {
		return nil, "", request.ErrDamagedToken
	}
	search := &query.KeySearch{Key: m.GetIdOrKey(), Cursor: from.Cursor, Budget: keyBudget}
	stopped, err := t.searchStreams(ctx, search, from)
	for _, id := range search.Found {
		ids = append(ids, id.String())
	}
	if err == nil && stopped != nil && len(ids) == 0 {
		cursor, err = json.Marshal(stopped)
		nextPage = request.PageToken(request.TraceEvent, filters, cursor)
	}
	slices.Sort(ids) // an ID begins with its time
	ids = slices.Compact(ids)
	return ids[max(len(ids)-maxTraces, 0):], nextPage, err
}

// searchStreams searches the partitions from a place on. It returns where the budget ended, or nil.
func (t *tracer) searchStreams(
	ctx context.Context, search *query.KeySearch, from keyPlace,
) (stopped *keyPlace, err error) {
	streams, err := t.streams(from.Stream)
	if err != nil {
		return nil, err
	}
	_, err = t.look(ctx, &filter{namespace: t.namespace}, read.Linearizable, func(vs []*read.View) error {
		for i := range streams {
			key := streams[i].Spec.Name
			for number := range streams[i].Spec.Lane.Spread {
				sh := t.groups.ShardOfSlot(&streams[i], number)
				at := slices.IndexFunc(vs, func(v *read.View) bool { return v.Shard == sh })
				if at < 0 || key == from.Stream && number < from.Partition {
					continue
				}
				name := record.Part{Namespace: t.namespace, Key: key, Partition: number}
				p, err := query.GetPartition(vs[at].State, name)
				if err == nil && p != nil {
					err = search.In(vs[at].State, p)
				}
				if err != nil {
					return err
				}
				// The later partitions are still asked for events without an ordering key, which costs one read each.
				if search.Cursor != nil && stopped == nil {
					stopped = &keyPlace{Stream: key, Partition: number, Cursor: search.Cursor}
				}
				search.Cursor = nil
			}
		}
		return nil
	})
	return stopped, err
}
