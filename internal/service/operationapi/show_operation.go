package operationapi

import (
	"strconv"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/shard/record"
)

// OperationOf converts a registered operation to its API form.
func OperationOf(o *catalog.Operation) *sealanev1.Operation {
	out := &sealanev1.Operation{
		OperationId:        convert.PublicOperationID(o.ID),
		Reason:             o.Reason,
		Actor:              o.Actor,
		State:              sealanev1.OperationState_Value(o.State),
		CanonicalSha256:    o.Hash,
		RegisteredAt:       convert.Timestamp(o.RegisteredAt),
		RegisteredPosition: "control:" + strconv.FormatUint(o.RegisteredIndex, 10),
		UpdatedAt:          convert.Timestamp(o.UpdatedAt),
		CompletedAt:        convert.Timestamp(o.CompletedAt),
	}
	switch {
	case !o.Kind.Known(): // it has no parameters
	case o.Work != nil:
		out.Namespace = o.Work.Namespace
		out.Confirms = convert.PublicOperationID(o.Work.Confirms)
		setWorkParameters(out, o.Work)
	case o.Kind.Sweeps():
		out.Namespace = o.Params.Namespace
		setWorkParameters(out, o.Params.Each)
	default:
		setClusterParameters(out, o.Kind, &o.Params)
	}
	for i := range o.Targets {
		t := operationTargetOf(&o.Targets[i])
		if o.Work != nil && t.State == sealanev1.TargetState_CANCELLED {
			t.Note = "" // a target that a restore has cancelled still stores what it waited for
		}
		out.Targets = append(out.Targets, t)
	}
	sum(out)
	showSkipped(out.Progress, o)
	if o.Kind.Sweeps() {
		out.Progress.Destinations = o.Targets[0].Sweep.Destinations
	}
	if o.State == catalog.OperationRejected && o.Work != nil {
		out.Error = out.Targets[0].Error
	} else if o.State == catalog.OperationRejected || o.State == catalog.OperationOutstanding ||
		o.State == catalog.OperationCancelled {
		out.Error = &spb.Status{Code: int32(codes.FailedPrecondition), Message: publicDetail(o.Detail)}
	}
	return out
}

// sum sets an operation's progress to the sum over its targets, the Raft groups that it acts on. The total
// stays 0 until every target has one. A finished target's total is the number of messages that it matched.
func sum(out *sealanev1.Operation) {
	p := &sealanev1.OperationProgress{
		MissedSkipped: out.GetProgress().GetMissedSkipped(),
		HeldCancelled: out.GetProgress().GetHeldCancelled(),
		HeldLeft:      out.GetProgress().GetHeldLeft(),
	}
	counted := true
	for _, t := range out.Targets {
		p.Matched += t.Progress.Matched
		p.Applied += t.Progress.Applied
		p.Skipped += t.Progress.Skipped
		p.Failed += t.Progress.Failed
		p.LeftInStreams += t.Progress.LeftInStreams
		if t.State == sealanev1.TargetState_COMPLETED || t.State == sealanev1.TargetState_REJECTED {
			t.Progress.Total = t.Progress.Matched
			t.Progress.TotalEstimated = false
		} else if t.Progress.Total == 0 {
			counted = false
		}
		p.Total += t.Progress.Total
		p.TotalEstimated = p.TotalEstimated || t.Progress.TotalEstimated
	}
	if !counted {
		p.Total = 0
		p.TotalEstimated = false
	}
	out.Progress = p
}

func operationTargetOf(t *catalog.OperationTarget) *sealanev1.OperationTarget {
	out := &sealanev1.OperationTarget{
		State:        sealanev1.TargetState_Value(t.State),
		Note:         t.Detail,
		ControlGroup: t.Group == catalog.ControlGroup,
		Progress: &sealanev1.OperationProgress{
			Matched: t.Matched,
			Applied: t.Applied,
			Skipped: t.Skipped,
			Failed:  t.Failed,
		},
	}
	if t.Group != catalog.ControlGroup {
		out.Shard = t.Group - 1
		out.EffectivePosition = convert.PositionText(uint16(out.Shard), t.FirstIndex)
		out.Position = convert.PositionText(uint16(out.Shard), t.LastIndex)
	}
	switch {
	case t.State == catalog.TargetRejected && t.Reason != "":
		out.Error = apierr.StatusOf(&record.Rejection{Reason: record.Reason(t.Reason), Detail: t.Detail}).Proto()
		out.Note = ""
	case t.State == catalog.TargetRejected:
		out.Error = &spb.Status{Code: int32(codes.FailedPrecondition), Message: t.Detail}
	}
	for _, r := range t.Replicas {
		out.Digests = append(out.Digests, &sealanev1.ReplicaDigest{
			NodeId:   catalog.NodeOf(r.Replica),
			Position: out.Position,
			Sha256:   r.Digest,
			State:    r.Result,
		})
	}
	return out
}
