package catalog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
)

// ErrInvitation means that a join token cannot be used. The text says whether the token is unknown, used or expired.
var ErrInvitation = errors.New("catalog: the token is not valid")

const (
	// TokenLife is how long a join token can be redeemed.
	TokenLife = time.Hour
	// JoinWithin is the time that a new node has between redeeming its token and its first start.
	JoinWithin = 24 * time.Hour
	// publicKeyDigits is the length of an Ed25519 public key in hexadecimal.
	publicKeyDigits = 64
)

// Invitation lets one new node join the cluster. It holds only public keys, so reading the log or a backup does not let
// anybody join.
//
// The join token is a private key, and Token is its public key. A machine that proves that it holds the private key
// redeems the token by naming the new node's member key, after which the token is used up. The node with that member
// key may then register, which deletes the invitation.
type Invitation struct {
	Node    string      `json:"node"`
	Token   string      `json:"token"`
	Member  string      `json:"member,omitempty"` // empty until the token is redeemed
	Expires policy.Time `json:"expires"`
}

// RedeemedAt returns when the token was redeemed, or 0 if it has not been redeemed.
func (i Invitation) RedeemedAt() policy.Time {
	if i.Member == "" {
		return 0
	}
	return i.Expires.Add(-JoinWithin)
}

// Invitations are stored as one record, since there are at most MaxNodes.
type Invitations []Invitation

// Invite stores an invitation, and replaces any earlier invitation for the same node ID.
type Invite struct{ Node, Token string }

// Redeem uses up a join token, and binds its invitation to the member key Member. Repeating the command with the same
// member key changes nothing.
type Redeem struct{ Token, Member string }

// WithdrawInvitation deletes a node's invitation, if the node has one.
type WithdrawInvitation struct{ Node string }

// GetInvitations reads all stored invitations, including expired ones.
func GetInvitations(r Reader) (Invitations, error) {
	all, _, err := get[Invitations](r, []byte{keyInvitations})
	return all, err
}

// Admit reports whether a node may register: it needs an unexpired invitation that was redeemed with its member key.
func (all Invitations) Admit(node, member string, now policy.Time) bool {
	return member != "" && slices.ContainsFunc(all, func(i Invitation) bool {
		return i.Node == node && i.Member == member && now < i.Expires
	})
}

// Find returns the index of the invitation that c can redeem, or an ErrInvitation that says why c can redeem none.
func (all Invitations) Find(c *Redeem, now policy.Time) (int, error) {
	at := slices.IndexFunc(all, func(i Invitation) bool { return i.Token == c.Token })
	switch {
	case at < 0:
		return at, fmt.Errorf("%w: it was used or replaced, has expired, or is of another cluster", ErrInvitation)
	case all[at].Member != "" && all[at].Member != c.Member:
		return at, fmt.Errorf("%w: it was used", ErrInvitation)
	case now >= all[at].Expires:
		return at, fmt.Errorf("%w: it has expired", ErrInvitation)
	}
	return at, nil
}

func validPublicKey(key string) bool {
	return len(key) == publicKeyDigits && strings.Trim(key, "0123456789abcdef") == ""
}

func (c *Invite) apply(st State, m *meta) (Result, error) {
	if !ValidNodeID(c.Node) || !validPublicKey(c.Token) {
		return Result{Err: fmt.Errorf("%w: an invitation needs a node id and a public key", ErrInvalid)}, nil
	}
	have, ok, err := GetNode(st, c.Node)
	if err != nil {
		return Result{}, err
	}
	if ok && have.State != NodeRemoved {
		return Result{Err: fmt.Errorf("%w: %s is a member", ErrNodeConflict, c.Node)}, nil
	}
	all, err := otherInvitations(st, m, c.Node)
	if err != nil {
		return Result{}, err
	}
	if len(all) >= MaxNodes {
		return Result{Err: fmt.Errorf("%w: %d are invited, which is the limit", ErrTooManyNodes, len(all))}, nil
	}
	all = append(all, Invitation{Node: c.Node, Token: c.Token, Expires: m.Clock.Add(TokenLife)})
	return Result{Changed: true}, put(st, []byte{keyInvitations}, all)
}

func (c *Redeem) apply(st State, m *meta) (Result, error) {
	if !validPublicKey(c.Member) {
		return Result{Err: fmt.Errorf("%w: a member key has %d hexadecimal digits", ErrInvalid, publicKeyDigits)}, nil
	}
	all, err := GetInvitations(st)
	if err != nil {
		return Result{}, err
	}
	at, verdict := all.Find(c, m.Clock)
	if verdict != nil {
		return Result{Err: verdict}, nil
	}
	if all[at].Member != "" {
		return Result{}, nil // the token was already redeemed with the same member key
	}
	all[at].Member = c.Member
	all[at].Expires = m.Clock.Add(JoinWithin)
	return Result{Changed: true}, put(st, []byte{keyInvitations}, all)
}

func (c *WithdrawInvitation) apply(st State, m *meta) (Result, error) {
	all, err := GetInvitations(st)
	if err != nil {
		return Result{}, err
	}
	if !slices.ContainsFunc(all, func(i Invitation) bool { return i.Node == c.Node }) {
		return Result{}, nil
	}
	return Result{Changed: true}, endInvitation(st, m, c.Node)
}

// checkInvitation refuses a new node that needs an invitation and has none. The member that proposes the registration
// has made the same check, but it may not yet have applied the node's removal or the withdrawal of the invitation.
func (c *RegisterNode) checkInvitation(r Reader, m *meta) (verdict, err error) {
	if !c.NeedsInvitation || !m.version.Has(rules.EndedInvitations) {
		return nil, nil
	}
	all, err := GetInvitations(r)
	if err == nil && !all.Admit(c.Node.ID, c.Node.Key, m.Clock) {
		verdict = fmt.Errorf("%w: node %s has no invitation", ErrInvitation, c.Node.ID)
	}
	return verdict, err
}

// endAllInvitations deletes every invitation. It runs when a rotation of the cluster keys begins, because the holder of
// an earlier token would otherwise receive the new keys. It runs again when the rotation completes, because a machine
// that redeemed a token during the rotation still has the old keys.
func endAllInvitations(st State, m *meta) error {
	if !m.version.Has(rules.EndedInvitations) {
		return nil
	}
	return st.Delete([]byte{keyInvitations})
}

// otherInvitations returns the invitations that are still to be stored, without the invitation of node. Expired
// invitations are dropped, unless they were redeemed: a redeemed invitation stays as the record that some machine has
// received the cluster's keys.
func otherInvitations(r Reader, m *meta, node string) (Invitations, error) {
	all, err := GetInvitations(r)
	return slices.DeleteFunc(all, func(i Invitation) bool {
		outlasts := i.Member != "" && m.version.Has(rules.EndedInvitations)
		return i.Node == node || m.Clock >= i.Expires && !outlasts
	}), err
}

// endInvitation deletes the invitation of one node, and the expired invitations that otherInvitations drops.
func endInvitation(st State, m *meta, node string) error {
	all, err := otherInvitations(st, m, node)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return st.Delete([]byte{keyInvitations})
	}
	return put(st, []byte{keyInvitations}, all)
}
