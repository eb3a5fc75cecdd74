package operationapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkResume refuses to lift a pause while messages that it holds back are being cancelled, because those that the
// cancellation has not reached would be sent. It also refuses to resume a restored cluster beside the live owner of its
// outbox. With force it returns warnings instead. Undone changes are checked by checkUndone.
func (s *Service) checkResume(
	ctx context.Context, m *sealanev1.CreateOperationRequest, op *catalog.RegisterOperation,
) (warnings []string, err error) {
	resumes := op.Kind == controlops.ResumeCluster || op.Kind == controlops.ResumeNamespace
	if !resumes && op.Kind != controlops.RestoreNamespace {
		return nil, nil
	}
	if err := s.groups.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	if _, repeated, err := catalog.GetOperation(s.groups.ControlState(), op.ID); err != nil || repeated {
		return nil, err
	}
	lifted, err := catalog.GetPause(s.groups.ControlState(), op.Params.Namespace)
	afterRestore := op.Kind == controlops.ResumeCluster && s.groups.AwaitsResume.Load()
	if err != nil || !lifted.Stops() && !afterRestore {
		return nil, err
	}
	force := m.GetResumeCluster().GetForce() || m.GetResumeNamespace().GetForce() || m.GetRestoreNamespace().GetForce()
	running, err := s.cancellationUnder(op.Params.Namespace)
	switch {
	case err != nil:
		return nil, err
	case running != "" && !force:
		return nil, fmt.Errorf("%w: %s has not ended; wait for it, cancel it, or set force to send what is left",
			apierr.ErrCancellationRunning, running)
	case running != "":
		warnings = []string{running + " is still cancelling messages, and those that it has not reached are sent now"}
	}
	if !afterRestore {
		return warnings, nil
	}
	undone, err := s.checkUndone(ctx, force)
	if err != nil {
		return nil, err
	}
	warnings = append(warnings, undone...)
	switch owner := s.OutboxOwner(ctx); {
	case owner != "" && !force:
		return nil, fmt.Errorf("%w: the relays of cluster %s are running; stop that cluster, or set force to resume "+
			"without the outbox", apierr.ErrOutboxInUse, owner)
	case owner != "":
		warnings = append(warnings, "the outbox stays with cluster "+owner+", whose relays are running")
	}
	return warnings, nil
}

// cancellationUnder names a running cancellation whose messages only the pause of a namespace holds back, or with an
// empty name only that of the cluster. It returns "" if there is none.
func (s *Service) cancellationUnder(namespace string) (string, error) {
	open, err := catalog.OpenOperations(s.groups.ControlState())
	if err != nil {
		return "", err
	}
	for _, o := range open {
		w := cmp.Or(o.Work, o.Params.Each)
		if w == nil || w.Kind != controlops.CancelMessages || w.DryRun || o.Stopping {
			continue
		}
		var other catalog.Pause // the pause that may still cover the messages afterwards
		switch {
		case namespace == "" && w.Namespace != onCluster:
			other, err = catalog.GetPause(s.groups.ControlState(), w.Namespace)
		case namespace == "":
		case w.Namespace == onCluster || w.Namespace == namespace:
			other, err = catalog.GetPause(s.groups.ControlState(), "")
		default:
			continue
		}
		if err != nil {
			return "", err
		}
		if other.Stops() {
			continue
		}
		name := "operation " + convert.PublicOperationID(o.ID)
		if w.Namespace != onCluster {
			name += " in namespace " + w.Namespace
		}
		return name, nil
	}
	return "", nil
}
