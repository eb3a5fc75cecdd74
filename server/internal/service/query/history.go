package query

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/server/access"
	"github.com/sealane/sealane/server/internal/base/apierr"
	"github.com/sealane/sealane/server/internal/base/auth"
	"github.com/sealane/sealane/server/internal/mapping/request"
	"github.com/sealane/sealane/server/internal/replica/read"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

type historyRequest struct {
	mergedPage
	destination string // empty for usage
	all         bool
	namespaces  request.NamespaceFilter
	after       string      // the last namespace of the previous page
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
	return apierr.Respond(s.listHistories(ctx, m))
}

func (s *Service) listHistories(
	ctx context.Context, m *sealanev1.ListHistoriesRequest,
) (*sealanev1.ListHistoriesResponse, error) {
	notPlatform := access.From(ctx).May(access.Anywhere)
	if m.GetAllNamespaces() && notPlatform != nil {
		return nil, fmt.Errorf("all_namespaces: %w", notPlatform)
	}
	r, err := s.historyRequest(m)
	if err != nil {
		return nil, err
	}
	if err := s.refreshCatalog(ctx, r); err != nil {
		return nil, err
	}
	namespaces, next, err := s.historyPage(ctx, r)
	if err != nil {
		return nil, err
	}
	sums, reads, err := s.sumHistories(ctx, r, namespaces)
	if err != nil {
		return nil, err
	}
	out := &sealanev1.ListHistoriesResponse{Reads: reads}
	for _, answer := range reads {
		if answer.GetStatus() == sealanev1.ReadStatus_PENDING {
			return out, nil
		}
	}
	if r.destination == "" {
		if namespaces, err = s.withoutDeleted(ctx, r, namespaces); err != nil {
			return nil, err
		}
	}
	out.NextPageToken = next
	for _, n := range namespaces {
		h := sums[n.Name].history(&n, m.GetTotalOnly())
		if r.destination == "" && notPlatform == nil {
			h.Description = n.Description
			h.Labels = n.Labels.Map()
			h.CreationReason = n.Reason
			h.CreationId = n.CreationID()
		}
		out.Histories = append(out.Histories, h)
	}
	return out, nil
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
		c.Destination("destination", r.destination)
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
		return 0, "", apierr.FieldError("page_token", fmt.Errorf("%w: it is damaged", apierr.ErrPageToken))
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
func (s *Service) historyPage(ctx context.Context, r *historyRequest) ([]catalog.Namespace, string, error) {
	if !r.all {
		n, _, err := catalog.GetNamespace(s.groups.ControlState(), auth.NamespaceOf(ctx))
		n.Name = auth.NamespaceOf(ctx) // a namespace of the file of principals may have no record
		return []catalog.Namespace{n}, "", err
	}
	limit := min(r.limit, request.MaxPagePeriods/r.periods.Len())
	page, err := r.namespaces.List(s.groups.ControlState(), s.callers.FileNamespaces(), r.after, limit+1)
	if err != nil || len(page) <= limit {
		return page, "", err
	}
	return page[:limit], request.PageToken(r.of, r.filters, historyCursor(r.began, page[limit-1].Name)), nil
}

// withoutDeleted drops the namespaces whose deletion has begun. It runs after the shards were read, because a deletion
// that began during the call may already have removed a part of the usage.
func (s *Service) withoutDeleted(
	ctx context.Context, r *historyRequest, namespaces []catalog.Namespace,
) (kept []catalog.Namespace, err error) {
	if err := s.refreshCatalog(ctx, r); err != nil {
		return nil, err
	}
	for _, n := range namespaces {
		now, _, err := catalog.GetNamespace(s.groups.ControlState(), n.Name)
		switch {
		case err != nil:
			return nil, err
		case now.Deletion == "" && now.CreationID() == n.CreationID():
			kept = append(kept, n)
		case !r.all:
			return nil, fmt.Errorf("%w: %q was deleted", catalog.ErrNamespaceNotFound, n.Name)
		}
	}
	return kept, nil
}
