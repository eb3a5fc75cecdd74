package queryapi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/replica/activity"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	defaultTroubledLanes = 10
	mostDeadLetters      = 5
	mostOldBacklogs      = 10
)

// defaultFreshness is the read consistency for a request that specifies none.
var defaultFreshness = read.Freshness{Consistency: sealanev1.Consistency_local, Confirm: true}

// GetOverview summarizes the caller's namespace, or lists the troubled lanes of all namespaces. Its totals come from
// the counters in lane records, so it scans no messages.
func (s *Service) GetOverview(
	ctx context.Context, m *sealanev1.GetOverviewRequest,
) (*sealanev1.GetOverviewResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	limit := int(cmp.Or(m.GetMaxTroubledLanes(), defaultTroubledLanes))
	if limit < 0 || limit > maxSuspects {
		return nil, apierr.Invalid("max_troubled_lanes", "is %d, want 1 to %d", limit, maxSuspects)
	}
	var shards []*group.Shard
	var err error
	fill := fillOverview
	if !m.GetAllNamespaces() {
		shards, err = s.groups.ShardsOf(auth.NamespaceOf(ctx), "")
	} else if err = mayViewAllNamespaces(ctx); err == nil {
		shards = s.groups.Shards()
		fill = fillClusterOverview
	}
	if err != nil {
		return nil, err
	}
	opened := make([]*read.View, len(shards))
	defer read.CloseViews(opened)
	err = wait.Each(shards, func(i int, sh *group.Shard) (err error) {
		if sh.Ref.Failure() != nil {
			return nil // leave out a failed shard, because its last state would look healthy
		}
		opened[i], _, err = s.reader.View(ctx, sh, defaultFreshness)
		if errors.Is(err, apierr.ErrNoReplica) { // the overview is needed most during an outage
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	out := &sealanev1.GetOverviewResponse{}
	out.Stops = sendstatus.For(ctx, s.groups).Namespace(auth.NamespaceOf(ctx))
	if out.Paused, err = s.whyPaused(ctx, out.Stops, m.GetAllNamespaces()); err != nil {
		return nil, err
	}
	var views []*read.View
	for i, v := range opened {
		if v == nil {
			out.UnreadableShards = append(out.UnreadableShards, uint32(shards[i].Number))
		} else {
			views = append(views, v)
		}
	}
	if err := fill(ctx, out, views, limit); err != nil {
		return nil, err
	}
	return out, nil
}

// whyPaused puts the stops of the caller's namespace into words. With all, it also names the paused namespaces.
func (s *Service) whyPaused(ctx context.Context, stops []*sealanev1.Stop, all bool) (why string, err error) {
	var reasons, paused []string
	for _, stop := range stops {
		if !all || stop.Cause != sealanev1.StopCause_NAMESPACE_PAUSED {
			reasons = append(reasons, sendstatus.For(ctx, s.groups).Clause(stop))
		}
	}
	if all {
		err = catalog.EachPause(s.groups.ControlState(), func(p *catalog.Pause) {
			if !p.By.IsZero() && p.Namespace != "" {
				paused = append(paused, p.Namespace)
			}
		})
	}
	if len(paused) > 0 {
		reasons = append(reasons, "an operator has paused these namespaces: "+wording.List(paused, 10)+
			", until `sealane namespace resume NAME --reason TEXT`")
	}
	return strings.Join(reasons, "; "), err
}

func fillOverview(ctx context.Context, out *sealanev1.GetOverviewResponse, views []*read.View, limit int) (err error) {
	namespace := auth.NamespaceOf(ctx)
	out.Totals = &sealanev1.MessageTotals{}
	out.Step = durationpb.New(activity.Step)
	histories := make([]activity.History, len(views))
	answered := make([]bool, len(views))
	// Read each shard's activity counts before the slow scan of the lanes, so that the counts end close to the time of
	// the snapshots from which the backlog is read.
	err = wait.Each(views, func(i int, v *read.View) error {
		histories[i], answered[i] = v.Activity(ctx, namespace)
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	var now policy.Time
	var likely suspects
	deadLetters := map[string]uint64{}
	old := usage.OldBacklogs{}
	for _, v := range views {
		now = max(now, v.Now)
		err := query.WalkLanes(v.State, namespace, 0, func(l *record.LaneRecord) (bool, error) {
			likely.consider(v, l)
			addTotals(out.Totals, l)
			if n, _ := l.Unreplayed(); n > 0 {
				deadLetters[l.Destination] += n
			}
			return true, old.AddFailures(v, l)
		})
		if err != nil {
			return err
		}
		if err := old.AddUnread(v, namespace); err != nil {
			return err
		}
	}
	if err := addReaders(ctx, out, views, limit); err != nil {
		return err
	}
	out.OldBacklogs = old.Largest(mostOldBacklogs)
	if len(views) > 0 && !slices.Contains(answered, false) {
		out.Activity = activitySteps(histories, activity.StepAt(now), out.Totals.Pending)
	}
	out.MostDeadLetters = largest(deadLetters, mostDeadLetters)
	out.TroubledLanes, out.TroubledLanesCapped, err = likely.examine(ctx, limit)
	return err
}

func addTotals(sum *sealanev1.MessageTotals, l *record.LaneRecord) {
	if _, exports := record.ExportShard(l.Slot); exports {
		return
	}
	deadLetters, expired := l.Unreplayed()
	sum.DeadLetters += deadLetters
	sum.Expired += expired
	if l.Delays() {
		return // a delayed publish counts like any other, by the messages that are made of its entry
	}
	sum.Pending += l.Counts.Pending()
	sum.InFlight += l.Counts.InFlight
	sum.Uncertain += l.Counts.Uncertain
	sum.Delivered += l.Counts.Terminal[0]
}

// largest returns the n highest counts, with ties by name.
func largest(counts map[string]uint64, n int) (top []*sealanev1.DestinationCount) {
	names := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	for _, name := range names[:min(len(names), n)] {
		top = append(top, &sealanev1.DestinationCount{Destination: name, Count: counts[name]})
	}
	return top
}

// activitySteps sums the shards' activity for each time step that all histories cover. The backlog of earlier steps is
// computed backwards from the present backlog.
func activitySteps(histories []activity.History, last int64, pending uint64) (steps []*sealanev1.ActivityStep) {
	first := last - activity.Steps + 1
	for _, h := range histories {
		first = max(first, h.From)
	}
	backlog := int64(pending)
	for n := last; n >= first; n-- {
		step := &sealanev1.ActivityStep{
			Start:   convert.Timestamp(policy.Time(n * int64(activity.Step))),
			Pending: uint64(max(backlog, 0)),
		}
		for _, h := range histories {
			c := h.Steps[n]
			step.Created += uint64(c.Created)
			step.Delivered += uint64(c.Delivered)
			step.Published += uint64(c.Published)
			step.NotPublished += uint64(c.NotPublished)
			step.Unknown += uint64(c.Unknown)
			backlog += int64(c.Ended) - int64(c.Created)
		}
		steps = append(steps, step)
	}
	slices.Reverse(steps)
	return steps
}
