package operationapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkConfirms validates the field confirms, which only some kinds of operation accept.
func checkConfirms(c *request.Checker, m *sealanev1.CreateOperationRequest) {
	if m.GetConfirms() == "" || m.GetParameters() == nil {
		return
	}
	switch kind, _ := parametersOf(m); {
	case !kind.Confirmable():
		c.Fail("confirms", "goes only with replay, resolve, purge, abandon_export, repin_messages and cancel_messages")
	case !validOperationID(m.GetConfirms()):
		c.Fail("confirms", "must be the operation_id of a dry run")
	}
}

// confirmable reports whether an operation is a dry run that has counted to its end.
func confirmable(o *catalog.Operation) bool {
	finished := o.State.Done() && o.State != catalog.OperationCancelled
	w := cmp.Or(o.Work, o.Params.Each)
	return finished && w != nil && w.DryRun && w.Kind.Confirmable()
}

// findPreview sets Work.Confirms, and returns the work of the dry run that the request confirms. It returns nil if
// there is none, or if the request repeats a registered operation, whose dry run may have been removed since.
func (s *Service) findPreview(
	ctx context.Context, m *sealanev1.CreateOperationRequest, w *controlops.Work,
) (*controlops.Work, error) {
	if m.GetConfirms() == "" {
		return nil, nil
	}
	if w.DryRun {
		return nil, apierr.Invalid("confirms", "excludes dry_run")
	}
	w.Confirms = registeredID(w.Namespace, m.GetConfirms())
	s.groups.Control.CatchUp(ctx)
	control, release := s.groups.ControlView()
	defer release()
	_, repeated, err := catalog.GetOperation(control, registeredID(w.Namespace, m.GetOperationId()))
	if err != nil || repeated {
		return nil, err
	}
	o, ok, err := catalog.GetOperation(control, w.Confirms)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, apierr.FieldError("confirms", fmt.Errorf("%w: %s", catalog.ErrOperationNotFound, m.GetConfirms()))
	case !confirmable(&o) || o.Work == nil:
		return nil, apierr.Invalid("confirms", "must name a finished dry run of %s", w.Kind)
	}
	preview, err := catalog.GetWork(control, w.Confirms)
	if err != nil {
		return nil, err
	}
	if effectOf(*preview) != effectOf(*w) {
		return nil, apierr.Invalid("confirms", "names a dry run with other parameters; only the rate may differ")
	}
	return preview, nil
}

// effectOf hashes the parameters that decide what an operation does, and to which items.
func effectOf(w controlops.Work) [32]byte {
	w.DryRun = false
	w.Rate = 0
	return w.Hash("")
}
