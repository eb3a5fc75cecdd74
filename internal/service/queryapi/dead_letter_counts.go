package queryapi

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/errortext"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// countBudget bounds the dead letters that one page of counts examines, to a fraction of a second.
	countBudget = 200_000
	// maxGroups bounds the groups of a page. Beyond it, new groups get the destination others but keep their error, so
	// that the sums by error stay right with many destinations. Beyond twice maxGroups, the error becomes others too.
	maxGroups = 1000
	others    = "(other)"
)

// CountDeadLetters counts a page of dead letters by error or cause. It goes through the shards one after another, so
// its cursor is the number of a shard, followed by that shard's own cursor.
func (s *Service) CountDeadLetters(
	ctx context.Context, m *sealanev1.CountDeadLettersRequest,
) (*sealanev1.CountDeadLettersResponse, error) {
	criteria, err := request.ExpandSelector(auth.NamespaceOf(ctx), "filter.", m.GetFilter())
	if err != nil {
		return nil, err
	}
	selected, err := s.deadLetterFilter(ctx, "filter.", criteria)
	if err != nil {
		return nil, err
	}
	filters := request.FiltersOf(m)
	cursor, err := request.ParsePageToken(request.CountDeadLetters, filters, m.GetPageToken())
	if err != nil {
		return nil, err
	}
	if len(cursor) == 1 {
		return nil, request.ErrDamagedToken
	}
	by := grouping{request: m, criteria: criteria, classes: access.From(ctx).HidesPayloads()}
	first, scan := uint16(0), query.FailedScan{Budget: countBudget, Causes: by.request.GetByCause()}
	if len(cursor) > 0 {
		first = binary.BigEndian.Uint16(cursor)
		scan.Cursor = cursor[2:]
	}
	shards, err := s.groups.ShardsOf(selected.Namespace, selected.Destination)
	if err != nil {
		return nil, err
	}
	out := &sealanev1.CountDeadLettersResponse{}
	counts := groupCounts{}
	for _, sh := range shards {
		if sh.Number < first {
			continue
		}
		_, err := s.reader.Look(ctx, sh, defaultFreshness, func(v *read.View) error {
			names := &laneNames{f: &filter{namespace: selected.Namespace}, r: v.State}
			return query.ScanFailed(v.State, s.asShown(ctx, v, *selected), &scan, func(it *query.ListItem) error {
				counts.add(by.keyOf(names.destination(it.Lane), it), it)
				return names.err
			})
		})
		if err != nil {
			return nil, err
		}
		if scan.Cursor != nil {
			next := append(binary.BigEndian.AppendUint16(nil, sh.Number), scan.Cursor...)
			out.NextPageToken = request.PageToken(request.CountDeadLetters, filters, next)
			break
		}
	}
	out.Examined = scan.Examined
	out.Groups = counts.largestFirst()
	for _, g := range out.Groups {
		if g.Destination != others && (!by.classes || g.Error != "") { // no filter can select only an empty error class
			g.Selector = by.selectorOf(g).Text(selected.Namespace)
		}
		if m.GetByCause() {
			g.Cause = g.Error
			g.Error = ""
		}
	}
	return out, nil
}

// grouping decides which dead letters share a row, and how a selector names that row.
type grouping struct {
	request  *sealanev1.CountDeadLettersRequest
	criteria request.Selector
	classes  bool // the caller may not see the texts of errors, so their classes stand in
}

func (by *grouping) keyOf(destination string, it *query.ListItem) (key groupKey) {
	if !by.request.GetCombined() {
		key = groupKey{destination: destination, reason: it.Reason}
	}
	switch {
	case by.classes:
		key.error = it.ErrorClass
	case by.request.GetByCause():
		key.error = it.Cause()
	default:
		key.error = errortext.Group(it.Error)
	}
	return key
}

// selectorOf narrows the count's own filter to one row.
func (by *grouping) selectorOf(row *sealanev1.DeadLetterGroup) request.Selector {
	s := by.criteria
	s.Filter = proto.CloneOf(cmp.Or(s.Filter, &sealanev1.DeadLetterFilter{}))
	s.Filter.ProtoReflect().SetUnknown(nil)
	s.Filter.State = cmp.Or(s.Filter.State, sealanev1.GenerationState_DEAD_LETTERED)
	if by.request.GetBareSelectors() {
		s = request.Selector{Filter: &sealanev1.DeadLetterFilter{State: s.Filter.State}}
	}
	if !by.request.GetCombined() {
		s.Filter.Reason = row.Reason
		if s.Filter.Subscription == "" {
			s.Filter.Stream = ""
			s.Filter.Destination = row.Destination
		}
	}
	switch {
	case by.classes:
		s.Filter.ErrorClass = row.Error
	case by.request.GetByCause():
		s.CauseHash = errortext.Hash(row.Error)
	default:
		s.ErrorHash = errortext.Hash(row.Error)
	}
	return s
}

type (
	groupKey struct {
		destination, error string
		reason             record.TerminalReason
	}
	groupCount struct {
		kept, replayed uint64
		last           policy.Time
	}
	groupCounts map[groupKey]*groupCount
)

func (all groupCounts) add(key groupKey, it *query.ListItem) {
	count := all[key]
	if count == nil && len(all) >= maxGroups && key.destination != "" {
		key.destination = others
		count = all[key]
	}
	if count == nil && len(all) >= 2*maxGroups {
		key.destination = others
		key.error = others
		count = all[key]
	}
	if count == nil {
		count = &groupCount{}
		all[key] = count
	}
	count.kept++
	if it.Replayed {
		count.replayed++
	}
	count.last = max(count.last, it.At)
}

func (all groupCounts) largestFirst() (groups []*sealanev1.DeadLetterGroup) {
	keys := slices.SortedFunc(maps.Keys(all), func(a, b groupKey) int {
		return cmp.Or(cmp.Compare(all[b].kept, all[a].kept), cmp.Compare(a.destination, b.destination),
			cmp.Compare(a.error, b.error), cmp.Compare(a.reason, b.reason))
	})
	for _, key := range keys {
		groups = append(groups, &sealanev1.DeadLetterGroup{
			Destination:  key.destination,
			Reason:       sealanev1.TerminalReason_Value(key.reason),
			Error:        key.error,
			Kept:         all[key].kept,
			Replayed:     all[key].replayed,
			LastFailedAt: convert.Timestamp(all[key].last),
		})
	}
	return groups
}
