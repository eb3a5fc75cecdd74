package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
)

// ErrTooManyNamespaces means that the cluster has reached its limit of namespaces; see GrownNamespaceLimit.
var ErrTooManyNamespaces = errors.New("catalog: too many namespaces")

// ErrNamespaceNotFound means that the namespace was never created, or has been deleted.
var ErrNamespaceNotFound = errors.New("catalog: namespace not found")

// ErrNamespaceRevoked means that the namespace was revoked and has not been reopened.
var ErrNamespaceRevoked = errors.New("catalog: namespace is revoked")

// ErrNamespaceDeleted means that the namespace waits for its deletion, is being deleted, or was deleted a moment ago.
var ErrNamespaceDeleted = errors.New("catalog: namespace is deleted")

// ErrNotSuspended means that a namespace cannot be restored, because it is not deleted.
var ErrNotSuspended = errors.New("catalog: namespace is not deleted")

const (
	// DefaultNamespace always exists and is not stored.
	DefaultNamespace = "default"
	// MaxNamespaces bounds the namespaces of a cluster before apply version 9, not counting the default one.
	MaxNamespaces = 10_000
	// NamespaceLimit replaces MaxNamespaces as the bound on a cluster's namespaces from apply version 9 on.
	NamespaceLimit = 50_000
	// GrownNamespaceLimit replaces NamespaceLimit from apply version 11 on.
	GrownNamespaceLimit = 250_000
)

// Namespace is a tenant.
type Namespace struct {
	Name      string      `json:"name"`
	CreatedAt policy.Time `json:"created_at,omitempty"`
	CreatedBy string      `json:"created_by,omitempty"`
	Reason    string      `json:"reason,omitempty"`
	// Revoked records the latest revocation of the namespace. Reopened records the reopening that followed it, if any.
	Revoked  Audit `json:"revoked,omitzero"`
	Reopened Audit `json:"reopened,omitzero"`

	// The fields below are from apply version 9. Updated is the latest change of the settings.
	NamespaceSettings `json:"settings,omitzero"`
	Updated           Audit `json:"updated,omitzero"`
	// CreatedIndex is the index of the log entry that created the namespace.
	CreatedIndex uint64 `json:"created_index,omitempty"`
	// Deletion is the ID of the operation that is deleting the namespace, if there is such an operation.
	Deletion string `json:"deletion,omitempty"`
	// Grace is the namespace's grace period after a deletion or a restore, if it has one. From apply version 13.
	Grace Grace `json:"grace,omitzero"`
	// UsageShards are the shards that keep the usage of a namespace that is deleted or being deleted. DeletedAt is set
	// only in the record of a former namespace. Both are from apply version 14; see namespace_former.go.
	UsageShards []uint16    `json:"usage_shards,omitempty"`
	DeletedAt   policy.Time `json:"deleted_at,omitempty"`
}

// Active reports whether the namespace can use API keys: it is not revoked, suspended or being deleted.
func (n Namespace) Active() bool { return n.Deletion == "" && !n.revoked() && !n.Suspended() }

func (n Namespace) revoked() bool { return !n.Revoked.IsZero() && n.Reopened.IsZero() }

// CreationID tells apart namespaces that had the same name at different times. It combines the time and the log index
// of the creation, because a cluster that was restored from a backup may reach the same index again. It is empty for a
// namespace that has no stored record.
func (n Namespace) CreationID() string {
	if n.CreatedAt == 0 && n.CreatedIndex == 0 {
		return ""
	}
	return strconv.FormatInt(int64(n.CreatedAt), 36) + "-" + strconv.FormatUint(n.CreatedIndex, 36)
}

func (n *Namespace) beingDeleted() error {
	return fmt.Errorf("%w: operation %s is still removing the data of %q", ErrNamespaceDeleted,
		strings.TrimPrefix(n.Deletion, "/"), n.Name)
}

// CreateNamespace creates a namespace. If the namespace exists and is active, the command changes nothing.
type CreateNamespace struct {
	Name string
	// All fields other than Name need at least apply version 8.
	Actor, Reason string
	// Reopen allows the command to reopen a revoked namespace. Reopening must be explicit, because otherwise a new
	// tenant could get the data of an earlier tenant with the same name.
	Reopen bool
	// Settings apply only to a new namespace. A reopened namespace keeps the settings that it had.
	Settings NamespaceSettings
}

// RevokeNamespace revokes a namespace and all its API keys. Its data stays.
type RevokeNamespace struct{ Name, Actor, Reason string }

