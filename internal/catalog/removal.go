package catalog

import (
	"errors"
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
)

// ErrBeingRemoved means that the lanes of a deleted destination are still being closed. Try again later.
var ErrBeingRemoved = errors.New("catalog: destination is still being removed")

// removes reports whether the operation is a removal: an operation that deletes its destination when it is registered.
func (c *RegisterOperation) removes(m *meta) bool {
	return m.version.Has(rules.DestinationRemoval) && c.Work.RemovesDestination()
}

// deleteForRemoval deletes the destination of a removal operation. A destination that is already deleted is accepted,
// so that a new removal can finish a removal that was cancelled.
func deleteForRemoval(st State, m *meta, c *RegisterOperation) (Result, error) {
	if verdict, err := RefuseOwned(st, c.Work.Namespace, c.Work.Destination); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	r, err := deleteWithSubscription(st, m, &DeleteDestination{
		Namespace: c.Work.Namespace,
		Name:      c.Work.Destination,
		Actor:     c.Actor,
		Party:     c.Work.Party,
	}, c.Work.Force, c.ID)
	if errors.Is(r.Err, ErrNotFound) {
		r.Err = nil
	}
	return r, err
}

// checkReuse refuses to apply a deleted destination again while an operation that closes its lanes is still open.
func checkReuse(r Reader, m *meta, last *Version) (verdict, err error) {
	if !last.Deleted || !m.version.Has(rules.DestinationRemoval) {
		return nil, nil
	}
	open, err := OpenOperations(r)
	for _, o := range open {
		if w := o.Work; w != nil && w.Kind == controlops.CloseLane && w.Namespace == last.Namespace &&
			w.Destination == last.Spec.Name {
			return fmt.Errorf("%w: %q can be used again when its close_lane operation is done", ErrBeingRemoved,
				w.Destination), nil
		}
	}
	return nil, err
}
