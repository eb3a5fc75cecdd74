package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/policy"
)

var errLate = errors.New("was deleted for good before this was written")

// enter returns the namespace that an item goes to. It refuses a namespace that the caller may not name, that takes no
// messages now, or whose name had another owner when the item was written.
func (s *Service) enter(
	ctx context.Context, lookup *definitions.Lookup, e *envelope, named *string, written *timestamppb.Timestamp,
) (namespace string, err error) {
	to := *cmp.Or(named, &e.namespace)
	if err := e.refused[to]; err != nil {
		return to, err
	}
	if named == nil && written == nil {
		return to, nil // the call's namespace was checked when the call was admitted
	}
	var c request.Checker
	c.Object("namespace", to)
	createdAt := c.Time("created_at", written, true)
	if err := c.Err(); err != nil {
		return to, err
	}
	if to != e.namespace && access.From(ctx).May(access.Anywhere) != nil {
		return to, fmt.Errorf("%w: naming another namespace needs platform", access.ErrRole)
	}
	if to == catalog.DefaultNamespace {
		return to, nil
	}
	if createdAt != 0 {
		if err := s.fence(e); err != nil {
			return to, err
		}
	}
	needsRecord := to != e.namespace && !s.security.Callers.HasNamespace(to)
	absent, err := s.checkNamespace(to, needsRecord, createdAt)
	if absent != nil && !s.groups.Control.Ref.Leads() && lookup.Refresh(ctx) == nil {
		absent, err = s.checkNamespace(to, needsRecord, createdAt) // another node may just have created it
	}
	if errors.Is(absent, errLate) {
		// A relay takes this for final, so it needs the leader's state. Later items may be for the name's next owner.
		return to, cmp.Or(lookup.Refresh(ctx), absent)
	}
	if absent != nil {
		return to, e.refuseRest(to, absent)
	}
	return to, err
}

// fence reads the erasure epoch, once for a request and before any of its namespaces is checked. A deletion that such a
// check misses, because it comes later or this node is behind, starts a later epoch. The shard then refuses the item.
func (s *Service) fence(e *envelope) error {
	if e.epochLimit != 0 {
		return nil
	}
	epoch, err := catalog.Epoch(s.groups.ControlState())
	if err == nil {
		e.epochLimit = epoch + 1
	}
	return err
}

// checkNamespace judges a namespace by this node's state. absent means that it takes no items now, but may later.
func (s *Service) checkNamespace(name string, needsRecord bool, createdAt policy.Time) (absent, err error) {
	n, err := s.security.Namespaces.ReadNamespace(name)
	if err != nil {
		return nil, err
	}
	if createdAt != 0 && (n == nil || createdAt < n.CreatedAt) {
		present := cmp.Or(n, &catalog.Namespace{Name: name})
		deleted, err := catalog.DeletedSince(s.groups.ControlState(), present, createdAt)
		if deleted {
			err = apierr.FieldError("created_at",
				fmt.Errorf("%w: %q was deleted after this was written", catalog.ErrNamespaceDeleted, name))
		}
		if err != nil {
			return nil, err
		}
		late, err := catalog.HasFormer(s.groups.ControlState(), name)
		if err != nil {
			return nil, err
		}
		if late && (n != nil || needsRecord) {
			absent = apierr.FieldError("namespace",
				fmt.Errorf("%w: %q %w", catalog.ErrNamespaceNotFound, name, errLate))
			return apierr.WithMetadata(absent, "deleted", "true"), nil
		}
	}
	switch {
	case n == nil && needsRecord:
		return apierr.FieldError("namespace", fmt.Errorf("%w: %q", catalog.ErrNamespaceNotFound, name)), nil
	case n != nil && (n.Deletion != "" || n.Suspended()):
		absent = apierr.FieldError("namespace", fmt.Errorf("%w: %q is deleted", catalog.ErrNamespaceNotFound, name))
		return apierr.WithMetadata(absent, "suspended", "true"), nil
	}
	return nil, nil
}
