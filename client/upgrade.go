package client

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/sealane/sealane/internal/contract/newfields"
	"github.com/sealane/sealane/internal/rules"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A node of the previous release silently ignores request fields that it does not know, so the client does not send it
// a request that uses such fields. A node that knows the fields decides for itself whether the cluster is ready for
// them. A still older node is not supported. It could ignore a namespace, a filter or a dry run, so it is sent none.

// newFieldsIn is a variable for the tests, because no field is new right after a release.
var newFieldsIn = newfields.In

// checkUnderstood refuses a request if the node would ignore a part of it.
func (c *Client) checkUnderstood(ctx context.Context, e *endpoint, request any) error {
	if !c.mayBeUnknown(request) {
		return nil
	}
	b, err := c.askBuild(ctx, e)
	if err != nil {
		c.noteResult(e, err)
		return err
	}
	return b.check(c.scope, request)
}

// mayBeUnknown reports whether a request must be checked before it is sent: if its namespace name is invalid, or if the
// cluster is not known to have the apply version that the request needs.
func (c *Client) mayBeUnknown(request any) bool {
	switch known := rules.Version(c.applyVersion.Load()); {
	case c.scope.named && !c.scope.valid:
		return true
	case known < rules.Floor && (c.scope.named || namesNamespace(request) || selectsData(request)):
		return true
	default:
		return known < rules.Newest && len(newFieldsIn(request)) > 0
	}
}

// namesNamespace reports whether a request has a message or an entry with a namespace of its own.
func namesNamespace(request any) bool {
	switch m := request.(type) {
	case *sealanev1.SubmitRequest:
		return m != nil && m.Namespace != nil
	case *sealanev1.PublishRequest:
		return m != nil && m.Namespace != nil
	case *sealanev1.SubmitBatchRequest:
		return slices.ContainsFunc(m.GetMessages(), func(r *sealanev1.SubmitRequest) bool { return namesNamespace(r) })
	case *sealanev1.PublishBatchRequest:
		return slices.ContainsFunc(m.GetEntries(), func(r *sealanev1.PublishRequest) bool { return namesNamespace(r) })
	}
	return false
}

// selectsData reports whether a request removes or repeats the messages that its fields select.
func selectsData(request any) bool {
	m, _ := request.(*sealanev1.CreateOperationRequest)
	return m.GetPurge() != nil || m.GetAbandonExport() != nil || m.GetReplay() != nil || m.GetRecover() != nil ||
		m.GetCancelMessages() != nil || m.GetSeek() != nil
}

// nodeBuild is the highest apply version that a node's binary supports.
type nodeBuild struct {
	node    string
	version rules.Version
}

func (c *Client) askBuild(ctx context.Context, e *endpoint) (*nodeBuild, error) {
	resp, err := sealanev1.NewClusterServiceClient(e.link).GetCluster(ctx, &sealanev1.GetClusterRequest{})
	if err != nil {
		return nil, err
	}
	cluster := resp.GetCluster()
	b := &nodeBuild{node: cluster.GetAnsweredBy(), version: rules.Version(cluster.GetApplyVersion())}
	c.applyVersion.Store(cluster.GetApplyVersion())
	for _, n := range cluster.GetNodes() {
		if n.GetId() == b.node {
			b.version = max(b.version, rules.Version(n.GetMaxApplyVersion()))
		}
	}
	return b, nil
}

// check returns UPGRADE_REQUIRED if the request has fields that the binary does not know.
func (b *nodeBuild) check(in scope, request any) error {
	if err := in.check(request); err != nil {
		return err
	}
	if b.version < rules.Floor {
		return refusedHere(request, codes.FailedPrecondition, "UPGRADE_REQUIRED",
			fmt.Sprintf("node %s runs a release before 0.%d, so use the CLI or the client of that release; "+
				"nothing was sent", b.node, rules.Floor))
	}
	fields := newFieldsIn(request)
	if b.version >= rules.Newest || len(fields) == 0 {
		return nil
	}
	return refusedHere(request, codes.FailedPrecondition, "UPGRADE_REQUIRED",
		fmt.Sprintf("node %s runs an older binary that does not know %s; nothing was sent", b.node,
			strings.Join(fields, ", ")))
}

// refusedHere builds the error for a request that the client refuses to send, in the same form as a node's refusal.
func refusedHere(request any, code codes.Code, reason, text string) error {
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: reason, Domain: "sealane.io"}}
	switch request.(type) {
	case writeRequest, *sealanev1.SubmitBatchRequest, *sealanev1.PublishBatchRequest:
		details = append(details, &sealanev1.SubmitErrorDetail{Acceptance: sealanev1.Acceptance_NOT_ACCEPTED})
	}
	st, err := status.New(code, text).WithDetails(details...)
	if err != nil {
		return err
	}
	return st.Err()
}

// refuseUnknown fails the items with fields that the call's node is too old to know, and returns the other items.
func (k *streamCall) refuseUnknown(batch []*item) ([]*item, error) {
	if !slices.ContainsFunc(batch, func(it *item) bool { return it.mayBeUnknown }) {
		return batch, nil
	}
	if k.build == nil {
		build, err := k.s.client.askBuild(k.ctx, k.e)
		if err != nil {
			return nil, err
		}
		k.build = build
	}
	var understood []*item
	var refusals []writeResult
	for _, it := range batch {
		if err := k.build.check(k.s.client.scope, it.req); err != nil {
			refusals = append(refusals, writeResult{sequence: it.number, refusal: err})
		} else {
			understood = append(understood, it)
		}
	}
	if len(refusals) > 0 {
		k.answer(refusals)
	}
	return understood, nil
}
