package access

import (
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/record"
)

// platformRoles are the roles and flags that reach beyond one namespace.
const platformRoles = Anywhere | Monitor | Cluster

// Party says whether the platform or a customer makes a call. A customer has a portal link, or rights that end at one
// namespace which is not the operator's own.
func (c *Caller) Party() record.Party {
	switch {
	case c.Link != nil:
		return record.PartyLink
	case c.Roles&platformRoles == 0 && c.Namespace != catalog.DefaultNamespace:
		return record.PartyKey
	}
	return record.PartyPlatform
}

// IsCustomer reports whether a customer makes the call.
func (c *Caller) IsCustomer() bool { return c.Party() != record.PartyPlatform }

// MayUndo reports whether the caller may undo what an actor of a party has done. A customer may undo only its own acts.
func (c *Caller) MayUndo(party record.Party, actor string) bool {
	return !c.IsCustomer() || party.IsCustomer(actor) || party == record.PartyUnknown && c.IsColleague(actor)
}

// IsColleague reports whether an actor of a stored record is confined to the caller's namespace. Records hold only the
// actor's name, so an actor who can no longer be found is no colleague.
func (c *Caller) IsColleague(actor string) bool {
	if actor == c.Name {
		return true
	}
	if c.from == nil {
		return false
	}
	confined := func(p *Principal) bool { return p.Namespace == c.Namespace && p.Roles&platformRoles == 0 }
	t := c.from.now.Load()
	if name, _, isToken := strings.Cut(actor, "/"); isToken {
		// A token's name does not say which rule matched, so no rule of its issuer may let an outsider act here.
		insider := func(r *rule) bool { return confined(r.who) }
		outsider := func(r *rule) bool { return r.who.Roles&(Anywhere|Cluster) != 0 }
		i := t.issuerNamed(name)
		return i != nil && slices.ContainsFunc(i.rules, insider) && !slices.ContainsFunc(i.rules, outsider)
	}
	if _, id, isKey := strings.Cut(actor, "#"); isKey && c.from.store != nil {
		k, err := c.from.store.Read(id)
		return err == nil && k != nil && confined(principalOfKey(k))
	}
	who := t.principals[actor]
	return who != nil && confined(who)
}
