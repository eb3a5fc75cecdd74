package accessapi

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// UpdateNamespace changes the settings of a namespace that the update mask names. The control group merges the change
// when it applies it, so concurrent updates of different settings do not overwrite each other.
func (s *Service) UpdateNamespace(
	ctx context.Context, m *sealanev1.UpdateNamespaceRequest,
) (*sealanev1.UpdateNamespaceResponse, error) {
	var c request.Checker
	c.Object("name", m.GetName())
	update := &catalog.UpdateNamespace{
		Name:     m.GetName(),
		Settings: parseSettings(&c, m.GetChange()),
		Mask:     parseMask(&c, m),
		Actor:    auth.ActorOf(ctx),
		Reason:   m.GetChange().GetReason(),
	}
	if update.Reason != "" {
		c.Reason(update.Reason)
	}
	if err := s.reader.BeginAccessChange(ctx, &c); err != nil {
		return nil, err
	}
	before, _, err := catalog.GetNamespace(s.groups.ControlState(), update.Name)
	if err != nil {
		return nil, err
	}
	r, err := s.doInNamespace(ctx, update, &catalog.CreateNamespace{
		Name:   update.Name,
		Actor:  update.Actor,
		Reason: update.Reason,
	})
	if err != nil {
		return nil, err
	}
	if r.Changed {
		changes.Note(ctx, maskedSettings(before, update.Mask), maskedSettings(*r.Namespace, update.Mask))
		s.logChange(ctx, "a namespace was changed", update.Reason, "namespace", m.GetName())
	}
	return &sealanev1.UpdateNamespaceResponse{Namespace: s.namespaceOf(r.Namespace, s.callers.FileNamespaces())}, nil
}

// allSettings selects every setting of a namespace.
const allSettings = catalog.MaskDescription | catalog.MaskLabels | catalog.MaskQuota

// maskedSettings returns the settings of a namespace that a mask selects. A difference in any other setting comes from
// a concurrent update, and must not appear in this caller's audit line.
func maskedSettings(n catalog.Namespace, mask catalog.SettingsMask) *sealanev1.NamespaceChange {
	for r := range catalog.NumResources {
		if mask&r.Mask() == 0 {
			*n.Quota.Of(r) = catalog.Limit{}
		}
	}
	out := &sealanev1.NamespaceChange{Quota: quotaOf(&n.Quota)}
	if mask&catalog.MaskDescription != 0 {
		out.Description = n.Description
	}
	if mask&catalog.MaskLabels != 0 {
		out.Labels = n.Labels.Map()
	}
	return out
}

// doInNamespace proposes a command that needs a namespace's record in the control group. If the namespace exists only
// in the file of principals so far, it creates the record and proposes the command again.
func (s *Service) doInNamespace(
	ctx context.Context, c catalog.Command, create *catalog.CreateNamespace,
) (catalog.Result, error) {
	r, err := s.groups.Control.Do(ctx, c)
	if !errors.Is(err, catalog.ErrNamespaceNotFound) || !slices.Contains(s.callers.FileNamespaces(), create.Name) {
		return r, err
	}
	if _, err := s.groups.Control.Do(ctx, create); err != nil {
		return r, err
	}
	return s.groups.Control.Do(ctx, c)
}

// settings is a CreateNamespaceRequest or a NamespaceChange.
type settings interface {
	GetDescription() string
	GetLabels() map[string]string
	GetQuota() *sealanev1.Quota
}

func parseSettings(c *request.Checker, m settings) catalog.NamespaceSettings {
	for _, p := range catalog.CheckLabels("", m.GetLabels(), m.GetDescription()) {
		c.Fail(p.Field, "%s", p.Reason)
	}
	return catalog.NamespaceSettings{
		Description: m.GetDescription(),
		Labels:      catalog.LabelsOf(m.GetLabels()),
		Quota:       parseQuota(m.GetQuota()),
	}
}

func parseQuota(q *sealanev1.Quota) catalog.Quota {
	if q == nil {
		return catalog.Quota{}
	}
	return catalog.Quota{
		Destinations:      catalog.LimitOf(q.Destinations),
		Streams:           catalog.LimitOf(q.Streams),
		Partitions:        catalog.LimitOf(q.Partitions),
		Subscriptions:     catalog.LimitOf(q.Subscriptions),
		StoredBytes:       catalog.LimitOf(q.StoredBytes),
		MessagesPerSecond: catalog.LimitOf(q.MessagesPerSecond),
	}
}

func quotaOf(q *catalog.Quota) *sealanev1.Quota {
	if *q == (catalog.Quota{}) {
		return nil
	}
	return &sealanev1.Quota{
		Destinations:      optional[uint32](q.Destinations),
		Streams:           optional[uint32](q.Streams),
		Partitions:        optional[uint32](q.Partitions),
		Subscriptions:     optional[uint32](q.Subscriptions),
		StoredBytes:       optional[uint64](q.StoredBytes),
		MessagesPerSecond: optional[uint32](q.MessagesPerSecond),
	}
}

func optional[N uint32 | uint64](l catalog.Limit) *N {
	if !l.Set {
		return nil
	}
	return new(N(l.Max))
}

// parseMask returns the settings that an update changes: the fields in its update_mask or, without a mask, the fields
// that the request sets.
func parseMask(c *request.Checker, m *sealanev1.UpdateNamespaceRequest) (mask catalog.SettingsMask) {
	paths := m.GetUpdateMask().GetPaths()
	if len(paths) == 0 {
		paths = setPaths("", m.GetChange().ProtoReflect())
	}
	for _, path := range paths {
		one, ok := maskOf(path)
		if !ok {
			c.Fail("update_mask", "has %q, want description, labels, quota or a field of quota", request.Clipped(path))
		}
		mask |= one
	}
	if mask == 0 && len(c.Violations) == 0 {
		c.Fail("change", "has nothing to change; give description, labels or quota")
	}
	return mask
}

func setPaths(prefix string, m protoreflect.Message) (paths []string) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Message() != nil && !f.IsMap() {
			paths = append(paths, setPaths(string(f.Name())+".", v.Message())...)
		} else {
			paths = append(paths, prefix+string(f.Name()))
		}
		return true
	})
	return paths
}

func maskOf(path string) (mask catalog.SettingsMask, ok bool) {
	switch path {
	case "description":
		return catalog.MaskDescription, true
	case "labels":
		return catalog.MaskLabels, true
	case "quota":
		return catalog.MaskQuota, true
	case "reason": // grpc-gateway puts every field of a PATCH body into the mask
		return 0, true
	}
	for r := range catalog.NumResources {
		if path == "quota."+r.String() {
			return r.Mask(), true
		}
	}
	return 0, false
}
