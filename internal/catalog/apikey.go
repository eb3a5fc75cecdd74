package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Errors of the API key commands.
var (
	// ErrAPIKeyNotFound means that no stored API key has the ID.
	ErrAPIKeyNotFound = errors.New("catalog: API key not found")
	// ErrAPIKeyExists means that another API key has the ID, or that an active API key of the namespace has the name.
	ErrAPIKeyExists = errors.New("catalog: API key exists")
	// ErrTooManyAPIKeys means that the namespace has MaxAPIKeys active API keys, or that MaxRevokedFileKeys keys of the
	// principals file are revoked.
	ErrTooManyAPIKeys = errors.New("catalog: too many API keys")
)

// MaxAPIKeys bounds the API keys that are stored for one namespace. At the limit, a new key replaces the key that has
// been revoked or expired for the longest time.
const MaxAPIKeys = 1000

// Grant describes what an API key permits. It holds the key's hash, never the key.
type Grant struct {
	ID        string      `json:"id"`
	SHA256    string      `json:"sha256"` // lower-case hex
	Name      string      `json:"name"`
	Namespace string      `json:"namespace"`
	Roles     []string    `json:"roles"`
	ExpiresAt policy.Time `json:"expires_at,omitempty"` // 0: never
}

func (g *Grant) equal(o *Grant) bool {
	return g.ID == o.ID && g.SHA256 == o.SHA256 && g.Name == o.Name && g.Namespace == o.Namespace &&
		slices.Equal(g.Roles, o.Roles) && g.ExpiresAt == o.ExpiresAt
}

// APIKey is the stored record of an API key: what it permits, and who created and revoked it.
type APIKey struct {
	Grant
	Created Audit `json:"created"`
	Revoked Audit `json:"revoked,omitzero"`
}

// Active reports whether the API key is neither revoked nor expired.
func (k *APIKey) Active(now policy.Time) bool {
	return k.Revoked.IsZero() && (k.ExpiresAt == 0 || now < k.ExpiresAt)
}

// CreateAPIKey stores an API key. It changes nothing if an active key with the same grant is already stored. The
// proposer has checked that the grant is well formed and that the actor may make it.
type CreateAPIKey struct {
	Grant
	Actor, Reason string
}

// RevokeAPIKey revokes an API key. A key that is already revoked keeps its audit record.
type RevokeAPIKey struct{ ID, Actor, Reason string }

func (c *CreateAPIKey) apply(st State, m *meta) (Result, error) {
	if verdict := m.requireOnboarding(); verdict != nil {
		return Result{Err: verdict}, nil
	}
	switch n, ok, err := GetNamespace(st, c.Namespace); {
	case err != nil:
		return Result{}, err
	case !ok:
		return Result{Err: fmt.Errorf("%w: %q; create it first", ErrNamespaceNotFound, c.Namespace)}, nil
	case n.Deletion != "":
		return Result{Err: n.beingDeleted()}, nil
	case n.Suspended():
		return Result{Err: m.errSuspended(&n)}, nil
	case !n.Active():
		return Result{Err: fmt.Errorf("%w: %q", ErrNamespaceRevoked, c.Namespace)}, nil
	}
	switch old, ok, err := GetAPIKey(st, c.ID); {
	case err != nil:
		return Result{}, err
	case ok && old.equal(&c.Grant) && old.Active(m.Clock):
		return Result{APIKey: &old}, nil
	case ok:
		return Result{Err: fmt.Errorf("%w: the id %s is taken", ErrAPIKeyExists, c.ID)}, nil
	}
	if verdict, err := reserveAPIKey(st, m.Clock, &c.Grant); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	k := APIKey{Grant: c.Grant, Created: m.audit(c.Actor, c.Reason)}
	if err := put(st, apiKeyKey(k.ID), k); err != nil {
		return Result{}, err
	}
	return Result{APIKey: &k, Changed: true}, st.Set(nameKey(keyAPIKeyIndex, k.Namespace, k.ID), nil)
}

// reserveAPIKey checks that no active API key of the namespace has the new key's name. If the namespace already stores
// MaxAPIKeys keys, it deletes the key that was revoked or expired first, and refuses the new key if all are active.
func reserveAPIKey(st State, now policy.Time, g *Grant) (verdict, err error) {
	keys, err := APIKeys(st, g.Namespace, "", MaxAPIKeys)
	if err != nil {
		return nil, err
	}
	var oldest string
	var oldestEnd policy.Time
	for _, k := range keys {
		switch end := cmp.Or(k.Revoked.At, k.ExpiresAt); {
		case k.Active(now) && k.Name == g.Name:
			return fmt.Errorf("%w: %q is key %s; choose another name, or revoke that key if it was lost",
				ErrAPIKeyExists, k.Name, k.ID), nil
		case !k.Active(now) && (oldest == "" || end < oldestEnd):
			oldest = k.ID
			oldestEnd = end
		}
	}
	if len(keys) < MaxAPIKeys {
		return nil, nil
	}
	if oldest == "" {
		return fmt.Errorf("%w: the limit is %d active keys in a namespace", ErrTooManyAPIKeys, MaxAPIKeys), nil
	}
	return nil, deleteKeys(st, apiKeyKey(oldest), nameKey(keyAPIKeyIndex, g.Namespace, oldest))
}

func (c *RevokeAPIKey) apply(st State, m *meta) (Result, error) {
	if verdict := m.requireOnboarding(); verdict != nil {
		return Result{Err: verdict}, nil
	}
	k, ok, err := GetAPIKey(st, c.ID)
	if err != nil {
		return Result{}, err
	}
	if !ok {
		return Result{Err: fmt.Errorf("%w: %s", ErrAPIKeyNotFound, c.ID)}, nil
	}
	if !k.Revoked.IsZero() {
		return Result{APIKey: &k}, nil
	}
	k.Revoked = m.audit(c.Actor, c.Reason)
	return Result{APIKey: &k, Changed: true}, put(st, apiKeyKey(k.ID), k)
}

// GetAPIKey reads an API key by its ID, even if the key is revoked or expired.
func GetAPIKey(r Reader, id string) (APIKey, bool, error) { return get[APIKey](r, apiKeyKey(id)) }

// APIKeys returns up to limit API keys of a namespace, sorted by ID. The page starts after the ID after, or at the
// first key if after is empty.
func APIKeys(r Reader, namespace, after string, limit int) (out []APIKey, err error) {
	prefix := len(nameKey(keyAPIKeyIndex, namespace, ""))
	lower, upper := nameKey(keyAPIKeyIndex, namespace, after+"\x00"), nameKey(keyAPIKeyIndex, namespace, "\xff")
	err = r.Scan(lower, upper, false, func(key, _ []byte) (bool, error) {
		k, ok, err := GetAPIKey(r, string(key[prefix:]))
		// Outside apply the state can change during the scan, so a new key may have replaced the listed key.
		if ok {
			out = append(out, k)
		}
		return len(out) < limit, err
	})
	return out, err
}

// AllAPIKeys is like APIKeys, but lists the keys of every namespace.
func AllAPIKeys(r Reader, after string, limit int) ([]APIKey, error) {
	return record.Collect(r, apiKeyKey(after+"\x00"), []byte{keyAPIKey + 1}, limit, decode[APIKey])
}

func apiKeyKey(id string) []byte { return append([]byte{keyAPIKey}, id...) }
