package catalog

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
)

// NamespaceSettings are the fields of a namespace that can be changed after its creation. Settings other than the zero
// value need apply version 9. The proposer has checked the description and labels with CheckLabels.
type NamespaceSettings struct {
	Description string `json:"description,omitempty"`
	Labels      Labels `json:"labels,omitempty"`
	Quota       Quota  `json:"quota,omitzero"`
}

// SettingsMask selects fields of NamespaceSettings. Its bits are part of the log's format.
type SettingsMask uint32

// The bits of a SettingsMask. Each limit of the quota has its own bit; see Resource.Mask.
const (
	MaskDescription SettingsMask = 1 << iota
	MaskLabels
	maskFirstLimit

	MaskQuota = maskFirstLimit<<NumResources - maskFirstLimit
)

// Mask returns the bit of a SettingsMask that selects the quota's limit on this resource.
func (r Resource) Mask() SettingsMask { return maskFirstLimit << r }

// UpdateNamespace changes the selected settings of a namespace, and leaves the others as they are.
type UpdateNamespace struct {
	Name          string
	Settings      NamespaceSettings
	Mask          SettingsMask
	Actor, Reason string
}

func (c *UpdateNamespace) apply(st State, m *meta) (Result, error) {
	if verdict := m.requirePlatform(); verdict != nil {
		return Result{Err: verdict}, nil
	}
	n, ok, err := GetNamespace(st, c.Name)
	switch {
	case err != nil:
		return Result{}, err
	case !ok:
		return Result{Err: fmt.Errorf("%w: %q", ErrNamespaceNotFound, c.Name)}, nil
	case c.Name == DefaultNamespace:
		return Result{Err: fmt.Errorf("%w: the default namespace has no description, labels or quota", ErrInvalid)}, nil
	case n.Deletion != "":
		return Result{Err: n.beingDeleted()}, nil
	}
	next := n.NamespaceSettings.with(&c.Settings, c.Mask)
	if next == n.NamespaceSettings {
		return Result{Namespace: &n}, nil
	}
	n.NamespaceSettings = next
	n.Updated = m.audit(c.Actor, c.Reason)
	return saveNamespace(st, n)
}

func (s NamespaceSettings) with(change *NamespaceSettings, mask SettingsMask) NamespaceSettings {
	if mask&MaskDescription != 0 {
		s.Description = change.Description
	}
	if mask&MaskLabels != 0 {
		s.Labels = change.Labels
	}
	for r := range NumResources {
		if mask&r.Mask() != 0 {
			*s.Quota.Of(r) = *change.Quota.Of(r)
		}
	}
	return s
}

func (m *meta) requirePlatform() error {
	if m.version.Has(rules.Platform) {
		return nil
	}
	return fmt.Errorf("%w: the command needs apply version %d, the cluster is at %d", ErrUpgradeRequired,
		rules.Platform, m.version)
}
