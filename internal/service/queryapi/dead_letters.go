package queryapi

import (
	"context"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// filterOfListing returns the fields that a listing shares with a filter.
func filterOfListing(m *sealanev1.ListDeadLettersRequest) *sealanev1.DeadLetterFilter {
	return &sealanev1.DeadLetterFilter{
		Destination:  m.GetDestination(),
		Subscription: m.GetSubscription(),
		Stream:       m.GetStream(),
		State:        m.GetState(),
		Reason:       m.GetReason(),
		ErrorClass:   m.GetErrorClass(),
		Error:        m.GetError(),
		EventType:    m.GetEventType(),
		FailedAfter:  m.GetFailedAfter(),
		FailedBefore: m.GetFailedBefore(),
		Selector:     m.GetSelector(),
	}
}

// deadLetterFilter validates a request's criteria. prefix is put before the names of fields in errors.
func (s *Service) deadLetterFilter(
	ctx context.Context, prefix string, criteria request.Selector,
) (f *query.DeadLetterFilter, err error) {
	m := criteria.Filter
	var c request.Checker
	if m.GetDestination() != "" {
		c.LanesOrStream(prefix+"destination", m.GetDestination())
	}
	f = &query.DeadLetterFilter{
		Namespace:  auth.NamespaceOf(ctx),
		State:      record.StateDeadLettered,
		ErrorClass: m.GetErrorClass(),
		Error:      m.GetError(),
		ErrorHash:  criteria.ErrorHash,
		CauseHash:  criteria.CauseHash,
	}
	switch m.GetState() {
	case sealanev1.GenerationState_STATE_UNSPECIFIED, sealanev1.GenerationState_DEAD_LETTERED:
	case sealanev1.GenerationState_EXPIRED:
		f.State = record.StateExpired
	default:
		c.Fail(prefix+"state", "is %s, want DEAD_LETTERED or EXPIRED", m.GetState())
	}
	f.Reason = c.DeadLetterReason(prefix+"reason", m.GetReason())
	c.Key(prefix+"error_class", f.ErrorClass)
	c.Key(prefix+"error", f.Error)
	if f.EventType, err = s.definitions.Selector(c.TypePattern(prefix+"event_type", m.GetEventType())); err != nil {
		return nil, err
	}
	f.After = c.Time(prefix+"failed_after", m.GetFailedAfter(), false)
	f.Before = c.Time(prefix+"failed_before", m.GetFailedBefore(), false)
	if err := c.Err(); err != nil {
		return nil, err
	}
	f.Destination, err = s.definitions.ScopeOf(ctx, f.Namespace, m)
	return f, err
}

// asShown makes a filter see only what the caller sees of the errors in a shard.
func (s *Service) asShown(ctx context.Context, v *read.View, f query.DeadLetterFilter) *query.DeadLetterFilter {
	responses := hide.Filter{Catalog: s.groups.ControlState}
	f.Show = responses.Errors(access.From(ctx), v.State)
	return &f
}

// ListDeadLetters lists dead letters of all shards, newest failure first.
func (s *Service) ListDeadLetters(
	ctx context.Context, m *sealanev1.ListDeadLettersRequest,
) (*sealanev1.ListDeadLettersResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	criteria, err := request.ExpandSelector(auth.NamespaceOf(ctx), "", filterOfListing(m))
	if err != nil {
		return nil, err
	}
	selected, err := s.deadLetterFilter(ctx, "", criteria)
	if err != nil {
		return nil, err
	}
	selected.Pending = m.GetUnreplayed()
	page, err := s.mergedPage(request.ListDeadLetters, m)
	if err != nil {
		return nil, err
	}
	scan := func(v *read.View, _ *filter, cursor []byte, limit int) (shardRows, error) {
		items, more, err := query.ListDeadLetters(v.State, s.asShown(ctx, v, *selected), cursor, limit)
		p := shardRows{frontier: more}
		for _, it := range items {
			p.rows = append(p.rows, mergeRow{v: v, key: it.Cursor, ref: it.Ref})
		}
		return p, err
	}
	f := &filter{namespace: selected.Namespace, destination: selected.Destination}
	out := &sealanev1.ListDeadLettersResponse{}
	out.Reads, err = s.look(ctx, f, page.fresh, func(vs []*read.View) error {
		rows, token, err := page.rows(vs, f, scan, descending)
		if err != nil {
			return err
		}
		out.NextPageToken = token
		for _, row := range rows {
			mv, err := query.GetOutline(row.v.State, row.ref.ID)
			if err != nil {
				return err
			}
			if g := GenerationNumber(mv, row.ref.Generation); g != nil && g.DeadLetter != nil {
				out.DeadLetters = append(out.DeadLetters,
					convert.DeadLetterOf(mv.Message, g, g.DeadLetter, row.v.Shard.Number, false))
			}
		}
		return nil
	})
	return out, err
}
