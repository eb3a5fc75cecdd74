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
// cancellation has not reached would be sent. With force it returns a warning instead.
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
	running, err := s.cancellationUnder(op.Params.Namespace)
	if err != nil || running == "" {
		return nil, err
	}
	if m.GetResumeCluster().GetForce() || m.GetResumeNamespace().GetForce() || m.GetRestoreNamespace().GetForce() {
		return []string{running + " is still cancelling messages, and those that it has not reached are sent now"}, nil
	}
	return nil, fmt.Errorf("%w: %s has not ended; wait for it, cancel it, or set force to send what is left",
		apierr.ErrCancellationRunning, running)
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
