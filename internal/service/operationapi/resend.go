package operationapi

import (
	"context"

	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/service/preflight"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxResendsChecked bounds the messages of a replay that are read for its warning.
const maxResendsChecked = 20

// warnOfResend says that a receiver may ignore the delivered messages that an operation sends again. The operation is
// valid either way, so a failed read only costs the warning.
func (s *Service) warnOfResend(ctx context.Context, m *sealanev1.CreateOperationRequest) []string {
	if !s.resendsWithSameID(ctx, m) {
		return nil
	}
	return []string{"a delivered message is sent again with the same webhook-id, so a receiver that drops repeated " +
		"IDs will ignore it; to have it processed again, publish or submit it anew"}
}

func (s *Service) resendsWithSameID(ctx context.Context, m *sealanev1.CreateOperationRequest) bool {
	if p := m.GetRecover(); p.GetIncludeDelivered() {
		if p.GetDestination() == "" {
			return true // every endpoint, and most keep their IDs
		}
		v, err := s.definitions.Destination(ctx, auth.NamespaceOf(ctx), p.GetDestination())
		return err == nil && convert.KeepsWebhookID(&v)
	}
	ids := m.GetReplay().GetMessageIds()
	if !m.GetReplay().GetAllowDuplicate() {
		return false // the replay of a delivered message is refused
	}
	for _, id := range ids[:min(len(ids), maxResendsChecked)] {
		if preflight.DeliveredWithStableID(ctx, s.reader, id) {
			return true
		}
	}
	return false
}
