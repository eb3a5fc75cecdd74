package accessapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// revokeFileKey revokes an API key that is defined in this node's file of principals. The revocation is stored in the
// control group, so every node refuses the key even if its own file still lists it.
func (s *Service) revokeFileKey(
	ctx context.Context, m *sealanev1.RevokeApiKeyRequest,
) (*sealanev1.RevokeApiKeyResponse, error) {
	grants := s.callers.FileKeys()
	at := slices.IndexFunc(grants, func(g catalog.Grant) bool { return g.ID == m.GetId() })
	if at < 0 { // the file was reloaded just now
		return nil, fmt.Errorf("%w: %s", catalog.ErrAPIKeyNotFound, m.GetId())
	}
	caller := access.From(ctx)
	r, warnings, err := s.revoke(ctx, &catalog.RevokeFileKey{ID: m.GetId(), Actor: caller.Name, Reason: m.GetReason()})
	if err != nil {
		return nil, err
	}
	caller.Revoked(m.GetId())
	if r.Changed {
		s.logChange(ctx, "a key of the file of principals was revoked", m.GetReason(), "id", m.GetId())
	}
	key, err := s.fileKeyOf(grants[at])
	out := &sealanev1.RevokeApiKeyResponse{ApiKey: key, Unchanged: !r.Changed}
	out.Warnings, out.CodedWarnings = warnings.Split()
	return out, err
}

func (s *Service) fileKeyOf(g catalog.Grant) (*sealanev1.ApiKey, error) {
	revoked, _, err := catalog.FileKeyRevocation(s.groups.ControlState(), g.ID)
	key := apiKeyOf(&catalog.APIKey{Grant: g, Revoked: revoked})
	key.InFile = true
	return key, err
}

// listAllKeys lists the API keys of all namespaces, including revoked keys and the keys in this node's file of
// principals.
func (s *Service) listAllKeys(
	ctx context.Context, m *sealanev1.ListApiKeysRequest,
) (*sealanev1.ListApiKeysResponse, error) {
	if err := access.From(ctx).May(access.Cluster); err != nil {
		return nil, err
	}
	if m.GetNamespace() != "" {
		return nil, apierr.Invalid("all_namespaces", "is set, and namespace names one")
	}
	// This listing is used to find keys that an intruder has created, so it must not come from a stale replica.
	if err := s.groups.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	idOf := func(k **sealanev1.ApiKey) string { return (*k).GetId() }
	rows, next, err := request.PageOf(request.ListAPIKeys, m, idOf, s.keysAfter)
	return &sealanev1.ListApiKeysResponse{ApiKeys: rows, NextPageToken: next}, err
}

// keysAfter returns up to limit API keys whose IDs sort after the given ID. It merges the keys stored in the control
// group with the keys in the file of principals.
func (s *Service) keysAfter(after string, limit int) ([]*sealanev1.ApiKey, error) {
	stored, err := catalog.AllAPIKeys(s.groups.ControlState(), after, limit)
	if err != nil {
		return nil, err
	}
	var keys []*sealanev1.ApiKey
	for _, g := range s.callers.FileKeys() {
		if g.ID <= after || len(keys) == limit {
			continue
		}
		key, err := s.fileKeyOf(g)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	for i := range stored {
		keys = append(keys, apiKeyOf(&stored[i]))
	}
	slices.SortStableFunc(keys, func(a, b *sealanev1.ApiKey) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return keys[:min(len(keys), limit)], nil
}
