package relay

import (
	"context"
	"slices"

	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// locate finds the shards of a subscription's destination, unless they are known. A destination may change its
// kind, so it is looked up again for entries with several versions.
func (f *fanOut) locate(ctx context.Context, lookup *definitions.Lookup, s *subscriber) error {
	hasVersions := func(e *record.StreamEntry) bool { return len(e.Parts) > 0 }
	next := s.queue[:min(len(s.queue), command.MaxRelay)]
	if s.shards != nil && (s.local || !slices.ContainsFunc(next, hasVersions)) {
		return nil
	}
	d, err := lookup.Destination(ctx, f.part.Namespace, s.destination)
	if err != nil {
		return err
	}
	s.toStream = d.Spec.Target != nil && d.Spec.Target.Kind == stream.KindStream
	if s.shards != nil {
		return nil
	}
	for slot := range d.Spec.Lane.Spread {
		s.shards = append(s.shards, f.runner.groups.ShardOfSlot(&d, slot))
		f.share.addShard(s.shards[slot].Number)
	}
	s.local = s.owned && d.Home != "" && s.shards[0] == f.shard
	return nil
}

// unlistedEndpoints returns the catalog keys of all push subscriptions of the partition if every one of them belongs to
// an endpoint in this shard, and the partition's record does not list those endpoints yet. Once it does, a publish
// creates their messages directly, without the relay.
func (f *fanOut) unlistedEndpoints(ctx context.Context) (keys []string) {
	if len(f.p.Endpoints) > 0 || len(f.subscribers) > command.MaxLocal || f.p.Head == 0 {
		return nil
	}
	lookup := f.runner.definitions.NewLookup()
	for key, s := range f.subscribers {
		if !s.owned {
			return nil
		}
		if err := f.locate(ctx, &lookup, s); err != nil || !s.local {
			return nil // the subscription reports an error when it has something to send
		}
		keys = append(keys, key)
	}
	return keys
}
