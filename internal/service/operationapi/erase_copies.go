package operationapi

import (
	"context"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// An erasure by ID also erases the exports and copies of its events. Those are entries of their own, so the call
// searches for them like one by attribute, but only in the streams that have ever got one.

// replaceDelayed replaces the message IDs of delayed publishes by the IDs of their events, which also find the entries.
func (s *Service) replaceDelayed(ctx context.Context, w *controlops.Work) error {
	events := make([]command.EntryToErase, len(w.Messages))
	err := wait.Each(w.Messages, func(i int, id record.MessageID) error {
		sh, err := s.groups.ShardFor(id)
		if err != nil || !id.IsSerial() {
			return err
		}
		return s.reader.Confirmed(ctx, sh, sh.HasLeader(), func(v *read.View) error {
			m, err := record.StoredMessage(v.State, nil, id)
			if m != nil && m.Namespace == w.Namespace && stream.IsStream(m.Destination) {
				events[i] = query.EntryOfMessage(m)
			}
			return err
		})
	})
	for i, event := range slices.Backward(events) {
		if event.Stream != "" && len(w.Entries) < command.MaxErasedEntries {
			w.Entries = append(w.Entries, event)
			w.Messages = slices.Delete(w.Messages, i, i+1)
		}
	}
	w.Entries = command.SortEntries(w.Entries)
	return err
}

// findCopies adds the exports and copies in some streams to an erasure of IDs. streams and began are from copyStreams.
func (s *Service) findCopies(
	ctx context.Context, m *sealanev1.CreateOperationRequest, w *controlops.Work, streams []string, began policy.Time,
) error {
	if s.upgrader.Available(rules.TracedCopies) { // the shards then report a copy that is made behind the search
		w.Listed = true
		w.AsOf = began
	}
	wanted := &sealanev1.Erase{EventIds: w.EventIDs(), PageToken: m.GetErase().GetPageToken()}
	for _, id := range w.Messages {
		wanted.MessageIds = append(wanted.MessageIds, id.String())
	}
	if wanted.PageToken != "" { // the first operation has erased the originals, and the copies may need the room
		w.Entries = nil
		w.Messages = nil
	}
	if len(streams) == 0 {
		return nil
	}
	return s.find(ctx, m.GetOperationId(), wanted, streams, w)
}

// copyStreams returns the keys of the streams that may have exports or copies, and a time before it looked.
func (s *Service) copyStreams(ctx context.Context, namespace string) (keys []string, at policy.Time, err error) {
	at = policy.Time(time.Now().UnixNano())
	// The partitions know only of the exports since apply version 15.
	names, err := s.exportStreams(namespace)
	if err != nil {
		return nil, 0, err
	}
	shards, err := s.groups.ShardsOf(namespace, "")
	if err != nil {
		return nil, 0, err
	}
	found := make([][]string, len(shards))
	err = wait.Each(shards, func(i int, sh *group.Shard) error {
		return s.reader.Confirmed(ctx, sh, sh.HasLeader(), func(v *read.View) error {
			return query.ScanPartitionsOf(v.State, namespace, func(p *record.Partition) (bool, error) {
				if p.HasCopies || slices.Contains(names, stream.Name(p.Key)) {
					found[i] = append(found[i], p.Key)
				}
				return true, nil
			})
		})
	})
	keys = slices.Concat(found...)
	slices.Sort(keys)
	return slices.Compact(keys), at, err
}

// exportStreams returns the names of the streams to which dead letters of a namespace are or were exported.
func (s *Service) exportStreams(namespace string) (names []string, err error) {
	targets, err := catalog.ExportTargets(s.groups.ControlState(), namespace)
	if err != nil {
		return nil, err
	}
	for _, name := range targets {
		v, _, err := catalog.Newest(s.groups.ControlState(), namespace, name)
		if err != nil {
			return nil, err
		}
		if target := v.Spec.Target; target != nil && target.Kind == stream.KindStream {
			to, err := stream.Decode[stream.Stream](target.Spec)
			if err != nil {
				return nil, err
			}
			names = append(names, to.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
