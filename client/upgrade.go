package client

import (
	"cmp"
	"context"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/sealane/sealane/internal/newfields"
	"github.com/sealane/sealane/internal/rules"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkUnderstood keeps a request from a node of the first release if that node would ignore a part of it. Newer nodes
// decide for themselves, and an upgraded cluster has no older ones.
func (c *Client) checkUnderstood(ctx context.Context, e *endpoint, request any) error {
	if c.upgraded.Load() {
		return nil
	}
	fields := newfields.In(request)
	if len(fields) == 0 {
		return nil
	}
	resp, err := sealanev1.NewClusterServiceClient(e.link).GetCluster(ctx, &sealanev1.GetClusterRequest{})
	if err != nil {
		c.note(e, err)
		return err
	}
	if v := rules.Version(resp.GetCluster().GetApplyVersion()); v != 0 {
		c.upgraded.Store(v > rules.Oldest)
		return nil
	}
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: "UPGRADE_REQUIRED", Domain: "sealane.io"}}
	switch request.(type) {
	case *sealanev1.SubmitRequest, *sealanev1.SubmitBatchRequest:
		details = append(details, &sealanev1.SubmitErrorDetail{Acceptance: sealanev1.Acceptance_NOT_ACCEPTED})
	}
	st, err := status.Newf(codes.FailedPrecondition, "node %s runs an older binary that does not know %s; nothing was sent",
		resp.GetCluster().GetAnsweredBy(), strings.Join(fields, ", ")).WithDetails(details...)
	return cmp.Or(err, st.Err())
}
