package catalog_test

import (
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"
)

func TestInvitationAdmitsOneNodeOnce(t *testing.T) {
	key := func(digit string) string { return strings.Repeat(digit, 64) }
	g := foundedGroup(t, 1, 1)
	g.one(&catalog.RaiseVersion{To: uint32(rules.MemberKeys), Confirmed: []string{g.node("n01").Replica}})
	invitations := func() catalog.Invitations {
		all, err := catalog.GetInvitations(g.st)
		if err != nil {
			t.Fatal(err)
		}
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
