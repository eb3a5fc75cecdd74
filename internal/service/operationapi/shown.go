package operationapi

import (
	"context"
	"fmt"
	"math"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/errortext"
	"github.com/sealane/sealane/shard/query"
)

// A shard selects dead letters by their stored errors, of which only an editor sees all. The counts of a dry run would
// let any other caller test guesses of the hidden parts. So the dead letters are read first. If nothing of their errors
// is hidden, the filter is safe. Otherwise a row of a count is selected by its stored text, and any other text is
// refused whatever it is.

var errHiddenErrors = fmt.Errorf("%w: some of these dead letters have an error of which only the role admin sees all; "+
	"select by error_class, by ID, or with the selector of a count", access.ErrRole)

// selectAsShown keeps an operation's filter from matching what the caller does not see of an error.
func (s *Service) selectAsShown(ctx context.Context, m *sealanev1.CreateOperationRequest, w *controlops.Work) error {
	f := &w.Filter
	if f.Error == "" && f.ErrorHash|f.CauseHash == 0 || !hide.HidesAnswers(access.From(ctx)) {
		return nil
	}
	first, repeated, err := catalog.GetOperation(s.groups.ControlState(), registeredID(w.Namespace, m.GetOperationId()))
	if err != nil {
		return err
	}
	if repeated { // the dead letters may be gone, so take over what the first request has found
		if first.Work != nil {
			f.ErrorHash = first.Work.Filter.ErrorHash
			f.CauseHash = first.Work.Filter.CauseHash
		}
		return nil
	}
	hidden, rows, err := s.compareErrors(ctx, w)
	if err != nil || !hidden {
		return err
	}
	if f.Error != "" || f.ErrorHash != 0 && f.CauseHash != 0 || len(rows) != 1 {
		return errHiddenErrors
	}
	for stored := range rows {
		if f.CauseHash != 0 {
			f.CauseHash = stored
		} else {
			f.ErrorHash = stored
		}
	}
	return nil
}

// compareErrors reads the dead letters that the other fields of the filter select, and sets Work.AsOf to leave out later
// ones. It reports whether a part of any error is hidden, and returns the stored hashes of the row that is selected.
func (s *Service) compareErrors(ctx context.Context, w *controlops.Work) (hidden bool, rows map[uint64]bool, err error) {
	f := &w.Filter
	scope := &query.DeadLetterFilter{
		Namespace: w.Namespace, Destination: f.Destination, State: f.State, Reason: f.Reason, ErrorClass: f.ErrorClass,
		EventType: f.EventType, After: f.FailedAfter, Before: f.FailedBefore,
	}
	filter := hide.Filter{Catalog: s.groups.ControlState}
	rows = map[uint64]bool{}
	compare := func(v *read.View) error {
		w.AsOf = max(w.AsOf, v.Now)
		show := filter.Errors(access.From(ctx), v.State)
		scan := query.FailedScan{Budget: math.MaxInt, Causes: f.CauseHash != 0}
		return query.ScanFailed(v.State, scope, &scan, func(stored *query.ListItem) error {
			shown := stored.As(show)
			hidden = hidden || shown.Error != stored.Error || shown.Cause() != stored.Cause()
			if f.CauseHash == errortext.Hash(shown.Cause()) {
				rows[errortext.Hash(stored.Cause())] = true
			} else if f.ErrorHash == errortext.Hash(errortext.Group(shown.Error)) {
				rows[errortext.Hash(errortext.Group(stored.Error))] = true
			}
			return ctx.Err()
		})
	}
	shards, err := s.groups.ShardsOf(w.Namespace, f.Destination)
	for i := 0; i < len(shards) && err == nil; i++ {
		err = s.reader.Confirmed(ctx, shards[i], true, compare)
	}
	return hidden, rows, err
}
