package queryapi

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

type historyRequest struct {
	mergedPage
	destination string // empty for usage
	all         bool
	namespaces  request.NamespaceFilter
	after       string      // the catalog.Namespace.Position of the previous page's last row
	began       policy.Time // when the first page was read, so that all pages have one range even across midnight
	periods     request.Periods
}

func (r *historyRequest) linearizable() bool {
	return r.fresh.Consistency == sealanev1.Consistency_linearizable
}

// ListHistories returns the hours of a destination, or the days of one namespace or of a page of all. Usage is the
// basis of bills, so the call fails rather than leave out a shard.
func (s *Service) ListHistories(
	ctx context.Context, m *sealanev1.ListHistoriesRequest,
) (*sealanev1.ListHistoriesResponse, error) {
	notPlatform := mayViewAllNamespaces(ctx)
	if m.GetAllNamespaces() && notPlatform != nil {
		return nil, notPlatform
	}
	r, err := s.historyRequest(m)
	if err != nil {
		return nil, err
	}
	if err := s.refreshCatalog(ctx, r); err != nil {
		return nil, err
	}
	page, err := s.readHistories(ctx, r)
	for errors.Is(err, errOwnerChanged) {
		page, err = s.readHistories(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	out := &sealanev1.ListHistoriesResponse{Reads: page.reads, NextPageToken: page.next}
	for i, n := range page.namespaces {
		h := page.sums[i].history(&n, m.GetTotalOnly())
		if r.destination == "" && notPlatform == nil {
			h.Description = n.Description
			h.Labels = n.Labels.Map()
			h.CreationReason = n.Reason
			h.CreationId = n.CreationID()
			h.DeletedAt = convert.Timestamp(n.DeletedAt)
		}
		out.Histories = append(out.Histories, h)
	}
	return out, nil
}

// histories is a page of counts, with a sum for each namespace.
type histories struct {
	namespaces []catalog.Namespace
	sums       []*historySum
	reads      []*sealanev1.ReadMetadata
	next       string
}

// readHistories reads one page. If a shard's read is pending, the page has only the reads.
func (s *Service) readHistories(ctx context.Context, r *historyRequest) (page histories, err error) {
	if page.namespaces, page.next, err = s.historyPage(ctx, r); err != nil {
		return page, err
	}
	if page.sums, page.reads, err = s.sumHistories(ctx, r, page.namespaces); err != nil {
		return page, err
	}
	for _, answer := range page.reads {
		if answer.GetStatus() == sealanev1.ReadStatus_PENDING {
			return histories{reads: page.reads}, nil
		}
	}
	if r.destination != "" {
		return page, nil
	}
	return page, s.checkOwners(ctx, r, page.namespaces)
}

func (s *Service) historyRequest(m *sealanev1.ListHistoriesRequest) (*historyRequest, error) {
	page, err := s.mergedPage(request.ListHistories, m)
	if err != nil {
		return nil, err
	}
	r := &historyRequest{mergedPage: page, destination: m.GetDestination(), all: m.GetAllNamespaces(), began: s.now()}
	if len(page.cursor) > 0 {
		if r.began, r.after, err = parseHistoryCursor(page.cursor); err != nil {
			return nil, err
		}
	}
	var c request.Checker
	unit := request.Days
	if r.destination != "" {
		unit = request.Hours
		if stream.IsSubscription(r.destination) {
			c.Fail("destination", "names a consumer group, and only destinations have an hourly history")
		}
		c.Object("destination", r.destination)
	} else if r.fresh.Confirm {
		// The default of other reads accepts a replica that is cut off, whose usage would be too low.
		r.fresh = read.Freshness{Consistency: sealanev1.Consistency_linearizable, Wait: r.fresh.Wait}
	}
	switch {
	case r.all && r.destination != "":
		c.Fail("all_namespaces", "excludes destination")
	case !r.all && len(m.GetLabel()) > 0:
		c.Fail("label", "needs all_namespaces")
	case !r.all && m.GetNamePrefix() != "":
		c.Fail("name_prefix", "needs all_namespaces")
	}
	r.namespaces = c.NamespaceFilter(m.GetNamePrefix(), m.GetLabel())
	r.periods = c.Periods(unit, m.GetSince(), m.GetUntil(), r.began)
	return r, c.Err()
}

func historyCursor(began policy.Time, after string) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(began)), after...)
}

func parseHistoryCursor(b []byte) (began policy.Time, after string, err error) {
	if len(b) > 8 {
		began = policy.Time(binary.BigEndian.Uint64(b))
	}
	if began <= 0 || began == policy.MaxTime {
		return 0, "", request.ErrDamagedToken
	}
	return began, string(b[8:]), nil
}

// refreshCatalog brings this node's list of namespaces, and of their shards, as far up to date as the request demands.
func (s *Service) refreshCatalog(ctx context.Context, r *historyRequest) error {
	if r.linearizable() && r.destination == "" {
		return s.groups.Control.Confirm(ctx)
	}
	s.groups.Control.CatchUp(ctx)
	return nil
}

// historyPage returns the namespaces of a page, and the token of the next page.
func (s *Service) historyPage(
	ctx context.Context, r *historyRequest,
) (page []catalog.Namespace, next string, err error) {
	control, release := s.groups.ControlView()
	defer release()
	if !r.all {
		n, _, err := catalog.GetNamespace(control, auth.NamespaceOf(ctx))
		n.Name = auth.NamespaceOf(ctx) // a namespace of the file of principals may have no record
		return []catalog.Namespace{n}, "", err
	}
	limit := min(r.limit, request.MaxPagePeriods/r.periods.Len())
	since := r.periods.Since.Add(-clockMargin)
	page, err = r.namespaces.ListWithFormer(control, s.callers.FileNamespaces(), since, r.after, limit+1)
	if len(page) > limit {
		page = page[:limit]
		next = request.PageToken(r.of, r.filters, historyCursor(r.began, page[limit-1].Position()))
	}
	keepsNoUsage := func(n catalog.Namespace) bool { return n.Deletion != "" && len(n.UsageShards) == 0 }
	return slices.DeleteFunc(page, keepsNoUsage), next, err
}

// clockMargin allows for a shard that has counted a namespace's last traffic by a clock that is ahead of the control
// group's, which dates the deletion.
const clockMargin = 10 * time.Minute

// errOwnerChanged means that a page must be read again.
var errOwnerChanged = errors.New("query: a namespace was deleted or created while its usage was read")

// checkOwners checks, after the shards were read, that the usage under each name was that of the page's namespace. A
// deletion that began during the call may have moved a part of it, and a new owner of the name may have added some.
func (s *Service) checkOwners(ctx context.Context, r *historyRequest, namespaces []catalog.Namespace) error {
	if err := s.refreshCatalog(ctx, r); err != nil {
		return err
	}
	for _, n := range namespaces {
		now, exists, err := catalog.GetNamespace(s.groups.ControlState(), n.Name)
		same := now.CreationID() == n.CreationID()
		switch {
		case err != nil:
			return err
		case n.DeletedAt != 0, same && now.Deletion == "":
		case !r.all:
			return fmt.Errorf("%w: %q was deleted", catalog.ErrNamespaceNotFound, n.Name)
		case n.Deletion == "" || exists && !same:
			return errOwnerChanged
		}
	}
	return nil
}
