package clusterapi

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/config"
	"github.com/sealane/sealane/server/internal/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// CreateInvitation makes a token for one new node.
func (s *Service) CreateInvitation(ctx context.Context, m *sealanev1.CreateInvitationRequest) (*sealanev1.CreateInvitationResponse, error) {
	var c request.Checker
	if !config.ValidNodeID(m.GetNodeId()) || m.GetNodeId() == config.JoinName {
		c.Fail("node_id", "must be 1 to 63 of a-z, A-Z, 0-9, '.', '_' and '-', beginning with a letter or digit, and not %q", config.JoinName)
	}
	if m.GetReason() != "" {
		c.Reason(m.GetReason())
	}
	if err := c.Err(); err != nil {
		return nil, apierr.Response(err)
	}
	if err := s.upgrader.Require(ctx, rules.MemberKeys, "an invitation"); err != nil {
		return nil, apierr.Response(err)
	}
	token, expires, err := s.gate.Invite(ctx, m.GetNodeId())
	return apierr.Respond(&sealanev1.CreateInvitationResponse{Token: token, ExpiresAt: timestamppb.New(expires)}, err)
}
