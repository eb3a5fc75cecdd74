package accessapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/auth"
	"github.com/sealane/sealane/server/internal/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// CreateNamespace creates or reopens a namespace. A name in use is refused, or two tenants would share their data.
func (s *Service) CreateNamespace(
	ctx context.Context, m *sealanev1.CreateNamespaceRequest,
) (*sealanev1.CreateNamespaceResponse, error) {
	var c request.Checker
	c.Destination("name", m.GetName())
	if err := s.begin(ctx, &c, "creating a namespace", m.GetReason()); err != nil {
		return nil, apierr.Response(err)
	}
	_, stored, err := catalog.GetNamespace(s.groups.ControlState(), m.GetName())
	if err == nil && !stored && slices.Contains(s.callers.FileNamespaces(), m.GetName()) {
		err = fmt.Errorf("%w: %q is in the file of principals; choose another name", apierr.ErrNamespaceExists, m.GetName())
	}
	if err != nil {
		return nil, apierr.Response(err)
	}
	create := &catalog.CreateNamespace{Name: m.GetName(), Actor: auth.ActorOf(ctx), Reason: m.GetReason(), Reopen: m.GetReopen()}
	r, err := s.groups.Control.Do(ctx, create)
	if err == nil && !activatedBy(r.Namespace, create) {
		err = fmt.Errorf("%w: %q is taken; choose another name", apierr.ErrNamespaceExists, m.GetName())
	}
	if err != nil {
		return nil, apierr.Response(err)
	}
	if r.Changed {
		s.logChange(ctx, "a namespace was created", m.GetReason(), "namespace", m.GetName(), "reopened", !r.Namespace.Reopened.IsZero())
	}
	return &sealanev1.CreateNamespaceResponse{Namespace: namespaceOf(r.Namespace, s.callers.FileNamespaces()), Unchanged: !r.Changed}, nil
}

// activatedBy reports whether this command, or an earlier try of it, made the namespace active.
func activatedBy(n *catalog.Namespace, c *catalog.CreateNamespace) bool {
	if n.Reopened.IsZero() {
		return n.CreatedBy == c.Actor && n.Reason == c.Reason
	}
	return c.Reopen && n.Reopened.Actor == c.Actor && n.Reopened.Reason == c.Reason
}

// RevokeNamespace revokes a namespace with all its stored keys.
func (s *Service) RevokeNamespace(
	ctx context.Context, m *sealanev1.RevokeNamespaceRequest,
) (*sealanev1.RevokeNamespaceResponse, error) {
	const stillInFile = "the file of principals has callers of this namespace; they keep their access until they are removed there"
	var c request.Checker
	if c.Destination("name", m.GetName()); m.GetName() == auth.NamespaceOf(ctx) {
		c.Fail("name", "is the caller's own namespace")
	}
	if err := s.begin(ctx, &c, "revoking a namespace", m.GetReason()); err != nil {
		return nil, apierr.Response(err)
	}
	r, warnings, err := s.revoke(ctx, &catalog.RevokeNamespace{Name: m.GetName(), Actor: auth.ActorOf(ctx), Reason: m.GetReason()})
	inFile := s.callers.FileNamespaces()
	if slices.Contains(inFile, m.GetName()) {
		if warnings = append(warnings, stillInFile); errors.Is(err, catalog.ErrNamespaceNotFound) {
			err = fmt.Errorf("%w: %s", err, stillInFile)
		}
	}
	if err != nil {
		return nil, apierr.Response(err)
	}
	if r.Changed {
		s.logChange(ctx, "a namespace was revoked", m.GetReason(), "namespace", m.GetName())
	}
	return &sealanev1.RevokeNamespaceResponse{Namespace: namespaceOf(r.Namespace, inFile), Unchanged: !r.Changed, Warnings: warnings}, nil
}

// ListNamespaces lists the stored namespaces together with those of the file.
func (s *Service) ListNamespaces(
	ctx context.Context, m *sealanev1.ListNamespacesRequest,
) (*sealanev1.ListNamespacesResponse, error) {
	inFile := s.callers.FileNamespaces()
	rows, next, err := request.PageOf(request.ListNamespaces, m, func(n *catalog.Namespace) string { return n.Name },
		func(after string, limit int) ([]catalog.Namespace, error) {
			s.groups.Control.CatchUp(ctx)
			rows, err := catalog.Namespaces(s.groups.ControlState(), after, limit)
			for _, name := range inFile {
				if name > after {
					rows = append(rows, catalog.Namespace{Name: name})
				}
			}
			slices.SortStableFunc(rows, func(a, b catalog.Namespace) int { return strings.Compare(a.Name, b.Name) })
			return slices.CompactFunc(rows, func(a, b catalog.Namespace) bool { return a.Name == b.Name }), err
		})
	out := &sealanev1.ListNamespacesResponse{NextPageToken: next}
	for i := range rows {
		out.Namespaces = append(out.Namespaces, namespaceOf(&rows[i], inFile))
	}
	return apierr.Respond(out, err)
}

func namespaceOf(n *catalog.Namespace, inFile []string) *sealanev1.Namespace {
	_, named := slices.BinarySearch(inFile, n.Name)
	return &sealanev1.Namespace{
		Name: n.Name, Active: n.Active(), InFile: named, Revoked: auditOf(n.Revoked), Reopened: auditOf(n.Reopened),
		Created: auditOf(catalog.Audit{Actor: n.CreatedBy, At: n.CreatedAt, Reason: n.Reason}),
	}
}
