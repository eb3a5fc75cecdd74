package streams

import (
	"context"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/stream"
)

// Redo makes a change of a stream again, although the stream is not what it was before that change. It changes only the
// settings in which after differs from before. Without before, it applies the whole definition.
func (s *Streams) Redo(ctx context.Context, before, after *catalog.ApplyDestination) error {
	next, err := merged(ctx, s.service, before, after, showStream)
	if err == nil {
		_, err = s.ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: next, Force: true})
	}
	return err
}

// Redo is like Streams.Redo.
func (s *Subscriptions) Redo(ctx context.Context, before, after *catalog.ApplyDestination) error {
	options := func(d *definitions.Definition) *sealanev1.Subscription { return d.Options }
	next, err := merged(ctx, s.service, before, after, options)
	if err == nil {
		_, err = s.ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Subscription: next, Force: true})
	}
	return err
}

func merged[M proto.Message](
	ctx context.Context, s *service, before, after *catalog.ApplyDestination, show func(*definitions.Definition) M,
) (next M, err error) {
	is, err := s.definitions.Decode(catalog.Version{Namespace: after.Namespace, Spec: after.Spec})
	if err != nil {
		return next, err
	}
	if before == nil {
		return show(is), nil
	}
	was, err := s.definitions.Decode(catalog.Version{Namespace: before.Namespace, Spec: before.Spec})
	if err != nil {
		return next, err
	}
	key := after.Spec.Name
	present, err := s.definitions.Definition(ctx, catalog.ObjectOf(key), after.Namespace, stream.Name(key))
	if err != nil {
		return next, err
	}
	return changes.Merge(show(present), show(was), show(is)), nil
}
