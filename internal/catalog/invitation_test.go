package catalog_test

import (
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
)

func TestInvitationAdmitsOneNodeOnce(t *testing.T) {
	key := func(digit string) string { return strings.Repeat(digit, 64) }
	g := foundedGroup(t, 1, 1)
	g.one(&catalog.RaiseVersion{To: uint32(rules.MemberKeys), Confirmed: []string{g.node("n01").Replica}})
	invitations := func() catalog.Invitations {
		all, err := catalog.GetInvitations(g.st)
		must(t, err)
		return all
	}
	g.refused(&catalog.Invite{Node: "n01", Token: key("a")}, catalog.ErrNodeConflict)
	g.refused(&catalog.Invite{Node: "n02", Token: "short"}, catalog.ErrInvalid)
	g.one(&catalog.Invite{Node: "late", Token: key("b")})
	g.now = g.now.Add(catalog.TokenLife)
	g.refused(&catalog.Redeem{Token: key("b"), Member: key("1")}, catalog.ErrInvitation)

	g.one(&catalog.Invite{Node: "n02", Token: key("c")})
	if all := invitations(); len(all) != 1 || all.Admit("n02", "", g.now) {
		t.Errorf("before the token is redeemed: %+v", all)
	}
	for range 2 {
		if r := g.one(&catalog.Redeem{Token: key("c"), Member: key("2")}); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	g.refused(&catalog.Redeem{Token: key("c"), Member: key("3")}, catalog.ErrInvitation)
	if all := invitations(); !all.Admit("n02", key("2"), g.now) || all.Admit("n02", key("2"), g.now.Add(catalog.JoinWithin)) {
		t.Errorf("after it is redeemed: %+v", all)
	}

	node := testNode("n02", 2)
	node.Key, node.LogVersion = key("2"), 100
	g.one(&catalog.RegisterNode{Node: node})
	node.Key = "" // as through a member whose state is behind
	g.one(&catalog.RegisterNode{Node: node})
	if all := invitations(); len(all) != 0 || g.node("n02").Key != key("2") {
		t.Errorf("after the node has registered: %+v, and its key is %q", all, g.node("n02").Key)
	}

	truth := g.now
	g.now = truth.Add(24 * time.Hour)
	g.one(&catalog.Invite{Node: "n03", Token: key("d")})
	g.one(&catalog.SetClockBack{Order: 1, To: truth})
	if all := invitations(); all[0].Expires != truth.Add(catalog.TokenLife) {
		t.Errorf("after the clock was set back by a day: %+v", all)
	}
}

// invitingGroup is at the newest apply version, and n02 has redeemed a token.
func invitingGroup(t *testing.T) (*group, *catalog.RegisterNode) {
	g := foundedGroup(t, 1, 1)
	g.one(&catalog.RaiseVersion{To: uint32(rules.Newest), Confirmed: []string{g.node("n01").Replica}})
	node := testNode("n02", 2)
	node.Key, node.LogVersion = strings.Repeat("2", 64), 100
	g.redeem(node)
	return g, &catalog.RegisterNode{Node: node, NeedsInvitation: true}
}

func (g *group) redeem(node catalog.Node) {
	token := strings.Repeat("a", 64)
	g.check(g.one(&catalog.Invite{Node: node.ID, Token: token}).Err)
	g.check(g.one(&catalog.Redeem{Token: token, Member: node.Key}).Err)
}

// The member that proposes a registration may not know yet that the invitation has ended.
func TestRegistrationChecksTheInvitation(t *testing.T) {
	g, register := invitingGroup(t)
	if first, second := g.one(&catalog.WithdrawInvitation{Node: "n02"}), g.one(&catalog.WithdrawInvitation{Node: "n02"}); !first.Changed || second.Changed {
		t.Errorf("two withdrawals have the results %+v and %+v", first, second)
	}
	g.refused(register, catalog.ErrInvitation)

	g.redeem(register.Node)
	g.check(g.one(register).Err)
	g.check(g.one(register).Err) // a restart
	g.check(g.one(&catalog.SetNodeState{Node: "n02", State: catalog.NodeRemoved, Gone: true}).Err)
	register.Node.Replica = "n02@ffffffffffffffff" // its data directory was emptied
	g.refused(register, catalog.ErrInvitation)
}

func TestRotationEndsInvitations(t *testing.T) {
	g, register := invitingGroup(t)
	rotation := g.one(&catalog.RegisterOperation{ID: "rotate", Kind: controlops.RotateKeys}).Operation
	g.refused(register, catalog.ErrInvitation)

	g.redeem(register.Node)
	completed := &catalog.OperationTarget{Group: catalog.ControlGroup, State: catalog.TargetCompleted}
	g.check(g.one(&catalog.AdvanceOperation{ID: "rotate", ExpectVersion: rotation.Version, Target: completed}).Err)
	g.refused(register, catalog.ErrInvitation)
}

func TestRedeemedInvitationOutlastsItsExpiry(t *testing.T) {
	g, register := invitingGroup(t)
	redeemed := g.now
	g.now = g.now.Add(2 * catalog.JoinWithin)
	g.check(g.one(&catalog.Invite{Node: "n03", Token: strings.Repeat("b", 64)}).Err)
	all, err := catalog.GetInvitations(g.st)
	g.check(err)
	if len(all) != 2 || all[0].RedeemedAt().Sub(redeemed).Abs() > time.Second || all[1].RedeemedAt() != 0 {
		t.Errorf("the invitations are %+v", all)
	}
	g.refused(register, catalog.ErrInvitation)
}

func TestFileKeyIsRevokedOnce(t *testing.T) {
	g, _ := invitingGroup(t)
	g.refused(&catalog.RevokeFileKey{}, catalog.ErrInvalid)
	for _, reason := range []string{"first", "second"} {
		if r := g.one(&catalog.RevokeFileKey{ID: "0123456789", Actor: "admin", Reason: reason}); r.Changed != (reason == "first") {
			t.Errorf("the %s revocation has the result %+v", reason, r)
		}
	}
	audit, revoked, err := catalog.FileKeyRevocation(g.st, "0123456789")
	g.check(err)
	ids, err := catalog.RevokedFileKeys(g.st)
	g.check(err)
	if !revoked || audit.Reason != "first" || len(ids) != 1 || ids[0] != "0123456789" {
		t.Errorf("the record is %+v, and the revoked keys are %q", audit, ids)
	}
}
