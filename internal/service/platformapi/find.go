package platformapi

import (
	"context"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// FindEvent returns the namespace of an event or a message.
func (s *Service) FindEvent(ctx context.Context, m *sealanev1.FindEventRequest) (*sealanev1.FindEventResponse, error) {
	id := strings.TrimSpace(m.GetId())
	if strings.HasPrefix(id, record.IDPrefix) {
		return s.findMessage(ctx, id)
	}
	return s.findEntry(ctx, id)
}

// findEntry finds the namespace and stream of an event ID.
func (s *Service) findEntry(ctx context.Context, text string) (*sealanev1.FindEventResponse, error) {
	var c request.Checker
	id := c.EventID("id", text)
	if err := c.Err(); err != nil {
		return nil, err
	}
	s.groups.Control.CatchUp(ctx)
	of, found, err := catalog.StreamOfEvent(s.groups.ControlState(), "", id)
	if err != nil {
		return nil, err
	}
	if found {
		return &sealanev1.FindEventResponse{Namespace: of.Namespace, Stream: stream.Name(of.Spec.Name)}, nil
	}
	return nil, &record.Rejection{
		Reason: record.ErrStreamNotFound.Reason,
		Field:  "id",
		Detail: "is of no stream that the cluster has",
	}
}

func (s *Service) findMessage(ctx context.Context, text string) (*sealanev1.FindEventResponse, error) {
	out := &sealanev1.FindEventResponse{}
	fresh := func(sh *group.Shard) (read.Freshness, error) { return s.reader.Single(sh, 0, "", nil) }
	_, err := s.reader.ReadOne(ctx, "id", text, fresh, func(v *read.View, id record.MessageID) error {
		found, err := query.GetOutline(v.State, id)
		if err != nil {
			return err
		}
		if found == nil {
			return apierr.MessageNotFound(id)
		}
		out.Namespace = found.Message.Namespace
		return nil
	})
	return out, err
}
