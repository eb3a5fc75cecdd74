package accessapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/sqskind"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// CreateNamespace creates a namespace or reopens a revoked one. Without allow_existing, a name that another request has
// taken is refused, because two tenants would otherwise share their data.
func (s *Service) CreateNamespace(
	ctx context.Context, m *sealanev1.CreateNamespaceRequest,
) (*sealanev1.CreateNamespaceResponse, error) {
	s.groups.Control.CatchUp(ctx)
	platform, err := s.others.Definitions.Platform()
	if err != nil {
		return nil, err
	}
	defaults := platform.Settings.GetNamespaceDefaults()
	var c request.Checker
	c.Object("name", m.GetName())
	c.Reason(m.GetReason())
	create := &catalog.CreateNamespace{
		Name:     m.GetName(),
		Actor:    auth.ActorOf(ctx),
		Reason:   m.GetReason(),
		Reopen:   m.GetReopen(),
		Settings: parseSettings(&c, m),
	}
	given := create.Settings
	streams := m.GetStreams()
	if !create.Reopen {
		create.Settings.Quota.Fill(new(parseQuota(defaults.GetQuota())))
		if len(streams) == 0 {
			streams = defaults.GetStreams()
		}
	}
	partitions := cmp.Or(m.GetPartitions(), defaults.GetPartitions(), 1)
	streams = checkInitialStreams(&c, "", streams, partitions, &create.Settings.Quota)
	if m.GetPartitions() != 0 && len(streams) == 0 {
		c.Fail("partitions", "are those of the namespace's first streams, and streams is empty")
	}
	if c.DeclaredTypes("event_types", m.GetEventTypes()) != nil && len(streams) == 0 {
		c.Fail("event_types", "are those of the namespace's first streams, and streams is empty")
	}
	if create.Reopen && create.Settings != (catalog.NamespaceSettings{}) {
		c.Fail("reopen", "keeps the description, labels and quota that the namespace has; update them afterwards")
	}
	if err := s.reader.BeginAccessChange(ctx, &c); err != nil {
		return nil, err
	}
	r, err := s.create(ctx, create, given, m.GetAllowExisting())
	if err != nil {
		return nil, err
	}
	stored := maskedSettings(*r.Namespace, allSettings)
	if r.Changed && r.Namespace.Reopened.IsZero() {
		changes.Note(ctx, nil, stored)
	} else {
		changes.Note(ctx, stored, stored) // keeps the streams below from counting as the subject of this call
	}
	if r.Changed {
		s.logChange(ctx, "a namespace was created", m.GetReason(), "namespace", m.GetName(),
			"reopened", !r.Namespace.Reopened.IsZero())
	}
	if len(m.GetStreams()) == 0 && r.Namespace.CreatedAt < platform.CreatedAt {
		// The namespace is older than the platform's current defaults, so their default streams do not apply to it. The
		// exception is a namespace without any stream, whose creation was interrupted.
		n, err := catalog.Count(s.groups.ControlState(), create.Name, catalog.ResourceStreams)
		if err != nil {
			return nil, err
		}
		if n > 0 {
			streams = nil
		}
	}
	if err := s.createStreams(ctx, create.Name, streams, partitions, m.GetEventTypes(), defaults); err != nil {
		return nil, err
	}
	return &sealanev1.CreateNamespaceResponse{
		Namespace: s.namespaceOf(r.Namespace, s.callers.FileNamespaces()),
		Unchanged: !r.Changed,
	}, nil
}

// create proposes the creation of a namespace and, unless allowExisting is set, refuses a name that a different request
// has taken. given holds the settings of the request, before the platform's defaults were filled in.
func (s *Service) create(
	ctx context.Context, c *catalog.CreateNamespace, given catalog.NamespaceSettings, allowExisting bool,
) (r catalog.Result, err error) {
	_, stored, err := catalog.GetNamespace(s.groups.ControlState(), c.Name)
	if err != nil {
		return r, err
	}
	if !stored && slices.Contains(s.callers.FileNamespaces(), c.Name) {
		return r, fmt.Errorf("%w: %q is in the file of principals; choose another name",
			apierr.ErrNamespaceExists, c.Name)
	}
	if err := s.awaitReuse(ctx, c.Name); err != nil {
		return r, err
	}
	r, err = s.groups.Control.Do(ctx, c)
	switch {
	case err != nil, allowExisting:
	case !activatedBy(r.Namespace, c):
		err = fmt.Errorf("%w: %q is taken; choose another name, or set allow_existing if it is the same tenant's",
			apierr.ErrNamespaceExists, c.Name)
	case given != (catalog.NamespaceSettings{}) && !settingsMatch(given, c.Settings, r.Namespace.NamespaceSettings):
		err = fmt.Errorf("%w: %q has another description, labels or quota; an update changes them",
			apierr.ErrNamespaceExists, c.Name)
	}
	return r, err
}

