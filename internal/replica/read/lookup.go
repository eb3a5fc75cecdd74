package read

import (
	"context"
	"errors"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// ReadOne calls read with a view of the shard that holds a message. If the message is not found and the caller named no
// consistency, it calls read again with a fresh view. The views are closed when ReadOne returns.
func (rd *Reader) ReadOne(ctx context.Context, field, text string, fresh func(*group.Shard) (Freshness, error),
	read func(v *View, id record.MessageID) error) (*sealanev1.ReadMetadata, error) {
	id, err := request.MessageID(field, text)
	if err != nil {
		return nil, err
	}
	r, err := rd.groups.ShardFor(id)
	if err != nil {
		return nil, apierr.FieldError(field, err)
	}
	f, err := fresh(r)
	if err != nil {
		return nil, err
	}
	meta, err := rd.Look(ctx, r, f, func(v *View) error { return read(v, id) })
	return meta, rd.groups.Restored(id, err)
}

// lookTries bounds how often a read restarts because the node that served it went away.
const lookTries = 3

// Look calls read with a view of one shard. It retries if a remote node fails during the read. If a message is not
// found on a follower and f.Confirm is set, it reads again linearizably.
func (rd *Reader) Look(
	ctx context.Context, sh *group.Shard, f Freshness, read func(*View) error,
) (*sealanev1.ReadMetadata, error) {
	for try := 1; ; try++ {
		v, pending, err := rd.View(ctx, sh, f)
		if err != nil {
			return nil, err
		}
		if !pending {
			err = read(v)
		}
		v.Close()
		if errors.Is(err, apierr.ErrPeer) && try < lookTries {
			continue
		}
		if !f.Confirm || !errors.Is(err, record.ErrMessageNotFound) || v.Leader {
			return v.Read, err
		}
		f.Confirm = false
		f.Consistency = sealanev1.Consistency_linearizable
	}
}

// LaneIn reads one lane from its shard.
func (rd *Reader) LaneIn(
	ctx context.Context, sh *group.Shard, namespace, name string, slot uint32, fresh Freshness,
) (record.LaneRecord, bool, error) {
	ctx = Whole(ctx, namespace, &sealanev1.GetLaneRequest{Destination: name, Slot: slot})
	look, _, err := rd.View(ctx, sh, fresh)
	if err != nil {
		return record.LaneRecord{}, false, err
	}
	defer look.Close()
	return query.LaneByName(look.State, namespace, name, slot)
}

// BeginAccessChange runs the checks that precede a change to API keys, namespaces or invitations, and refreshes this
// node's control state. It then checks the caller's API key again, so that the holder of a revoked key cannot get a
// replacement, or the cluster keys, through a node that lags.
func (rd *Reader) BeginAccessChange(ctx context.Context, c *request.Checker) error {
	if err := c.Err(); err != nil {
		return err
	}
	if err := rd.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	return access.From(ctx).Still()
}
