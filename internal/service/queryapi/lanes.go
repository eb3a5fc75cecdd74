package queryapi

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// ListLanes lists lanes by destination and slot, over all shards.
func (s *Service) ListLanes(ctx context.Context, m *sealanev1.ListLanesRequest) (*sealanev1.ListLanesResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	l, err := s.laneRequest(ctx, m)
	if err != nil {
		return nil, err
	}
	shards, err := s.shardsWithLanes(ctx, l.namespace, m.GetDestination(), l.fresh)
	if err != nil {
		return nil, err
	}
	out := &sealanev1.ListLanesResponse{}
	out.Reads, err = s.lookAt(ctx, shards, l.fresh, func(vs []*read.View) (err error) {
		out.Lanes, err = l.page(ctx, vs)
		return err
	})
	if l.next != nil {
		out.NextPageToken = request.PageToken(l.of, l.filters, l.next.bytes())
	}
	return out, err
}

// laneCursor is the cursor of a lane listing: the name of the last lane returned.
type laneCursor struct {
	destination string
	slot        uint32
}

func cursorOf(l *record.LaneRecord) laneCursor { return laneCursor{l.Destination, l.Slot} }

func (p laneCursor) bytes() []byte {
	return append(binary.BigEndian.AppendUint32(nil, p.slot), p.destination...)
}

func (p laneCursor) compare(q laneCursor) int {
	return cmp.Or(compareNames(p.destination, q.destination), cmp.Compare(p.slot, q.slot))
}

// compareNames orders destination names as the shards' name index does: by length, then by bytes.
func compareNames(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

type laneLister struct {
	mergedPage
	req       *sealanev1.ListLanesRequest
	namespace string
	from      laneCursor
	next      *laneCursor
}

func (s *Service) laneRequest(ctx context.Context, m *sealanev1.ListLanesRequest) (_ *laneLister, err error) {
	l := &laneLister{req: m, namespace: auth.NamespaceOf(ctx)}
	var c request.Checker
	if m.GetDestination() != "" {
		c.Lanes("destination", m.GetDestination())
	}
	if m.Slot != nil && m.GetDestination() == "" {
		c.Fail("slot", "needs a destination")
	}
	if _, known := sealanev1.Gate_Value_name[int32(m.GetGate())]; !known {
		c.Fail("gate", "is %d, want OPEN, PAUSED or CLOSED", int32(m.GetGate()))
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	if l.mergedPage, err = s.mergedPage(request.ListLanes, m); err != nil {
		return nil, err
	}
	if len(l.cursor) > 0 {
		if len(l.cursor) < 5 {
			return nil, request.ErrDamagedToken
		}
		l.from = laneCursor{destination: string(l.cursor[4:]), slot: binary.BigEndian.Uint32(l.cursor)}
	}
	return l, nil
}

// page returns the next lanes of all shards in name order. It examines at most maxPageLanes lanes.
func (l *laneLister) page(ctx context.Context, vs []*read.View) ([]*sealanev1.Lane, error) {
	var all []viewedLane
	var frontier *laneCursor
	for _, v := range vs {
		recs, more, err := l.read(v)
		if err != nil {
			return nil, err
		}
		for _, rec := range recs {
			all = append(all, viewedLane{v, &rec})
		}
		if more {
			last := cursorOf(all[len(all)-1].record)
			if frontier == nil || last.compare(*frontier) < 0 {
				frontier = &last
			}
		}
	}
	if err := askRuntime(ctx, all); err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b viewedLane) int { return cursorOf(a.record).compare(cursorOf(b.record)) })
	var out []*sealanev1.Lane
	for looked, n := range all {
		// Some shard has not been read this far, and may have lanes that sort before this one.
		if frontier != nil && cursorOf(n.record).compare(*frontier) > 0 {
			break
		}
		if len(out) >= l.limit || looked >= maxPageLanes {
			l.next = new(cursorOf(all[looked-1].record))
			return out, nil
		}
		if n.record.Delays() && !l.req.GetTroubledOnly() {
			continue // the stream shows its delayed publishes
		}
		lane, err := LaneOf(ctx, n.view, n.record)
		if err != nil {
			return nil, err
		}
		if l.keep(lane) {
			out = append(out, lane)
		}
	}
	l.next = frontier
	return out, nil
}

// read returns the next lanes of one shard, and whether more lanes may follow.
func (l *laneLister) read(v *read.View) ([]record.LaneRecord, bool, error) {
	if l.req.GetDestination() == "" {
		want := l.limit
		if l.filtered() {
			want = maxPageLanes
		}
		recs, err := query.ScanLaneNames(v.State, l.namespace, l.from.destination, l.from.slot, want)
		return recs, len(recs) == want, err
	}
	recs, err := query.LanesOf(v.State, l.namespace, l.req.GetDestination())
	kept := recs[:0]
	for _, rec := range recs {
		if l.req.Slot != nil && rec.Slot != l.req.GetSlot() {
			continue
		}
		if l.from.destination == "" || cursorOf(&rec).compare(l.from) > 0 {
			kept = append(kept, rec)
		}
	}
	return kept, false, err
}

func (l *laneLister) filtered() bool {
	return l.req.GetGate() != sealanev1.Gate_GATE_UNSPECIFIED || l.req.GetTroubledOnly()
}

func (l *laneLister) keep(lane *sealanev1.Lane) bool {
	if g := l.req.GetGate(); g != sealanev1.Gate_GATE_UNSPECIFIED && lane.Gate != g {
		return false
	}
	return !l.req.GetTroubledOnly() || troubled(lane)
}

// troubled reports whether a lane needs attention of its own. A pause of its whole namespace does not, nor does being
// switched off.
func troubled(lane *sealanev1.Lane) bool {
	if lane.DestinationDeleted && lane.Pending == 0 && lane.Held == 0 {
		return false
	}
	fails := lane.Failing || lane.Hold == sealanev1.SendHold_FAILED ||
		slices.ContainsFunc(lane.Targets, sendstatus.TargetFails)
	return fails || lane.Gate != sealanev1.Gate_OPEN || sendstatus.Has(lane.SendStatus, sealanev1.StopCause_FAILING,
		sealanev1.StopCause_UNCERTAIN, sealanev1.StopCause_FULL, sealanev1.StopCause_BEHIND)
}

// shardsWithLanes is read.Reader.ShardsFor with export lanes. A destination to which dead letters are exported may have
// one in every shard.
func (s *Service) shardsWithLanes(
	ctx context.Context, namespace, destination string, fresh read.Freshness,
) ([]*group.Shard, error) {
	shards, err := s.reader.ShardsFor(ctx, namespace, destination, fresh)
	if err != nil || destination == "" {
		return shards, err
	}
	exported, err := catalog.ExportedTo(s.groups.ControlState(), namespace, destination)
	if err != nil || !exported {
		return shards, err
	}
	return s.groups.CurrentShards()
}