// settingsMatch reports whether a namespace's stored settings match those of a retried CreateNamespace request. The
// platform's defaults may have changed since the first try, so a quota limit that came from the defaults may have any
// value.
func settingsMatch(given, filled, stored catalog.NamespaceSettings) bool {
	if given != filled {
		given.Quota.Fill(&stored.Quota)
	}
	return given == stored
}

// activatedBy reports whether the namespace was created or reopened by command c, or by an earlier try of c. It
// compares the actor and the reason.
func activatedBy(n *catalog.Namespace, c *catalog.CreateNamespace) bool {
	if n.Reopened.IsZero() {
		return n.CreatedBy == c.Actor && n.Reason == c.Reason
	}
	return c.Reopen && n.Reopened.Actor == c.Actor && n.Reopened.Reason == c.Reason
}

// RevokeNamespace revokes a namespace with all its stored API keys.
func (s *Service) RevokeNamespace(
	ctx context.Context, m *sealanev1.RevokeNamespaceRequest,
) (*sealanev1.RevokeNamespaceResponse, error) {
	const stillInFile = "the file of principals has callers of this namespace; " +
		"they keep their access until they are removed there"
	var c request.Checker
	c.Object("name", m.GetName())
	if m.GetName() == access.From(ctx).Home() {
		c.Fail("name", "is the caller's own namespace")
	}
	c.Reason(m.GetReason())
	if err := s.reader.BeginAccessChange(ctx, &c); err != nil {
		return nil, err
	}
	if err := access.From(ctx).MayRevokeAll(s.groups.ControlState(), m.GetName()); err != nil {
		return nil, err
	}
	r, unconfirmed, err := s.revoke(ctx, &catalog.RevokeNamespace{
		Name:   m.GetName(),
		Actor:  auth.ActorOf(ctx),
		Reason: m.GetReason(),
	})
	warnings, coded := unconfirmed.Split()
	inFile := s.callers.FileNamespaces()
	if slices.Contains(inFile, m.GetName()) {
		warnings = append(warnings, stillInFile)
		if errors.Is(err, catalog.ErrNamespaceNotFound) {
			err = fmt.Errorf("%w: %s", err, stillInFile)
		}
	}
	if err != nil {
		return nil, err
	}
	if r.Changed {
		s.logChange(ctx, "a namespace was revoked", m.GetReason(), "namespace", m.GetName())
	}
	return &sealanev1.RevokeNamespaceResponse{
		Namespace:     s.namespaceOf(r.Namespace, inFile),
		Unchanged:     !r.Changed,
		Warnings:      warnings,
		CodedWarnings: coded,
	}, nil
}

// ListNamespaces lists the namespaces that are stored in the control group or named in the file of principals.
func (s *Service) ListNamespaces(
	ctx context.Context, m *sealanev1.ListNamespacesRequest,
) (*sealanev1.ListNamespacesResponse, error) {
	var c request.Checker
	filter := c.NamespaceFilter(m.GetNamePrefix(), m.GetLabel()).Searching(&c, m.GetSearch())
	if c.Err() != nil {
		return nil, c.Err()
	}
	inFile := s.callers.FileNamespaces()
	rows, next, err := request.PageOf(request.ListNamespaces, m, func(n *catalog.Namespace) string { return n.Name },
		func(after string, limit int) ([]catalog.Namespace, error) {
			s.groups.Control.CatchUp(ctx)
			return filter.List(s.groups.ControlState(), inFile, after, limit)
		})
	out := &sealanev1.ListNamespacesResponse{NextPageToken: next}
	for i := range rows {
		out.Namespaces = append(out.Namespaces, s.namespaceOf(&rows[i], inFile))
	}
	return out, err
}

func (s *Service) namespaceOf(n *catalog.Namespace, inFile []string) *sealanev1.Namespace {
	_, named := slices.BinarySearch(inFile, n.Name)
	out := &sealanev1.Namespace{
		Name:        n.Name,
		Active:      n.Active(),
		InFile:      named,
		Revoked:     auditOf(n.Revoked),
		Reopened:    auditOf(n.Reopened),
		Created:     auditOf(catalog.Audit{Actor: n.CreatedBy, At: n.CreatedAt, Reason: n.Reason}),
		Description: n.Description,
		Labels:      n.Labels.Map(),
		Quota:       quotaOf(&n.Quota),
		Updated:     auditOf(n.Updated),
		CreationId:  n.CreationID(),
		ExternalId:  sqskind.ExternalID(n),
		DeletionId:  convert.PublicOperationID(n.Deletion),
	}
	// Errors of the reads below are ignored, because a call that has already changed the namespace must not fail.
	if pause, err := catalog.GetPause(s.groups.ControlState(), n.Name); err == nil {
		out.Paused = auditOf(pause.By)
	}
	if n.Suspended() {
		out.Suspended = auditOf(n.Grace.Deleted)
		if end, err := catalog.GraceEnd(s.groups.ControlState(), n); err == nil {
			out.DeleteAt = convert.Timestamp(end)
		}
	}
	return out
}
