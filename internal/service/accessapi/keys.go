package accessapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/policy"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// CreateApiKey registers an API key, which the node generates unless the request supplies an ID and a hash. Only the
// key's hash is stored.
func (s *Service) CreateApiKey(
	ctx context.Context, m *sealanev1.CreateApiKeyRequest,
) (*sealanev1.CreateApiKeyResponse, error) {
	var c request.Checker
	caller := access.From(ctx)
	key := parseKey(&c, m)
	roles := parseRoles(&c, m.GetRoles())
	grant := catalog.Grant{
		ID:        key.ID,
		SHA256:    key.SHA256,
		Name:      m.GetName(),
		Namespace: cmp.Or(m.GetNamespace(), caller.Namespace),
		Roles:     roles.Names(),
		ExpiresAt: c.Time("expires_at", m.GetExpiresAt(), true),
	}
	checkKeyName(&c, grant.Name)
	c.Object("namespace", grant.Namespace)
	var expires time.Time
	if grant.ExpiresAt != 0 {
		expires = m.GetExpiresAt().AsTime()
		if time.Now().After(expires) {
			c.Fail("expires_at", "has passed")
		}
	}
	c.Reason(m.GetReason())
	if err := s.reader.BeginAccessChange(ctx, &c); err != nil {
		return nil, err
	}
	if err := caller.MayGrant(grant.Namespace, roles, expires); err != nil {
		return nil, err
	}
	r, err := s.storeKey(ctx, &catalog.CreateAPIKey{Grant: grant, Actor: caller.Name, Reason: m.GetReason()})
	if err != nil {
		return nil, err
	}
	if r.Changed {
		s.logChange(ctx, "an API key was created", m.GetReason(), "namespace", grant.Namespace, "id", grant.ID,
			"roles", grant.Roles)
	}
	out := &sealanev1.CreateApiKeyResponse{ApiKey: apiKeyOf(r.APIKey), Key: key.Text, Unchanged: !r.Changed}
	if s.callers == nil {
		out.Warnings = []string{
			"this node has no --auth-config, so it ignores keys: every call acts in the namespace default",
		}
	}
	if roles&access.Platform != 0 && grant.Namespace != caller.Home() {
		out.Warnings = append(out.Warnings,
			"with the role platform this key acts in every namespace; do not give it to a tenant")
	}
	return out, nil
}

// storeKey proposes a new API key. If the key's namespace exists only in the file of principals so far, storeKey
// creates the namespace's record too.
func (s *Service) storeKey(ctx context.Context, c *catalog.CreateAPIKey) (catalog.Result, error) {
	// The ID of a revoked file key cannot be reused, even after the key has been removed from the file.
	_, revoked, err := catalog.FileKeyRevocation(s.groups.ControlState(), c.ID)
	if err != nil {
		return catalog.Result{}, err
	}
	if revoked || s.callers.FileKey(c.ID) != nil {
		return catalog.Result{}, fmt.Errorf("%w: the id %s is taken", catalog.ErrAPIKeyExists, c.ID)
	}
	return s.doInNamespace(ctx, c, &catalog.CreateNamespace{Name: c.Namespace, Actor: c.Actor, Reason: c.Reason})
}

// parseKey returns the key ID and hash that the request supplies. If the request has neither, parseKey generates a key.
func parseKey(c *request.Checker, m *sealanev1.CreateApiKeyRequest) access.Key {
	if m.GetId() == "" && m.GetSha256() == "" {
		return access.NewKey()
	}
	checkKeyID(c, m.GetId())
	sum, err := hex.DecodeString(m.GetSha256())
	if err != nil || len(sum) != sha256.Size {
		c.Fail("sha256", "must be 64 hex digits: the SHA-256 of the whole key")
	}
	return access.Key{ID: m.GetId(), SHA256: hex.EncodeToString(sum)}
}

func checkKeyName(c *request.Checker, name string) {
	switch {
	case name == "":
		c.Fail("name", "is required")
	case !catalog.ValidName(name):
		c.Fail("name", "is %q, want %s", request.Clipped(name), catalog.NameRule)
	}
}

// checkKeyID validates the ID of an API key. The error does not quote the value, because a caller may have passed the
// secret key by mistake.
func checkKeyID(c *request.Checker, id string) {
	if !access.IsKeyID(id) {
		c.Fail("id", "must be the 10 lower-case hex digits that follow slk_ in the key")
	}
}

