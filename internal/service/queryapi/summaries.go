package queryapi

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const maxSummaryNames = 100

// ListDestinationSummaries lists destinations by name, each with the state of its lanes.
func (s *Service) ListDestinationSummaries(
	ctx context.Context, m *sealanev1.ListDestinationSummariesRequest,
) (*sealanev1.ListDestinationSummariesResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	page, next, err := s.destinationPage(ctx, m)
	if err != nil {
		return nil, err
	}
	summaries, err := s.summarize(ctx, page, true)
	if err != nil {
		return nil, err
	}
	return &sealanev1.ListDestinationSummariesResponse{Destinations: summaries, NextPageToken: next}, nil
}

func (s *Service) destinationPage(
	ctx context.Context, m *sealanev1.ListDestinationSummariesRequest,
) (page []catalog.Version, next string, err error) {
	var c request.Checker
	c.Key("name_prefix", m.GetNamePrefix())
	c.Key("name_contains", m.GetNameContains())
	names := m.GetNames()
	if len(names) > maxSummaryNames {
		c.Fail("names", "has %d entries, the limit is %d", len(names), maxSummaryNames)
	}
	for _, name := range names {
		c.Object("names", name)
	}
	if err := c.Err(); err != nil {
		return nil, "", err
	}
	part := strings.ToLower(m.GetNameContains())
	wanted := func(name string) bool {
		return (len(names) == 0 || slices.Contains(names, name)) && strings.Contains(strings.ToLower(name), part)
	}
	nameOf := func(v *catalog.Version) string { return v.Spec.Name }
	return request.PageOf(request.ListDestinations, m, nameOf, func(after string, n int) ([]catalog.Version, error) {
		s.groups.Control.CatchUp(ctx)
		control, release := s.groups.ControlView()
		defer release()
		prefix := m.GetNamePrefix()
		after = max(after, request.BeforePrefix(prefix))
		if len(names) > 0 { // the scan need only go from the first of these names to the last
			after = max(after, request.BeforePrefix(slices.Min(names)))
			n = min(n, len(names))
		}
		page, err := catalog.ListNamed(control, auth.NamespaceOf(ctx), after, n, wanted, nil)
		other := func(v catalog.Version) bool { return !strings.HasPrefix(v.Spec.Name, prefix) }
		return slices.DeleteFunc(page, other), err
	})
}

// summarize describes destinations. With count it also counts what waits for each.
func (s *Service) summarize(
	ctx context.Context, page []catalog.Version, count bool,
) (out []*sealanev1.DestinationSummary, err error) {
	namespace := auth.NamespaceOf(ctx)
	feeds := feed.NewSet(ctx, s.reader, defaultFreshness)
	defer feeds.Close()
	byName := map[string]*sealanev1.DestinationSummary{}
	finder := sendstatus.For(ctx, s.groups)
	var lanes []viewedLane
	for i := range page {
		d, err := convert.DestinationOf(&page[i])
		if err != nil {
			return nil, err
		}
		summary := &sealanev1.DestinationSummary{
			Name:              d.Name,
			TargetDescription: d.TargetDescription,
			Totals:            &sealanev1.MessageTotals{},
			SwitchedOff:       d.GetSwitchedOff(),
			AttributeFilter:   len(d.GetSubscribe().GetAttributes()) > 0,
		}
		out = append(out, summary)
		byName[d.Name] = summary
		for slot := range page[i].Spec.Lane.Spread {
			v, err := feeds.View(s.groups.ShardOfSlot(&page[i], slot))
			if err != nil {
				return nil, err
			}
			l, ok, err := query.LaneByName(v.State, namespace, d.Name, slot)
			if err != nil {
				return nil, err
			}
			if slot == 0 {
				if summary.WrittenLifetime, err = writtenLifetime(v, namespace, d.Name); err != nil {
					return nil, err
				}
			}
			if ok {
				addTotals(summary.Totals, &l)
				lanes = append(lanes, viewedLane{v, &l})
			} else if summary.SendStatus == nil {
				stops := finder.Set(&record.LaneRecord{Namespace: namespace, Destination: d.Name}, summary.SwitchedOff)
				summary.SendStatus = sendstatus.Of(stops, sealanev1.SendState_READY)
			}
		}
		if count {
			summary.Waiting = &sealanev1.Backlog{Count: summary.Totals.Pending}
			if err := feeds.CountInto(summary.Waiting, namespace, d.Name); err != nil {
				return nil, err
			}
		}
	}
	described, err := describeLanes(ctx, lanes)
	for _, l := range described {
		summary := byName[l.Destination]
		summary.SendStatus = sendstatus.Join(summary.SendStatus, l.SendStatus)
		if summary.Lane == nil || troubled(l) && !troubled(summary.Lane) ||
			l.Disabled != nil && summary.Lane.Disabled == nil {
			summary.Lane = l
		}
	}
	return out, err
}

func writtenLifetime(v *read.View, namespace, name string) (*durationpb.Duration, error) {
	d, installed, err := record.NewestDestination(v.State, namespace, name)
	if !installed || d.HasDefaultLifetime() {
		return nil, err
	}
	return durationpb.New(d.Retry.Lifetime), err
}
