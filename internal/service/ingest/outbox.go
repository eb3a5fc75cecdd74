package ingest

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	maxOutboxItems = 1000
	maxRoom        = 10_000
	// laneReadTimeout bounds the reads of lanes on other nodes, for which all rows of the relay wait.
	laneReadTimeout = 250 * time.Millisecond
)

// CheckOutbox tells a relay which cluster this is, and what its targets would accept.
func (s *Service) CheckOutbox(
	ctx context.Context, m *sealanev1.CheckOutboxRequest,
) (*sealanev1.CheckOutboxResponse, error) {
	for field, n := range map[string]int{"targets": len(m.Targets), "receipts": len(m.Receipts)} {
		if n > maxOutboxItems {
			return nil, apierr.Invalid(field, "has %d items, want at most %d", n, maxOutboxItems)
		}
	}
	cluster := &s.groups.Cluster
	first := cluster.Incarnation
	if len(cluster.Restores) > 0 {
		first = cluster.Restores[0].From
	}
	out := &sealanev1.CheckOutboxResponse{
		ClusterId:    fmt.Sprintf("%016x", cluster.Incarnation),
		FoundedAs:    fmt.Sprintf("%016x", first),
		InMemory:     s.cfg.InMemory,
		Upgraded:     s.upgrader.Available(rules.WholeEvents),
		AwaitsResume: s.groups.AwaitsResume.Load(),
		Rooms:        s.rooms(ctx, m.Targets),
	}
	if err := s.describeRestore(out); err != nil {
		return nil, err
	}
	lookup, e := s.definitions.NewLookup(), envelopeOf(ctx)
	for _, r := range m.Receipts {
		own, foreign, err := s.recognize(ctx, &lookup, &e, r)
		out.Recognized = (out.Recognized || own) && !foreign
		if err != nil || foreign {
			return out, err
		}
	}
	return out, nil
}

// rooms judges targets by this node's state alone, so that a missing name delays no other target. The targets of a
// namespace share its quota equally.
func (s *Service) rooms(ctx context.Context, targets []*sealanev1.OutboxTarget) (rooms []*sealanev1.OutboxRoom) {
	ctx, cancel := context.WithTimeout(ctx, laneReadTimeout)
	defer cancel()
	lookup, e := s.definitions.NewLocalLookup(), envelopeOf(ctx)
	sharing := map[string]uint64{}
	for _, t := range targets {
		sharing[t.GetNamespace()]++
	}
	for _, t := range targets {
		namespace, err := s.enter(ctx, &lookup, &e, t.Namespace, timestamppb.Now())
		var own, quota uint64
		if err == nil {
			own, err = s.roomOf(ctx, &lookup, namespace, t)
		}
		if err == nil {
			quota, err = s.intake.Room(namespace, maxRoom)
		}
		room := &sealanev1.OutboxRoom{Messages: uint32(min(own, max(quota/sharing[t.GetNamespace()], 1)))}
		if err != nil {
			room = &sealanev1.OutboxRoom{Error: apierr.SubmitStatus(err, true).Proto()}
		}
		rooms = append(rooms, room)
	}
	return rooms
}

// roomOf returns how many messages a target would accept without a quota.
func (s *Service) roomOf(
	ctx context.Context, lookup *definitions.Lookup, namespace string, t *sealanev1.OutboxTarget,
) (room uint64, err error) {
	var c request.Checker
	if c.Object("targets", cmp.Or(t.Stream, t.Destination)); c.Err() != nil {
		return 0, c.Err()
	}
	if t.Stream != "" {
		_, err := lookup.Definition(ctx, catalog.Streams, namespace, t.Stream)
		return maxRoom, err
	}
	d, err := lookup.Destination(ctx, namespace, t.Destination)
	if err != nil || !t.Lanes {
		return maxRoom, apierr.FieldError("destination", err)
	}
	var refusal error
	for slot := range d.Spec.Lane.Spread {
		local := read.Freshness{Consistency: sealanev1.Consistency_local}
		_, err := s.reader.Look(ctx, s.groups.ShardOfSlot(&d, slot), local, func(v *read.View) error {
			n, rej, err := query.RoomInLane(v.State, namespace, t.Destination, slot)
			if room += n; rej != nil {
				refusal = rej
			}
			return err
		})
		if err != nil {
			return maxRoom, nil // only a submit can tell
		}
	}
	if room > 0 {
		return min(room, maxRoom), nil
	}
	return maxRoom, refusal
}

// recognize reports whether this cluster has given a receipt, or another has. It may be neither, as for a stream that
// has been deleted.
func (s *Service) recognize(
	ctx context.Context, lookup *definitions.Lookup, e *envelope, r *sealanev1.OutboxReceipt,
) (own, foreign bool, err error) {
	cluster := &s.groups.Cluster
	if id, err := request.MessageID("published_id", r.PublishedId); err == nil {
		own = id.Incarnation() == cluster.Incarnation || cluster.RestoredFrom(id.Incarnation()) != nil
		return own, !own, nil
	}
	id, isEntry := stream.ParseEntryID(r.PublishedId)
	if !isEntry || !catalog.ValidObjectName(r.GetTarget().GetStream()) {
		return false, false, nil
	}
	namespace, err := s.enter(ctx, lookup, e, r.Target.Namespace, nil)
	if err != nil {
		return false, false, nil
	}
	d, err := lookup.Definition(ctx, catalog.Streams, namespace, r.Target.Stream)
	if err != nil || int(id.Partition) >= len(d.Shards) {
		return false, err == nil, nil
	}
	err = s.reader.Confirmed(ctx, d.Shards[id.Partition], true, func(v *read.View) error {
		p, err := query.OpenPartition(v.State, d.Part(id.Partition))
		if err != nil {
			return err
		}
		switch {
		case id.Offset > p.Head || p.Skipped(id.Offset):
			foreign = len(cluster.Restores) == 0 // a restore may have lost the entry
		case id.Offset <= p.Trimmed:
			own = true // a stream may keep its entries for less time than the table keeps its rows
		default:
			var entry *record.StreamEntry
			if entry, err = p.Entry(v.State, id.Offset); err == nil && !entry.Erased() {
				own = entry.IdempotencyKey == r.IdempotencyKey
				foreign = !own
			}
		}
		return err
	})
	return own, foreign, err
}
