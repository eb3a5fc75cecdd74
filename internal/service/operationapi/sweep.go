package operationapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A sweep is a cancellation or a recover of every destination of a namespace, or of all namespaces. The control group
// records it as one operation, and its leader runs an ordinary operation for each destination; see sweep_run.go.

// sweepScope is the part of a request's parameters that selects a sweep.
type sweepScope interface {
	GetAllDestinations() bool
	GetAllNamespaces() bool
}

// sweepOf returns the parameters of a request for a sweep, and nil for any other request.
func sweepOf(m *sealanev1.CreateOperationRequest) sweepScope {
	for _, p := range []sweepScope{m.GetCancelMessages(), m.GetRecover()} {
		if p.GetAllDestinations() || p.GetAllNamespaces() {
			return p
		}
	}
	return nil
}

// noDestination refuses a sweep that also names a destination, a subscription or a message.
func (r *workReader) noDestination(named string) {
	if named != "" {
		r.Fail(r.field("all_destinations"),
			"and all_namespaces exclude a destination, a subscription, a stream and a message")
	}
}

// checkWork is Work.Check, and also accepts the work of a sweep, which lacks only its destination.
func checkWork(w controlops.Work) *controlops.Violation {
	w.Destination = cmp.Or(w.Destination, "each")
	return w.Check()
}

// registerSweep registers a sweep, and waits up to settleWait for it to finish.
func (s *Service) registerSweep(
	ctx context.Context, m *sealanev1.CreateOperationRequest, w *controlops.Work, allNamespaces bool,
) (*sealanev1.Operation, error) {
	if allNamespaces {
		caller := access.From(ctx)
		if err := caller.May(access.Anywhere); err != nil {
			return nil, err
		}
		if caller.Namespace != caller.Home() {
			field := w.Kind.String() + ".all_namespaces"
			return nil, apierr.Invalid(field, "is set, and the call acts in %q", w.Namespace)
		}
		w.Namespace = onCluster
	}
	w.Part = true
	s.groups.Control.CatchUp(ctx)
	if err := s.prepareWithdrawal(ctx, w); err != nil {
		return nil, err
	}
	op := &catalog.RegisterOperation{
		ID:     registeredID(w.Namespace, m.GetOperationId()),
		Hash:   w.Hash(m.GetReason()),
		Kind:   w.Kind.Sweep(),
		Params: catalog.OperationParams{Namespace: w.Namespace, Each: w},
		Actor:  auth.ActorOf(ctx),
		Reason: m.GetReason(),
	}
	if err := cmp.Or(s.checkIDUnused(ctx, m.GetOperationId(), op.ID), s.limitToDryRun(m, op)); err != nil {
		return nil, err
	}
	if _, err := s.propose(ctx, op); err != nil {
		return nil, err
	}
	s.settle(ctx, op.ID)
	return s.operation(ctx, m.GetOperationId(), false)
}

// limitToDryRun makes each part of a sweep confirm the same part of a dry run.
func (s *Service) limitToDryRun(m *sealanev1.CreateOperationRequest, op *catalog.RegisterOperation) error {
	_, repeated, err := catalog.GetOperation(s.groups.ControlState(), op.ID)
	if err != nil || repeated || m.GetConfirms() == "" {
		return err
	}
	w := op.Params.Each
	w.Confirms = registeredID(w.Namespace, m.GetConfirms())
	preview, ok, err := catalog.GetOperation(s.groups.ControlState(), w.Confirms)
	switch {
	case err != nil:
		return err
	case w.DryRun:
		return apierr.Invalid("confirms", "excludes dry_run")
	case !ok:
		return apierr.FieldError("confirms", fmt.Errorf("%w: %s", catalog.ErrOperationNotFound, m.GetConfirms()))
	case !confirmable(&preview) || !preview.Kind.Sweeps() || effectOf(*preview.Params.Each) != effectOf(*w):
		return apierr.Invalid("confirms", "must name a finished dry run with the same parameters")
	}
	op.Params.DryRunIndex = preview.RegisteredIndex
	if w.Withdraws { // it takes the events that the dry run has seen, whatever has become of their messages since
		w.AsOf = cmp.Or(preview.Params.Each.AsOf, preview.RegisteredAt)
		w.Confirms = ""
	}
	return nil
}
