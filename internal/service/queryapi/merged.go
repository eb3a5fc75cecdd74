package queryapi

import (
	"bytes"
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Two listings are merged across shards: dead letters, newest first, and uncertain attempts, oldest first. Their index
// keys begin with a time and contain no shard number, so the index key of a page's last row serves as the cursor in
// every shard.

// mergeRow is an index entry that was found for a merged listing, before its message is loaded.
type mergeRow struct {
	v   *read.View
	key []byte
	ref record.Ref
	num uint32 // the attempt's number
}

// shardRows is one shard's contribution to a merged page: its rows in order, and how far the scan got if it did not
// reach the end.
type shardRows struct {
	rows     []mergeRow
	frontier []byte // the merge key at which the scan stopped; nil if it reached the end
}

// mergeRows merges the rows of several shards into one page, in the given order. Rows beyond the earliest point at
// which a shard's scan stopped are left for the next page, because that shard's unscanned rows might precede them. next
// is the cursor for the next page, or nil at the end.
func mergeRows(parts []shardRows, limit int, order func(a, b []byte) int) (rows []mergeRow, next []byte) {
	for _, p := range parts {
		if p.frontier != nil && (next == nil || order(p.frontier, next) < 0) {
			next = p.frontier
		}
	}
	for _, p := range parts {
		for _, row := range p.rows {
			if next == nil || order(row.key, next) <= 0 {
				rows = append(rows, row)
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b mergeRow) int { return order(a.key, b.key) })
	if len(rows) > limit {
		rows = rows[:limit]
		next = rows[limit-1].key
	}
	return rows, next
}

func descending(a, b []byte) int { return bytes.Compare(b, a) }

// filter holds the criteria by which a listing chooses its shards, and selects uncertain attempts.
type filter struct {
	namespace, destination string
	errorClass             string
	message                record.MessageID
	minAge                 int64 // list only rows at least this many nanoseconds old; 0 lists all
	byMessage              bool  // list only the first selected attempt of each message
}

// laneNames remembers, for one page and one shard, whether a lane belongs to the filter.
type laneNames struct {
	f     *filter
	r     record.Reader
	known map[record.LaneID]string // each lane's destination name; empty if the filter excludes the lane
	err   error
}

func (n *laneNames) wanted(id record.LaneID) bool { return n.destination(id) != "" }

// destination returns the name of a lane's destination, or "" if the filter excludes the lane.
func (n *laneNames) destination(id record.LaneID) string {
	if name, known := n.known[id]; known {
		return name
	}
	l, ok, err := record.GetLane(n.r, id)
	if err != nil {
		n.err = err
	}
	name := ""
	if ok && l.Namespace == n.f.namespace && (n.f.destination == "" || l.Destination == n.f.destination) {
		name = l.Destination
	}
	if n.known == nil {
		n.known = make(map[record.LaneID]string)
	}
	n.known[id] = name
	return name
}

// mergedRequest has the fields that the requests of all merged listings share.
type mergedRequest interface {
	request.ListRequest
	GetConsistency() sealanev1.Consistency_Value
	GetPositions() []string
	GetWait() *durationpb.Duration
}

// mergedPage holds the validated paging parameters of a merged listing's request.
type mergedPage struct {
	of      request.Listing
	filters uint64 // hash of the request's filters
	limit   int
	cursor  []byte // where to resume
	fresh   read.Freshness
}

// mergedPage parses a request's page size, page token and consistency. The request fields named in ignore may differ
// from page to page without invalidating the token.
func (s *Service) mergedPage(of request.Listing, m mergedRequest, ignore ...string) (p mergedPage, err error) {
	p.of = of
	p.filters = request.FiltersOf(m, ignore...)
	if p.limit, err = request.PageSize(m.GetPageSize()); err != nil {
		return p, err
	}
	if p.fresh, err = s.reader.FreshnessOf(m.GetConsistency(), "positions", m.GetPositions(), m.GetWait()); err != nil {
		return p, err
	}
	p.cursor, err = request.ParsePageToken(of, p.filters, m.GetPageToken())
	return p, err
}

// rows calls scan on each shard's view and merges the results into one page. token is the token of the next page, or
// empty after the last page.
func (p *mergedPage) rows(
	vs []*read.View, f *filter, scan func(*read.View, *filter, []byte, int) (shardRows, error),
	order func(a, b []byte) int,
) (rows []mergeRow, token string, err error) {
	parts := make([]shardRows, len(vs))
	for i, v := range vs {
		if parts[i], err = scan(v, f, p.cursor, p.limit); err != nil {
			return nil, "", err
		}
	}
	rows, next := mergeRows(parts, p.limit, order)
	if next != nil {
		token = request.PageToken(p.of, p.filters, next)
	}
	return rows, token, nil
}

// GenerationNumber returns the generation of a message that has the given number, or nil if mv is nil or has no such
// generation.
func GenerationNumber(mv *query.MessageView, number uint32) *query.GenerationView {
	if mv == nil {
		return nil
	}
	for i := range mv.Generations {
		if mv.Generations[i].Generation.Number == number {
			return &mv.Generations[i]
		}
	}
	return nil
}

// look is lookAt for the shards that can match a filter.
func (s *Service) look(
	ctx context.Context, f *filter, fresh read.Freshness, use func([]*read.View) error,
) ([]*sealanev1.ReadMetadata, error) {
	shards, err := s.shardsOf(ctx, f, fresh)
	if err != nil {
		return nil, err
	}
	return s.lookAt(ctx, shards, fresh, use)
}

// lookAt opens snapshots (read.View) of shards and calls use with them. It skips use if a shard has not reached the
// requested position.
func (s *Service) lookAt(
	ctx context.Context, shards []*group.Shard, fresh read.Freshness, use func([]*read.View) error,
) ([]*sealanev1.ReadMetadata, error) {
	vs, reads, pending, err := s.reader.Views(ctx, shards, fresh)
	if err != nil {
		return nil, err
	}
	defer read.CloseViews(vs)
	if pending {
		return reads, nil
	}
	return reads, use(vs)
}

func (s *Service) shardsOf(ctx context.Context, f *filter, fresh read.Freshness) ([]*group.Shard, error) {
	if f.message.IsZero() {
		return s.reader.ShardsFor(ctx, f.namespace, f.destination, fresh)
	}
	sh, err := s.groups.ShardFor(f.message)
	if err != nil {
		return nil, apierr.FieldError("message_id", err)
	}
	return []*group.Shard{sh}, nil
}
