package logcodec

import (
	"fmt"

	logv1 "github.com/sealane/sealane/api/gen/sealane/log/v1"
	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/policy"
)

// accessToLog sets the kind for a command about namespaces or API keys; false for any other.
func accessToLog(m *logv1.CatalogCommand, c catalog.Command) bool {
	switch c := c.(type) {
	case *catalog.CreateNamespace:
		m.Kind = &logv1.CatalogCommand_CreateNamespace{
			CreateNamespace: &logv1.CreateNamespace{Name: c.Name, Actor: c.Actor, Reason: c.Reason, Reopen: c.Reopen},
		}
	case *catalog.RevokeNamespace:
		m.Kind = &logv1.CatalogCommand_RevokeNamespace{
			RevokeNamespace: &logv1.Revocation{Subject: c.Name, Actor: c.Actor, Reason: c.Reason},
		}
	case *catalog.CreateAPIKey:
		m.Kind = &logv1.CatalogCommand_CreateApiKey{CreateApiKey: &logv1.CreateApiKey{
			Id: c.ID, Sha256: c.SHA256, Name: c.Name, Namespace: c.Namespace, Roles: c.Roles, ExpiresAt: int64(c.ExpiresAt),
			Actor: c.Actor, Reason: c.Reason,
		}}
	case *catalog.RevokeAPIKey:
		m.Kind = &logv1.CatalogCommand_RevokeApiKey{RevokeApiKey: &logv1.Revocation{Subject: c.ID, Actor: c.Actor, Reason: c.Reason}}
	default:
		return false
	}
	return true
}

func accessFromLog(m *logv1.CatalogCommand) (catalog.Command, error) {
	switch k := m.Kind.(type) {
	case *logv1.CatalogCommand_CreateNamespace:
		v := k.CreateNamespace
		return &catalog.CreateNamespace{Name: v.Name, Actor: v.Actor, Reason: v.Reason, Reopen: v.Reopen}, known(v)
	case *logv1.CatalogCommand_RevokeNamespace:
		v := k.RevokeNamespace
		return &catalog.RevokeNamespace{Name: v.Subject, Actor: v.Actor, Reason: v.Reason}, known(v)
	case *logv1.CatalogCommand_CreateApiKey:
		v := k.CreateApiKey
		return &catalog.CreateAPIKey{Actor: v.Actor, Reason: v.Reason, Grant: catalog.Grant{
			ID: v.Id, SHA256: v.Sha256, Name: v.Name, Namespace: v.Namespace, Roles: v.Roles, ExpiresAt: policy.Time(v.ExpiresAt),
		}}, known(v)
	case *logv1.CatalogCommand_RevokeApiKey:
		v := k.RevokeApiKey
		return &catalog.RevokeAPIKey{ID: v.Subject, Actor: v.Actor, Reason: v.Reason}, known(v)
	}
	return nil, fmt.Errorf("%w: unknown kind", ErrUnknown)
}
