package auth

import (
	"fmt"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// EnterDefinition switches a caller to the namespace that the definition in its request names, if any. Otherwise a
// customer's saved file would replace the caller's own definition of the same name.
func (s *Security) EnterDefinition(c *access.Caller, request any) error {
	const field = "namespace"
	name := namespaceIn(request)
	switch {
	case name == "" || name == c.Namespace:
		return nil
	case !catalog.ValidObjectName(name):
		return apierr.Invalid(field, "is %.64q, want %s", name, catalog.ObjectNameRule)
	case c.NamesNamespace:
		return apierr.Invalid(field, "is %q in the definition, and the call acts in %q", name, c.Namespace)
	}
	if err := c.Enter(name, s.Namespaces); err != nil {
		return apierr.FieldError(field, fmt.Errorf("%w; the definition is of the namespace %q", err, name))
	}
	return c.May(access.Admin) // the namespace may be suspended
}

func namespaceIn(request any) string {
	switch m := request.(type) {
	case interface{ GetDestination() *sealanev1.Destination }:
		return m.GetDestination().GetNamespace()
	case *sealanev1.ApplyStreamRequest:
		return m.GetStream().GetNamespace()
	case *sealanev1.ApplySubscriptionRequest:
		return m.GetSubscription().GetNamespace()
	}
	return ""
}
