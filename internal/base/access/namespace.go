package access

import (
	"cmp"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
)

// NamespaceHeader is the HTTP header in which a call names the namespace that it acts in. NamespaceMetadata is the same
// for gRPC.
const (
	NamespaceHeader   = "Sealane-Namespace"
	NamespaceMetadata = "sealane-namespace"
)

// NamespaceStore has the namespaces that were created through the API. Both methods return nil for an unknown name.
type NamespaceStore interface {
	// FindNamespace sees every namespace that was created before the call, through any node. It may wait for this node
	// to catch up.
	FindNamespace(name string) (*catalog.Namespace, error)
	// ReadNamespace reads this node's current state, which may be stale.
	ReadNamespace(name string) (*catalog.Namespace, error)
}

// visit records that a caller acts in a namespace other than its credential's.
type visit struct {
	home     string
	store    NamespaceStore // nil if the namespace has no record that could be deleted
	creation string
	// suspended means that the namespace was waiting for its deletion when the call entered it.
	suspended bool
}

// Home returns the namespace of the caller's credential, whichever namespace the call names.
func (c *Caller) Home() string { return cmp.Or(c.visit.home, c.Namespace) }

// Enter makes the rest of a call act in a namespace. Entering any namespace but the caller's own needs the role
// platform or all_namespaces, and another caller does not learn whether the namespace exists. Enter must be called
// before the Caller is shared between goroutines.
func (c *Caller) Enter(namespace string, store NamespaceStore) error {
	if namespace == c.Namespace {
		return nil
	}
	if c.May(Anywhere) != nil {
		return fmt.Errorf("%w: acting in another namespace needs platform", ErrRole)
	}
	v := visit{home: c.Namespace}
	read := store.FindNamespace
	inFile := c.InFile(namespace)
	if inFile {
		read = store.ReadNamespace
	}
	n, err := read(namespace)
	switch {
	case err != nil:
		return err
	case n != nil && n.Deletion != "":
		return fmt.Errorf("%w: %q is being deleted", catalog.ErrNamespaceNotFound, namespace)
	case n != nil:
		v.store = store
		v.creation = n.CreationID()
		v.suspended = n.Suspended()
	case !inFile:
		return fmt.Errorf("%w: %q", catalog.ErrNamespaceNotFound, namespace)
	}
	c.Namespace = namespace
	c.visit = v
	return nil
}

// checkSuspended refuses a call in a suspended namespace, unless it only reads or acts for the platform. It returns the
// error of a missing namespace, so that publishers behave the same whether or not a deletion has a grace period.
func (c *Caller) checkSuspended(roles Roles) error {
	if !c.visit.suspended || roles&(Reader|Monitor|Cluster|Platform|whileSuspended) != 0 {
		return nil
	}
	return fmt.Errorf("%w: %q is deleted, and can only be read, erased from, or restored", catalog.ErrNamespaceNotFound,
		c.Namespace)
}

// MayOperate returns an error unless the caller may create a kind of operation. Data can be erased from a suspended
// namespace, because a legal request cannot wait for the end of the grace.
func (c *Caller) MayOperate(kind string) error {
	if kind == "erase" || kind == "purge" {
		return c.hasRole(OfOperation(kind))
	}
	return c.May(OfOperation(kind))
}

// Leave makes the rest of a unary call act in the namespace of its credential again.
func (c *Caller) Leave() {
	c.Namespace = c.Home()
	c.visit = visit{}
}

// InFile reports whether the file of principals that the caller was checked against has a credential of the namespace.
func (c *Caller) InFile(namespace string) bool { return c.from.HasNamespace(namespace) }

// HasNamespace reports whether the file of principals has a credential of the namespace. c may be nil.
func (c *Callers) HasNamespace(namespace string) bool {
	return c != nil && c.now.Load().namespaces[namespace]
}

// MayRevokeAll returns an error if the namespace has an active key that the caller could not revoke directly. A caller
// must not be able to remove such a key by removing its namespace.
func (c *Caller) MayRevokeAll(r catalog.Reader, namespace string) error {
	keys, err := catalog.APIKeys(r, namespace, "", catalog.MaxAPIKeys)
	for i := 0; i < len(keys) && err == nil; i++ {
		if keys[i].Active(policy.Time(time.Now().UnixNano())) {
			err = c.MayRevoke(keys[i].Roles)
		}
	}
	return err
}

// stillVisiting returns an error if the namespace that the call entered has been deleted, so that the call cannot
// continue in a new namespace of the same name. As in stillStored, a failed read does not end the call.
func (c *Caller) stillVisiting() error {
	if c.visit.store == nil {
		return nil
	}
	n, err := c.visit.store.ReadNamespace(c.Namespace)
	if err == nil && (n == nil || n.Deletion != "" || n.CreationID() != c.visit.creation ||
		n.Suspended() && !c.visit.suspended) {
		return fmt.Errorf("%w: %q was deleted", catalog.ErrNamespaceNotFound, c.Namespace)
	}
	return nil
}

// Acting returns a caller with the same name and roles in another namespace. A service uses it for its own work on
// behalf of a call that it has already authorized.
func (c *Caller) Acting(namespace string) *Caller {
	return &Caller{Name: c.Name, Namespace: namespace, Roles: c.Roles}
}
