package record

import "strings"

// Party says on whose side an actor is. The node that admits a call derives it from the caller's rights, and it is
// stored with whatever a customer must not undo if the platform has done it. The numbers are part of the state format.
type Party uint8

const (
	// PartyUnknown is the party of whatever was done before apply version 15.
	PartyUnknown Party = iota
	PartyPlatform
	PartyKey  // a customer with a credential of its own
	PartyLink // a customer with a portal link
)

// LinkPrefix begins the name of a portal link as an actor, and the IDs of its operations.
const LinkPrefix = "portal:"

// IsLink reports whether a portal link has acted. name is that of the actor, and counts only if the party is unknown.
func (p Party) IsLink(name string) bool {
	return p == PartyLink || p == PartyUnknown && strings.HasPrefix(name, LinkPrefix)
}

// IsCustomer reports whether a customer has acted. name is as for IsLink.
func (p Party) IsCustomer(name string) bool { return p == PartyKey || p.IsLink(name) }

func (d *Decoder) party(tag fieldTag) Party { return Party(d.optionalUint(tag, uint64(PartyLink))) }