func (c *CreateNamespace) apply(st State, m *meta) (Result, error) {
	valid := ValidName
	rule := NameRule
	limit := uint32(MaxNamespaces)
	if m.version.Has(rules.Platform) {
		valid = ValidObjectName
		rule = ObjectNameRule
		limit = NamespaceLimit
	}
	if m.version.Has(rules.Growth) {
		limit = GrownNamespaceLimit
	}
	if !valid(c.Name) {
		return Result{Err: fmt.Errorf("%w: namespace must have %s", ErrInvalid, rule)}, nil
	}
	if verdict := m.requireOnboarding(); verdict != nil && *c != (CreateNamespace{Name: c.Name}) {
		return Result{Err: verdict}, nil
	}
	if verdict := m.requirePlatform(); verdict != nil && c.Settings != (NamespaceSettings{}) {
		return Result{Err: verdict}, nil
	}
	switch n, ok, err := GetNamespace(st, c.Name); {
	case err != nil:
		return Result{}, err
	case ok && n.Active():
		return Result{Namespace: &n}, nil
	case n.Deletion != "":
		return Result{Err: n.beingDeleted()}, nil
	case n.Suspended():
		return Result{Err: m.errSuspended(&n)}, nil
	case ok && !c.Reopen:
		return Result{
			Err: fmt.Errorf("%w: %q still has its data; set reopen to use it again", ErrNamespaceRevoked, c.Name),
		}, nil
	case ok:
		n.Reopened = m.audit(c.Actor, c.Reason)
		return saveNamespace(st, n)
	}
	if m.Namespaces >= limit {
		return Result{Err: fmt.Errorf("%w: the limit is %d", ErrTooManyNamespaces, limit)}, nil
	}
	m.Namespaces++
	n := Namespace{
		Name:              c.Name,
		CreatedAt:         m.Clock,
		CreatedBy:         c.Actor,
		Reason:            c.Reason,
		NamespaceSettings: c.Settings,
	}
	if m.version.Has(rules.Platform) {
		n.CreatedIndex = m.index
	}
	return saveNamespace(st, n)
}

// checkNamespace refuses a definition if its namespace is deleted, or if the definition would exceed the namespace's
// quota. last is the definition's newest version, and gone is the result of isDeletedKey for its name.
func checkNamespace(r Reader, m *meta, c *ApplyDestination, last *Version, gone bool) (verdict, err error) {
	n, verdict, err := liveNamespace(r, m, c.Namespace)
	if verdict != nil || err != nil {
		return verdict, err
	}
	if last.Version > 0 && !last.Deleted && !gone {
		return nil, nil // a live definition already counts towards the quota
	}
	return n.checkQuota(r, &c.Spec)
}

func (c *RevokeNamespace) apply(st State, m *meta) (Result, error) {
	if verdict := m.requireOnboarding(); verdict != nil {
		return Result{Err: verdict}, nil
	}
	n, ok, err := GetNamespace(st, c.Name)
	switch {
	case err != nil:
		return Result{}, err
	case !ok:
		return Result{Err: fmt.Errorf("%w: %q", ErrNamespaceNotFound, c.Name)}, nil
	case c.Name == DefaultNamespace:
		return Result{Err: fmt.Errorf("%w: the default namespace cannot be revoked", ErrInvalid)}, nil
	case n.Deletion != "" || n.revoked():
		return Result{Namespace: &n}, nil
	}
	keys, err := APIKeys(st, c.Name, "", MaxAPIKeys)
	if err != nil {
		return Result{}, err
	}
	for _, k := range keys {
		revoke := &RevokeAPIKey{ID: k.ID, Actor: c.Actor, Reason: c.Reason}
		if _, err := revoke.apply(st, m); err != nil {
			return Result{}, err
		}
	}
	n.Revoked = m.audit(c.Actor, c.Reason)
	n.Reopened = Audit{}
	return saveNamespace(st, n)
}

func saveNamespace(st State, n Namespace) (Result, error) {
	return Result{Namespace: &n, Changed: true}, put(st, namespaceKey(n.Name), n)
}

// GetNamespace reads a namespace. The default namespace is always found, although it is not stored.
func GetNamespace(r Reader, name string) (Namespace, bool, error) {
	if name == DefaultNamespace {
		return Namespace{Name: name}, true, nil
	}
	return get[Namespace](r, namespaceKey(name))
}

// Namespaces returns up to limit namespaces, sorted by name. The page starts after the name after, or at the first
// namespace if after is empty. It has only the namespaces whose labels match all selectors; see Labels.Has.
func Namespaces(r Reader, selectors []string, after string, limit int) ([]Namespace, error) {
	return NamespacesWhere(r, func(n *Namespace) bool { return n.Labels.HasAll(selectors) }, after, limit)
}

// NamespacesWhere is Namespaces with any condition.
func NamespacesWhere(r Reader, wanted func(*Namespace) bool, after string, limit int) ([]Namespace, error) {
	var out []Namespace
	// The default namespace is not stored, so it must be inserted at its place in the order. pending means that this is
	// still to be done.
	pending := after < DefaultNamespace
	add := func(n Namespace) bool {
		if len(out) < limit && wanted(&n) {
			out = append(out, n)
		}
		return len(out) < limit
	}
	lower := namespaceKey(after)
	if after != "" {
		lower = append(lower, 0)
	}
	more := limit > 0
	err := r.Scan(lower, []byte{keyNamespace + 1}, false, func(_, b []byte) (bool, error) {
		var n Namespace
		if err := json.Unmarshal(b, &n); err != nil {
			return false, fmt.Errorf("%w: namespace: %w", ErrCorrupt, err)
		}
		if pending && n.Name > DefaultNamespace {
			pending = false
			more = add(Namespace{Name: DefaultNamespace})
			if !more {
				return false, nil
			}
		}
		more = add(n)
		return more, nil
	})
	if pending && more {
		add(Namespace{Name: DefaultNamespace})
	}
	return out, err
}

func namespaceKey(name string) []byte { return append([]byte{keyNamespace}, name...) }
