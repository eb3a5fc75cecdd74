package clusterapi

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
)

// CreateInvitation generates the token with which one new node can join the cluster.
func (s *Service) CreateInvitation(
	ctx context.Context, m *sealanev1.CreateInvitationRequest,
) (*sealanev1.CreateInvitationResponse, error) {
	var c request.Checker
	checkNodeID(&c, m.GetNodeId())
	if m.GetReason() != "" {
		c.Reason(m.GetReason())
	}
	if err := s.reader.BeginAccessChange(ctx, &c); err != nil {
		return nil, err
	}
	token, expires, err := s.gate.Invite(ctx, m.GetNodeId())
	return &sealanev1.CreateInvitationResponse{Token: token, ExpiresAt: timestamppb.New(expires)}, err
}

func checkNodeID(c *request.Checker, id string) {
	if !config.ValidNodeID(id) || id == config.JoinName {
		const text = "must be 1 to 63 of a-z, A-Z, 0-9, '.', '_' and '-', beginning with a letter or digit, and not %q"
		c.Fail("node_id", text, config.JoinName)
	}
}

// ListInvitations lists the open invitations, and the invitations that were redeemed by a machine that has not joined
// yet.
func (s *Service) ListInvitations(
	ctx context.Context, _ *sealanev1.ListInvitationsRequest,
) (*sealanev1.ListInvitationsResponse, error) {
	s.groups.Control.CatchUp(ctx)
	all, err := catalog.GetInvitations(s.groups.ControlState())
	slices.SortFunc(all, func(a, b catalog.Invitation) int { return cmp.Compare(a.Node, b.Node) })
	out := &sealanev1.ListInvitationsResponse{}
	now := s.groups.Control.Stamper.Stamp()
	for _, i := range all {
		if i.RedeemedAt() == 0 && now >= i.Expires {
			continue
		}
		out.Invitations = append(out.Invitations, &sealanev1.Invitation{
			NodeId:     i.Node,
			RedeemedAt: convert.Timestamp(i.RedeemedAt()),
			ExpiresAt:  convert.Timestamp(i.Expires),
		})
	}
	return out, err
}

// WithdrawInvitation ends the invitation of one node.
func (s *Service) WithdrawInvitation(
	ctx context.Context, m *sealanev1.WithdrawInvitationRequest,
) (*sealanev1.WithdrawInvitationResponse, error) {
	var c request.Checker
	checkNodeID(&c, m.GetNodeId())
	c.Reason(m.GetReason())
	if err := s.reader.BeginAccessChange(ctx, &c); err != nil {
		return nil, err
	}
	all, err := catalog.GetInvitations(s.groups.ControlState())
	if err != nil {
		return nil, err
	}
	r, err := s.groups.Control.Do(ctx, &catalog.WithdrawInvitation{Node: m.GetNodeId()})
	out := &sealanev1.WithdrawInvitationResponse{Unchanged: !r.Changed}
	if slices.ContainsFunc(all, func(i catalog.Invitation) bool {
		return i.Node == m.GetNodeId() && i.RedeemedAt() != 0
	}) {
		out.Warnings = []string{"a host has redeemed the token, and has the cluster's keys; " +
			"unless its files were wiped, replace them with `sealane cluster rotate-keys --authority --reason TEXT`"}
	}
	return out, err
}
