package catalog

import (
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/internal/rules"
)

// A cancellation is an operation of its own, so that it has an ID, an actor and a reason like any other operation. A
// cancelled cluster operation ends in the command that registers the cancellation. A cancelled operation on lanes or
// messages ends only when each of its shards has been notified, because until then one of its pages may be in flight.
// The cancellation stays APPLYING for that long, so a COMPLETED cancellation always means that the cancelled operation
// will do nothing more.
//
// Cancelling undoes nothing. A node that was being removed stays DRAINING, and package plan cleans up a replica that
// was being moved.

// CheckCancel refuses to cancel an operation that does not exist, is done, deletes a namespace, or is already being
// cancelled.
func CheckCancel(r Reader, id string) (verdict, err error) {
	o, ok, err := GetOperation(r, id)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return fmt.Errorf("%w: %.80q", ErrOperationNotFound, id), nil
	case o.State.Done():
		return fmt.Errorf("%w: operation %q is %s already", ErrIllegalTransition, id, o.State), nil
	case o.DeletesNamespace():
		return fmt.Errorf("%w: the deletion of a namespace cannot be cancelled", ErrInvalid), nil
	case o.ChangesPause:
		return fmt.Errorf("%w: a %s has taken effect at once, and cannot be cancelled", ErrInvalid, o.Kind), nil
	case o.StoppedBy != "":
		return fmt.Errorf("%w: operation %q is being cancelled already, by operation %q", ErrIllegalTransition, id,
			o.StoppedBy), nil
	}
	return nil, nil
}

// cancellationOwner returns the value of Operation.Owner for a new operation: for a cancellation, the owner of the
// cancelled operation. The owner is stored rather than derived, so that a cancellation from before
// rules.CancellationsStayInNamespace is still found under the key by which it was indexed.
func cancellationOwner(r Reader, m *meta, c *RegisterOperation) (string, error) {
	if c.Kind != controlops.CancelOperation || !m.version.Has(rules.CancellationsStayInNamespace) {
		return "", nil
	}
	subject, _, err := GetOperation(r, c.Params.Operation)
	return subject.owner(), err
}

// cancelOperation ends the cluster operation that a cancellation names. An operation on lanes or messages is only
// marked as Stopping.
func cancelOperation(st State, m *meta, c *RegisterOperation) (Result, error) {
	why := frozen.Cancelled(c.ID, c.Reason)
	o, _, err := GetOperation(st, c.Params.Operation) // CheckCancel has verified that the operation exists
	if err != nil {
		return Result{}, err
	}
	if o.Work == nil {
		finish := &FinishOperation{ID: o.ID, State: OperationCancelled, Detail: why}
		return finish.apply(st, m)
	}
	o.Stopping = true
	o.StoppedBy = c.ID
	o.Detail = why
	return saveOperation(st, m, &o)
}

// trackCancellation sets the state of the cancellation o from the state of subject, the operation that o cancels.
func (o *Operation) trackCancellation(subject *Operation) {
	t := OperationTarget{Group: ControlGroup, State: TargetApplying, Matched: 1}
	o.State = OperationApplying
	o.Detail = ""
	switch {
	case subject.State == OperationCancelled:
		o.State = OperationCompleted
		t.State = TargetCompleted
		t.Applied = 1
	case subject.State.Done():
		o.State = OperationCompleted
		t.State = TargetCompleted
		t.Skipped = 1
		t.Detail = fmt.Sprintf("the operation was %s before it could be stopped", subject.State)
	default:
		t.Detail = "the operation is being stopped: its shards have not all been told"
	}
	o.Targets = []OperationTarget{t}
}

// endCancellation completes the cancellation that waits for the operation subject, if subject has ended.
func endCancellation(st State, m *meta, subject *Operation) error {
	if !subject.State.Done() || subject.StoppedBy == "" {
		return nil
	}
	o, ok, err := GetOperation(st, subject.StoppedBy)
	if err != nil {
		return err
	}
	if !ok || o.State.Done() {
		return nil
	}
	o.trackCancellation(subject)
	_, err = saveOperation(st, m, &o)
	return err
}
