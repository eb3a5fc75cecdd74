package streams

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/convert"
	"github.com/sealane/sealane/server/internal/definitions"
	"github.com/sealane/sealane/server/internal/group"
	"github.com/sealane/sealane/server/internal/read"
	"github.com/sealane/sealane/server/internal/request"
	"github.com/sealane/sealane/shard"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxEntryMessages bounds the messages of one entry that are listed from each shard.
const maxEntryMessages = 1000

// ListEntries returns a page of one partition.
func (s *Streams) ListEntries(ctx context.Context, m *sealanev1.ListEntriesRequest) (*sealanev1.ListEntriesResponse, error) {
	limit, errSize := request.PageSize(m.GetPageSize())
	d, err := s.find(ctx, catalog.Streams, m.GetName())
	if err := cmp.Or(errSize, err); err != nil {
		return nil, apierr.Response(err)
	}
	if last := uint32(len(d.Shards) - 1); m.GetPartition() > last {
		return nil, apierr.Response(apierr.Invalid("partition", "is %d, and the stream has partitions 0 to %d", m.GetPartition(), last))
	}
	var out *sealanev1.ListEntriesResponse
	err = s.browse(ctx, d, "after", stream.EntryID{Partition: m.GetPartition(), Offset: m.GetAfter()}, func(r shard.Reader, p *shard.Partition) error {
		out = &sealanev1.ListEntriesResponse{NextAfter: max(m.GetAfter(), p.Trimmed), Head: p.Head}
		size := 0
		return p.ScanEntries(r, m.GetAfter(), func(e *shard.StreamEntry) (bool, error) {
			if size += e.Size(); size > convert.ResponseBytes && len(out.Entries) > 0 {
				return false, nil
			}
			err := p.LoadPayload(r, e)
			out.Entries, out.NextAfter = append(out.Entries, convert.EntryOf(p.Partition, e)), e.Offset
			return len(out.Entries) < limit, err
		})
	})
	if err != nil {
		return nil, apierr.Response(err)
	}
	return out, nil
}

// browse calls fn with the partition of an offset that is not past its head.
func (s *Streams) browse(ctx context.Context, d *definitions.Definition, field string, at stream.EntryID, fn func(shard.Reader, *shard.Partition) error) error {
	sh := d.Shards[at.Partition]
	// An entry that was published through another node must be there, but browsing also works without a leader.
	return s.reader.Confirmed(ctx, sh, sh.HasLeader(), func(v *read.View) error {
		p, err := shard.OpenPartition(v.State, d.Part(at.Partition))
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
	d, err := s.find(ctx, catalog.Streams, m.GetName())
	if err != nil {
		return nil, apierr.Response(err)
	}
	var c request.Checker
	id := c.EntryID("entry_id", m.GetEntryId(), len(d.Shards))
	if err := c.Err(); err != nil {
		return nil, apierr.Response(err)
	}
	out := &sealanev1.GetEntryResponse{}
	for _, sh := range s.groups.Shards() { // a push subscription makes its messages in the destination's shards
		if err := s.listMessages(ctx, sh, d.Part(id.Partition), id.Offset, out); err != nil {
			return nil, apierr.Response(err)
		}
	}
	err = s.browse(ctx, d, "entry_id", id, func(r shard.Reader, p *shard.Partition) error {
		if id.Offset > p.Trimmed {
			e, err := p.Entry(r, id.Offset)
			if err == nil {
				err = p.LoadPayload(r, e)
				out.Entry = convert.EntryOf(id.Partition, e)
			}
			return err
		}
		if len(out.Messages) > 0 {
			return nil
		}
		return &shard.Rejection{
			Reason: shard.ErrOffsetOutOfRange.Reason, Field: "entry_id", Detail: fmt.Sprintf("was trimmed; the oldest offset that is kept is %d", p.Trimmed+1),
		}
	})
	if err != nil {
		return nil, apierr.Response(err)
	}
	return out, nil
}

func (s *Streams) listMessages(ctx context.Context, sh *group.Shard, p shard.Part, offset uint64, out *sealanev1.GetEntryResponse) error {
	before := len(out.Messages)
	return s.reader.Confirmed(ctx, sh, false, func(v *read.View) error {
		out.Messages = out.Messages[:before]
		return shard.ScanEntryMessages(v.State, p, offset, offset, func(m *shard.Message) (bool, error) {
			if len(out.Messages)-before == maxEntryMessages {
				out.MessagesCapped = true
				return false, nil
			}
			out.Messages = append(out.Messages, &sealanev1.EntryMessage{MessageId: m.ID.String(), Subscription: stream.Name(m.Source.Subscription)})
			return true, nil
		})
	})
}
