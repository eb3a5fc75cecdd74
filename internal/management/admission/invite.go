package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/trust"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Invite records an invitation for a new node in the control group. It returns the token that the node redeems, and the
// token's expiry time.
func (g *Gate) Invite(ctx context.Context, node string) (token string, expires time.Time, err error) {
	if g.cfg.CredentialsDir == "" {
		return "", expires, apierr.Invalid("node_id", "cannot be invited: `sealane init` did not make this cluster; "+
			"start the node with --join, a certificate, and the same --cluster-key file")
	}
	shared, err := trust.Dir(g.cfg.CredentialsDir).Shared()
	if err != nil {
		return "", expires, err
	}
	members, err := g.memberAddresses()
	if err != nil {
		return "", expires, err
	}
	t, err := shared.NewToken(node, members)
	if err != nil {
		return "", expires, err
	}
	_, err = g.groups.Control.Do(ctx, &catalog.Invite{Node: node, Token: trust.PublicKey(t.Key())})
	if errors.Is(err, catalog.ErrNodeConflict) {
		err = apierr.Invalid("node_id",
			"is that of a member; choose another, or first run `sealane cluster remove %s --reason TEXT --wait`, "+
				"with --gone if that node is lost", node)
	}
	if err != nil {
		return "", expires, err
	}
	return t.Text(), time.Now().Add(catalog.TokenLife).Truncate(time.Second), nil
}

// memberAddresses returns the members' peer addresses. This node's address comes first, since this node is known to be
// running.
func (g *Gate) memberAddresses() ([]string, error) {
	nodes, err := catalog.Nodes(g.groups.ControlState())
	var own, others []string
	for _, n := range nodes {
		switch {
		case n.ID == g.cfg.NodeID && n.PeerAddress == peers.NoPeerAddress: // just restored, and not registered yet
			own = []string{config.PeerAddress(g.cfg)}
		case n.ID == g.cfg.NodeID:
			own = []string{n.PeerAddress}
		case n.State != catalog.NodeRemoved:
			others = append(others, n.PeerAddress)
		}
	}
	return append(own, others...), err
}

// redeem exchanges an invitation token for the cluster's credentials, and allows the node that holds the given member
// key to register. source is the caller's address, for the audit log.
func (g *Gate) redeem(token, member, source string) (trust.Enrollment, error) {
	node, e, err := g.useToken(&catalog.Redeem{Token: token, Member: member})
	g.audit.Event("member.enrolled", node, source, err)
	if errors.Is(err, catalog.ErrInvitation) && g.behind() {
		// A stale local state may simply lack the invitation, so the caller should retry with the same token.
		err = errUndecided
	}
	if errors.Is(err, catalog.ErrInvitation) {
		return e, fmt.Errorf("%s; `sealane cluster invite` makes a new one", apierr.Plain(err))
	}
	if err != nil {
		return e, fmt.Errorf("%s; try the same token again once `sealane cluster status` shows a leader",
			apierr.Plain(err))
	}
	return e, nil
}

func (g *Gate) useToken(c *catalog.Redeem) (node string, e trust.Enrollment, err error) {
	// Check the token against the local state first, so that an invalid token cannot add entries to the Raft log.
	invitations, err := catalog.GetInvitations(g.state)
	if err != nil {
		return "", e, err
	}
	at, err := invitations.Find(c, g.proc.Wall())
	if err != nil {
		return "", e, err
	}
	node = invitations[at].Node
	if e.Shared, err = trust.Dir(g.cfg.CredentialsDir).Shared(); err != nil {
		return node, e, err
	}
	if g.cfg.AuthConfig != "" {
		if e.Principals, err = files.Read(g.cfg.AuthConfig); err != nil {
			return node, e, err
		}
	}
	if e.Outbox, err = config.OfferedOutbox(g.cfg); err != nil {
		return node, e, err
	}
	e.Settings = append(config.SharedSettings(g.cfg), config.BackupSettings(g.cfg)...)
	ctx, cancel := context.WithTimeout(g.proc.Running, trust.EnrollTimeout/2)
	defer cancel()
	_, err = g.groups.Control.Do(ctx, c)
	return node, e, err
}

// unusedAfter is how long an invited machine may hold the cluster's keys without joining before a warning is raised.
const unusedAfter = time.Hour

// InvitationFault returns the warning about hosts that have redeemed a token and have not joined, or nil.
func (g *Gate) InvitationFault() *peerv1.Fault {
	invitations, err := catalog.GetInvitations(g.state)
	if err != nil || len(invitations) == 0 || g.behind() {
		return nil // other users of the control state report that it cannot be read
	}
	var nodes []string
	for _, i := range invitations {
		if at := i.RedeemedAt(); at != 0 && g.proc.Wall().Sub(at) > unusedAfter {
			nodes = append(nodes, i.Node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	return finding.Fault(finding.InvitationUnused,
		"a host received the cluster's keys over an hour ago, and has not joined, for: %s", strings.Join(nodes, ", "))
}
