package operationapi

import (
	"context"
	"fmt"
	"strings"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/frozen"
)

// Callers choose operation IDs, so each namespace has its own ID space, and so does the cluster. Otherwise the second
// tenant to use `op-1` would learn that another tenant had used it, and for what. The control group and the shards
// store an ID as <namespace>/<id>. IDs of the default namespace have no prefix, and IDs of cluster operations are
// stored as /<id>. Neither an ID nor a namespace can contain a slash.

// onCluster is the namespace argument that denotes a cluster operation.
const onCluster = ""

// registeredID returns the ID under which the control group stores a namespace's operation.
func registeredID(namespace, id string) string {
	if namespace == catalog.DefaultNamespace {
		return id
	}
	return namespace + "/" + id
}

// registeredFor returns the namespace part of an ID that registeredID made.
func registeredFor(registered string) string {
	if namespace, _, found := strings.CutLast(registered, "/"); found {
		return namespace
	}
	return catalog.DefaultNamespace
}

// publicDetail returns an operation's detail as callers see it. The detail of a cancelled operation holds the
// registered ID of the cancellation, which no call accepts.
func publicDetail(detail string) string {
	if id, reason, ok := frozen.CutCancelled(detail); ok {
		return frozen.Cancelled(convert.PublicOperationID(id), reason)
	}
	return detail
}

// findOperation looks an operation ID up in the caller's namespace, and then among the cluster operations. It returns
// only operations that the caller may see.
func (s *Service) findOperation(ctx context.Context, id string) (catalog.Operation, bool, error) {
	for _, stored := range []string{registeredID(auth.NamespaceOf(ctx), id), registeredID(onCluster, id)} {
		o, ok, err := catalog.GetOperation(s.groups.ControlState(), stored)
		if err != nil || ok && visible(ctx, &o) {
			return o, err == nil, err
		}
	}
	return catalog.Operation{}, false, nil
}

// checkIDUnused refuses an operation ID if the caller can already see an operation with that ID in the other ID space
// (the cluster's or the namespace's), because the caller could not tell the two apart. stored is the ID under which the
// new operation would be registered.
func (s *Service) checkIDUnused(ctx context.Context, id, stored string) error {
	if _, known, err := catalog.GetOperation(s.groups.ControlState(), stored); err != nil || known {
		return err // if the ID is taken, the control group decides whether this is a retry or a conflict
	}
	o, ok, err := s.findOperation(ctx, id)
	if err != nil || !ok {
		return err
	}
	return idConflict(&o)
}

func idConflict(o *catalog.Operation) error {
	return apierr.FieldError("operation_id",
		fmt.Errorf("%w: the kind of %q is %s", catalog.ErrOperationConflict, convert.PublicOperationID(o.ID), o.Kind))
}

// seesOperation reports whether the caller may see the operations of a namespace; "" stands for cluster operations.
func seesOperation(ctx context.Context, namespace string) bool {
	c := access.From(ctx)
	if namespace == "" {
		return c.May(access.Monitor|access.Cluster) == nil
	}
	return namespace == c.Namespace && c.May(access.Reader|access.Operator|access.Admin) == nil
}
