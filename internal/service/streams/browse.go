package streams

import (
	"cmp"
	"context"
	"fmt"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxEntryMessages bounds the messages of one entry that are listed from each shard.
const maxEntryMessages = 1000

// browse opens the partition of the entry ID at, checks that the offset is not past the partition's head, and calls fn
// with the partition.
func (s *Streams) browse(
	ctx context.Context, d *definitions.Definition, field string, at stream.EntryID,
	fn func(record.Reader, *record.Partition) error,
) error {
	sh := d.Shards[at.Partition]
	// Use a fresh read if the shard has a leader, so that an entry just published through another node is found.
	// Without a leader, a stale read keeps browsing available.
	return s.reader.Confirmed(ctx, sh, sh.HasLeader(), func(v *read.View) error {
		p, err := query.OpenPartition(v.State, d.Part(at.Partition))
		if err != nil {
			return err
		}
		if rej := p.CheckOffset(field, at.Offset); rej != nil {
			return rej
		}
		return fn(v.State, p)
	})
}

// GetEntry returns an entry with the messages that were made of it.
func (s *Streams) GetEntry(ctx context.Context, m *sealanev1.GetEntryRequest) (*sealanev1.GetEntryResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	d, err := s.find(ctx, catalog.Streams, m.GetName())
	if err != nil {
		return nil, err
	}
	var c request.Checker
	want := c.EntryOrEvent("entry_id", m.GetEntryId(), len(d.Shards))
	if err := c.Err(); err != nil {
		return nil, err
	}
	if want.ByEvent && (!want.Event.BelongsTo(d.Namespace, d.Spec.Name) || int(want.Home()) >= len(d.Shards)) {
		return nil, noSuchEntry("is no event of stream %q", d.Stream.Name)
	}
	if err := s.findPosition(ctx, d, &want); err != nil {
		return nil, err
	}
	id := want.EntryID
	// A push subscription makes its messages in the destination's shards.
	shards, err := s.groups.ShardsOf(d.Namespace, "")
	if err != nil {
		return nil, err
	}
	parts := make([]sealanev1.GetEntryResponse, len(shards))
	err = wait.Each(shards, func(i int, sh *group.Shard) error {
		return s.listMessages(ctx, sh, d.Part(id.Partition), want, &parts[i])
	})
	if err != nil {
		return nil, err
	}
	out := &sealanev1.GetEntryResponse{}
	for i := range parts {
		out.Messages = append(out.Messages, parts[i].Messages...)
		out.MessagesCapped = out.MessagesCapped || parts[i].MessagesCapped
	}
	if id.IsGiven() && len(out.Messages) == 0 {
		return nil, noSuchEntry("is of an event that is not in the stream: " +
			"it is still delayed, was cancelled, or was trimmed")
	} else if id.IsGiven() {
		return out, nil
	}
	err = s.browse(ctx, d, "entry_id", id, func(r record.Reader, p *record.Partition) error {
		gone := noSuchEntry("was trimmed; the oldest offset that is kept is %d", p.Forward(p.Trimmed, 1))
		skipped := noSuchEntry("was not published before the backup that this cluster was restored from")
		if p.Skipped(id.Offset) {
			gone = skipped
		} else if id.Offset > p.Trimmed {
			e, err := p.Entry(r, id.Offset)
			if err != nil {
				return err
			}
			switch {
			case p.IsPlaceholder(e):
				gone = skipped
			case want.Is(e.At):
				withdrawn, err := record.GetWithdrawals(r, d.Namespace)
				err = cmp.Or(err, p.LoadPayload(r, e))
				out.Entry = convert.EntryOf(p.Part, e, withdrawn)
				return err
			default:
				gone = noSuchEntry("is of an entry that a restore or a deletion has removed; %s is now another one", id)
			}
		}
		// The entry is gone, but messages made from it remain, so return those instead of an error.
		if len(out.Messages) > 0 {
			return nil
		}
		return gone
	})
	return out, err
}

// findPosition replaces the ID of a delayed or lost event by the position of its entry, if that is known.
func (s *Streams) findPosition(ctx context.Context, d *definitions.Definition, want *request.Entry) error {
	if !want.ByEvent {
		return nil
	}
	id := want.Event
	return s.browse(ctx, d, "entry_id", stream.EntryID{Partition: want.Home()},
		func(r record.Reader, p *record.Partition) error {
			at, appended, err := query.Position(r, p, id)
			if appended {
				*want = request.Entry{EntryID: at.Entry(), ByEvent: true, Event: at}
			}
			return err
		})
}

func noSuchEntry(format string, args ...any) *record.Rejection {
	return &record.Rejection{
		Reason: record.ErrOffsetOutOfRange.Reason,
		Field:  "entry_id",
		Detail: fmt.Sprintf(format, args...),
	}
}

func (s *Streams) listMessages(
	ctx context.Context, sh *group.Shard, p record.Part, want request.Entry, out *sealanev1.GetEntryResponse,
) error {
	return s.reader.Confirmed(ctx, sh, false, func(v *read.View) error {
		out.Messages = nil // the read may be repeated
		return query.ScanEntryMessages(v.State, p, want.Offset, want.Offset, func(m *record.Message) (bool, error) {
			if m.Source == nil || !want.Is(m.Source.PublishedAt) && m.Given != want.Event {
				return true, nil
			}
			if len(out.Messages) == maxEntryMessages {
				out.MessagesCapped = true
				return false, nil
			}
			out.Messages = append(out.Messages, &sealanev1.EntryMessage{
				MessageId:    m.ID.String(),
				Subscription: stream.Name(m.Source.Subscription),
			})
			return true, nil
		})
	})
}