func parseRoles(c *request.Checker, names []string) (roles access.Roles) {
	known := strings.Join(access.RoleNames(), ", ")
	if len(names) == 0 {
		c.Fail("roles", "needs at least one of %s", known)
	}
	for _, name := range names {
		role := access.RoleNamed(strings.ToLower(strings.TrimSpace(name)))
		if role == 0 {
			c.Fail("roles", "has %q, which is none of %s", request.Clipped(name), known)
			break
		}
		roles |= role
	}
	return roles
}

// RevokeApiKey revokes an API key that is stored in the control group or defined in the file of principals.
func (s *Service) RevokeApiKey(
	ctx context.Context, m *sealanev1.RevokeApiKeyRequest,
) (*sealanev1.RevokeApiKeyResponse, error) {
	var c request.Checker
	checkKeyID(&c, m.GetId())
	c.Reason(m.GetReason())
	if err := s.reader.BeginAccessChange(ctx, &c); err != nil {
		return nil, err
	}
	caller := access.From(ctx)
	if s.callers.FileKey(m.GetId()) != nil && caller.May(access.Cluster) == nil {
		return s.revokeFileKey(ctx, m)
	}
	if err := s.checkRevocable(caller, m.GetId()); err != nil {
		return nil, err
	}
	r, warnings, err := s.revoke(ctx, &catalog.RevokeAPIKey{ID: m.GetId(), Actor: caller.Name, Reason: m.GetReason()})
	if err != nil {
		return nil, err
	}
	caller.Revoked(m.GetId())
	if r.Changed {
		s.logChange(ctx, "an API key was revoked", m.GetReason(), "namespace", r.APIKey.Namespace, "id", m.GetId())
	}
	out := &sealanev1.RevokeApiKeyResponse{ApiKey: apiKeyOf(r.APIKey), Unchanged: !r.Changed}
	out.Warnings, out.CodedWarnings = warnings.Split()
	return out, nil
}

// checkRevocable returns an error unless the caller may revoke the stored key with this ID. Another tenant's key is
// reported as not found, so that the error does not reveal that the key exists.
func (s *Service) checkRevocable(caller *access.Caller, id string) error {
	k, ok, err := catalog.GetAPIKey(s.groups.ControlState(), id)
	switch inFile := s.callers.FileKey(id); {
	case err != nil:
		return err
	case inFile != nil && caller.MayManage(inFile.Namespace) == nil:
		return apierr.Invalid("id", "is a key of %s in the file of principals; remove it there, or revoke it "+
			"with the role cluster", inFile.Name)
	case !ok || caller.MayManage(k.Namespace) != nil:
		return fmt.Errorf("%w: %s", catalog.ErrAPIKeyNotFound, id)
	}
	return caller.MayRevoke(k.Roles)
}

// ListApiKeys lists the stored API keys of a namespace or, with all_namespaces, every API key.
func (s *Service) ListApiKeys(
	ctx context.Context, m *sealanev1.ListApiKeysRequest,
) (*sealanev1.ListApiKeysResponse, error) {
	if m.GetAllNamespaces() {
		return s.listAllKeys(ctx, m)
	}
	var c request.Checker
	caller := access.From(ctx)
	namespace := cmp.Or(m.GetNamespace(), caller.Namespace)
	c.Object("namespace", namespace)
	if err := cmp.Or(c.Err(), caller.MayManage(namespace)); err != nil {
		return nil, err
	}
	rows, next, err := request.PageOf(request.ListAPIKeys, m, func(k *catalog.APIKey) string { return k.ID },
		func(after string, limit int) ([]catalog.APIKey, error) {
			s.groups.Control.CatchUp(ctx)
			return catalog.APIKeys(s.groups.ControlState(), namespace, after, limit)
		})
	out := &sealanev1.ListApiKeysResponse{NextPageToken: next}
	for i := range rows {
		out.ApiKeys = append(out.ApiKeys, apiKeyOf(&rows[i]))
	}
	return out, err
}

func apiKeyOf(k *catalog.APIKey) *sealanev1.ApiKey {
	return &sealanev1.ApiKey{
		Id:        k.ID,
		Name:      k.Name,
		Namespace: k.Namespace,
		Roles:     k.Roles,
		ExpiresAt: convert.Timestamp(k.ExpiresAt),
		Active:    k.Active(policy.Time(time.Now().UnixNano())),
		Created:   auditOf(k.Created),
		Revoked:   auditOf(k.Revoked),
	}
}
