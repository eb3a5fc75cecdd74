package operationapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/shard/record"
)

// Cluster operations are registered in the control group, and the membership driver on its leader carries them out step
// by step. CreateOperation returns the registered operation, which may not have finished.

// clusterOperation converts a request for a cluster operation to the command that registers it. It returns false if the
// request is for another kind of operation.
func (s *Service) clusterOperation(
	ctx context.Context, m *sealanev1.CreateOperationRequest,
) (*catalog.RegisterOperation, bool, error) {
	op := &catalog.RegisterOperation{ID: m.GetOperationId(), Actor: "", Reason: m.GetReason()}
	var c request.Checker
	node := func(field, id string) string { return nodeID(&c, field, id) }
	group := func(field string, number uint32) uint32 { return s.shardGroup(&c, field, number) }
	some := func(field string, number *uint32) (uint32, bool) {
		if number == nil {
			return 0, true
		}
		return group(field, *number), false
	}
	onNamespace := func(kind catalog.OperationKind, name string) {
		op.Kind = kind
		op.Params.Namespace = name
		c.Object(kind.String()+".namespace", name)
	}
	switch p := m.GetParameters().(type) {
	case *sealanev1.CreateOperationRequest_AddNode:
		op.Kind = catalog.AddNode
		op.Params = catalog.OperationParams{
			Node:        node("add_node.node_id", p.AddNode.GetNodeId()),
			PeerAddress: p.AddNode.GetPeerAddress(),
		}
		if problem := config.PeerAddressProblem(op.Params.PeerAddress, s.cfg.TLSCert != ""); problem != "" {
			c.Fail("add_node.peer_address", "%s", problem)
		}
	case *sealanev1.CreateOperationRequest_RemoveNode:
		op.Kind = catalog.RemoveNode
		op.Params = catalog.OperationParams{
			Node: node("remove_node.node_id", p.RemoveNode.GetNodeId()),
			Gone: p.RemoveNode.GetGone(),
		}
	case *sealanev1.CreateOperationRequest_MoveReplica:
		op.Kind = catalog.MoveReplica
		op.Params = catalog.OperationParams{
			Group: group("move_replica.shard", p.MoveReplica.GetShard()),
			From:  node("move_replica.from_node_id", p.MoveReplica.GetFromNodeId()),
			To:    node("move_replica.to_node_id", p.MoveReplica.GetToNodeId()),
		}
	case *sealanev1.CreateOperationRequest_TransferLeadership:
		op.Kind = catalog.TransferLeadership
		op.Params = catalog.OperationParams{Group: group("transfer_leadership.shard", p.TransferLeadership.GetShard())}
		if to := p.TransferLeadership.GetToNodeId(); to != "" {
			op.Params.To = node("transfer_leadership.to_node_id", to)
		}
	case *sealanev1.CreateOperationRequest_Snapshot:
		op.Kind = catalog.Snapshot
		op.Params.Group, op.Params.AllShards = some("snapshot.shard", p.Snapshot.Shard)
	case *sealanev1.CreateOperationRequest_VerifyDigests:
		op.Kind = catalog.VerifyDigests
		op.Params.Group, op.Params.AllShards = some("verify_digests.shard", p.VerifyDigests.Shard)
	case *sealanev1.CreateOperationRequest_DrainNode:
		op.Kind = catalog.DrainNode
		op.Params.Node = node("drain_node.node_id", p.DrainNode.GetNodeId())
	case *sealanev1.CreateOperationRequest_ActivateNode:
		op.Kind = catalog.ActivateNode
		op.Params.Node = node("activate_node.node_id", p.ActivateNode.GetNodeId())
	case *sealanev1.CreateOperationRequest_CancelOperation:
		op.Kind = catalog.CancelOperation
		op.Params.Operation = p.CancelOperation.GetOperationId()
		checkOperationID(&c, "cancel_operation.operation_id", op.Params.Operation)
	case *sealanev1.CreateOperationRequest_ResumeCluster:
		op.Kind = catalog.ResumeCluster
	case *sealanev1.CreateOperationRequest_PauseCluster:
		op.Kind = catalog.PauseCluster
	case *sealanev1.CreateOperationRequest_PauseNamespace:
		onNamespace(catalog.PauseNamespace, p.PauseNamespace.GetNamespace())
	case *sealanev1.CreateOperationRequest_ResumeNamespace:
		onNamespace(catalog.ResumeNamespace, p.ResumeNamespace.GetNamespace())
	case *sealanev1.CreateOperationRequest_RestoreNamespace:
		onNamespace(catalog.RestoreNamespace, p.RestoreNamespace.GetNamespace())
	case *sealanev1.CreateOperationRequest_UpgradeCluster:
		op.Kind = catalog.UpgradeCluster
	case *sealanev1.CreateOperationRequest_RepairReplicas:
		op.Kind = catalog.RepairReplicas
		op.Params = s.repairParams(&c, p.RepairReplicas)
	case *sealanev1.CreateOperationRequest_ResetClock:
		op.Kind = catalog.ResetClock
	case *sealanev1.CreateOperationRequest_RotateKeys:
		op.Kind = catalog.RotateKeys
		op.Params = s.rotateParams(&c, p.RotateKeys)
	case *sealanev1.CreateOperationRequest_ApplyEndpointDefaults:
		op.Kind = catalog.ApplyEndpointDefaults
		op.Params = defaultsParams(&c, access.From(ctx), p.ApplyEndpointDefaults)
	case *sealanev1.CreateOperationRequest_AddShards:
		op.Kind = catalog.AddShards
		op.Params.Count = p.AddShards.GetTo()
		request.Between(&c, "add_shards.to", &op.Params.Count, 1, catalog.ShardLimit)
	case *sealanev1.CreateOperationRequest_SetReplicas:
		op.Kind = catalog.SetReplicas
		op.Params.Count = p.SetReplicas.GetReplicas()
		if n := op.Params.Count; n != catalog.DefaultReplicationFactor && n != catalog.MaxReplicationFactor {
			c.Fail("set_replicas.replicas", "is %d, want 3 or 5", n)
		}
	default:
		return nil, false, nil
	}
	op.Hash = catalog.OperationHash(op.Kind, op.Params, op.Reason)
	return op, true, c.Err()
}

func nodeID(c *request.Checker, field, id string) string {
	if !config.ValidNodeID(id) {
		c.Fail(field, "must be a node id: 1 to 63 of a-z, A-Z, 0-9, '.', '_' and '-', beginning with a letter or digit")
	}
	return id
}

func (s *Service) shardGroup(c *request.Checker, field string, number uint32) uint32 {
	// After an error the number is left to the control group, which checks it when it registers the operation.
	if shards, err := s.groups.ShardsUpTo(number); err == nil && int64(number) >= int64(len(shards)) {
		c.Fail(field, "is %d, the cluster has shards 0 to %d", number, len(shards)-1)
		return 0
	}
	return group.Of(uint16(number))
}

func (s *Service) rotateParams(c *request.Checker, m *sealanev1.RotateKeys) catalog.OperationParams {
	if m.GetAuthority() && s.controller.Custodian == nil {
		c.Fail("rotate_keys.authority", "is only for a cluster made by `sealane init`; "+
			"in this one, replace the files of --tls-ca, --tls-cert and --tls-key on each node")
	}
	return catalog.OperationParams{Authority: m.GetAuthority()}
}

// defaultsParams reads the parameters of apply_endpoint_defaults. It selects all namespaces only if the request asks
// for that explicitly, because a rollout changes the requests that receivers get.
func defaultsParams(
	c *request.Checker, caller *access.Caller, m *sealanev1.ApplyEndpointDefaults,
) catalog.OperationParams {
	const prefix = "apply_endpoint_defaults."
	p := catalog.OperationParams{
		Namespace: cmp.Or(m.GetNamespace(), caller.Namespace), DryRun: m.GetDryRun(), Force: m.GetForce(),
	}
	visits := caller.Namespace != caller.Home()
	switch {
	case m.GetAllNamespaces() && (visits || m.GetNamespace() != ""):
		c.Fail(prefix+"all_namespaces", "is set, and the call names the one namespace %q", request.Clipped(p.Namespace))
	case m.GetAllNamespaces():
		p.Namespace = ""
	case visits && p.Namespace != caller.Namespace:
		c.Fail(prefix+"namespace", "is %q, and the call acts in %q", request.Clipped(p.Namespace), caller.Namespace)
	default:
		c.Object(prefix+"namespace", p.Namespace)
	}
	return p
}

// registerCluster registers a cluster operation and returns the registered operation.
func (s *Service) registerCluster(
	ctx context.Context, m *sealanev1.CreateOperationRequest, op *catalog.RegisterOperation,
) (*sealanev1.Operation, error) {
	id, of := op.ID, onCluster
	if op.Kind == catalog.CancelOperation {
		stored, err := s.mayCancel(ctx, op.Params.Operation)
		if err != nil {
			return nil, err
		}
		of = auth.NamespaceOf(ctx)
		op.Params.Operation = stored
	}
	op.ID = registeredID(of, id)
	op.Actor = auth.ActorOf(ctx)
	if err := s.checkIDUnused(ctx, id, op.ID); err != nil {
		return nil, err
	}
	if op.Kind == catalog.UpgradeCluster {
		if err := s.beginUpgrade(ctx, op); err != nil {
			return nil, err
		}
	}
	if err := s.checkNamespace(ctx, op); err != nil {
		return nil, err
	}
	warnings, err := s.checkResume(ctx, m, op)
	if err != nil {
		return nil, err
	}
	r, err := s.groups.Control.Do(ctx, op)
	if err != nil {
		return nil, err
	}
	s.controller.Poke()
	if r.Operation == nil {
		return nil, fmt.Errorf("%w: no receipt", catalog.ErrCorrupt)
	}
	if op.Kind == catalog.UpgradeCluster {
		// The upgrade takes only a moment, so wait for it: a script's next call may need the new apply version.
		if _, err := s.upgrader.Settle(ctx); err != nil {
			return nil, err
		}
	}
	quick := []catalog.OperationKind{catalog.UpgradeCluster, catalog.ApplyEndpointDefaults, catalog.ResumeCluster}
	if slices.Contains(quick, op.Kind) || r.Operation.ChangesPause {
		s.settle(ctx, op.ID)
		out, err := s.operation(ctx, id, false)
		if err == nil {
			out.Warnings = append(out.Warnings, warnings...)
		}
		return out, err
	}
	return s.show(r.Operation), nil
}

// checkNamespace checks the namespace that a cluster operation names, if any.
func (s *Service) checkNamespace(ctx context.Context, op *catalog.RegisterOperation) error {
	switch {
	case op.Params.Namespace == "":
		return nil
	case op.Kind == catalog.RestoreNamespace:
		return s.mayRestoreNamespace(ctx, op.Params.Namespace)
	case op.Kind == catalog.ResumeNamespace:
		s.groups.Control.CatchUp(ctx)
		// A paused namespace can be resumed even if it has since been removed from the principals file.
		if p, err := catalog.GetPause(s.groups.ControlState(), op.Params.Namespace); err != nil || p.Stops() {
			return err
		}
	}
	return s.namespaceExists(ctx, op.Params.Namespace)
}

// beginUpgrade raises the control group's apply version before the upgrade operation is registered, because the old
// version cannot record the operation. The raise cannot be undone, so a conflicting operation ID is refused first.
func (s *Service) beginUpgrade(ctx context.Context, op *catalog.RegisterOperation) error {
	s.groups.Control.CatchUp(ctx)
	earlier, known, err := catalog.GetOperation(s.groups.ControlState(), op.ID)
	switch {
	case err != nil:
		return err
	case known && earlier.Kind != op.Kind:
		return idConflict(&earlier)
	case known:
		return nil // the ID is taken; the control group decides whether this is a retry or a conflict
	}
	return s.upgrader.Begin(ctx, op.Actor, op.Reason)
}

// mayCancel checks that the caller may cancel an operation, and returns the ID under which the operation is registered.
func (s *Service) mayCancel(ctx context.Context, id string) (stored string, err error) {
	s.groups.Control.TryRefresh(ctx)
	o, ok, err := s.findOperation(ctx, id)
	if err != nil {
		return "", err
	}
	if !ok {
		return "", fmt.Errorf("%w: %s", catalog.ErrOperationNotFound, id)
	}
	return o.ID, checkCanceller(ctx, &o)
}

// checkCanceller checks the caller's roles for cancelling an operation. Operators and admins may cancel operations of
// their own namespace. Cluster operations need the role cluster, or the role platform for a rollout of endpoint
// defaults or a sweep of all namespaces. A customer cannot cancel an operation of the platform.
func checkCanceller(ctx context.Context, o *catalog.Operation) error {
	if w := cmp.Or(o.Work, o.Params.Each); w != nil && !access.From(ctx).MayUndo(w.Party, o.Actor) {
		return fmt.Errorf("%w: the provider has started this operation, and only the provider can cancel it",
			access.ErrRole)
	}
	needs := access.Cluster
	everywhere := access.From(ctx).Roles&(access.Anywhere|access.Cluster) == access.AllNamespaces
	if o.Work != nil || o.Kind.Sweeps() && (o.Params.Namespace != "" || everywhere) {
		needs = access.Operator | access.Admin
	} else if o.Kind == catalog.ApplyEndpointDefaults || o.Kind.Sweeps() {
		needs |= access.Platform
	}
	return access.From(ctx).May(needs)
}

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
	if o.Work != nil {
		out.Namespace = o.Work.Namespace
		out.Confirms = convert.PublicOperationID(o.Work.Confirms)
		setWorkParameters(out, o.Work)
	} else {
		setClusterParameters(out, o)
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

func setClusterParameters(out *sealanev1.Operation, o *catalog.Operation) {
	p := &o.Params
	var one *uint32
	number := uint32(0)
	if p.Group != catalog.ControlGroup {
		number = p.Group - 1
		if !p.AllShards {
			one = &number
		}
	}
	switch o.Kind {
	case catalog.AddNode:
		out.Parameters = &sealanev1.Operation_AddNode{AddNode: &sealanev1.AddNode{
			NodeId:      p.Node,
			PeerAddress: p.PeerAddress,
		}}
	case catalog.RemoveNode:
		out.Parameters = &sealanev1.Operation_RemoveNode{
			RemoveNode: &sealanev1.RemoveNode{NodeId: p.Node, Gone: p.Gone},
		}
	case catalog.MoveReplica:
		out.Parameters = &sealanev1.Operation_MoveReplica{MoveReplica: &sealanev1.MoveReplica{
			Shard:      number,
			FromNodeId: p.From,
			ToNodeId:   p.To,
		}}
	case catalog.TransferLeadership:
		out.Parameters = &sealanev1.Operation_TransferLeadership{TransferLeadership: &sealanev1.TransferLeadership{
			Shard:    number,
			ToNodeId: p.To,
		}}
	case catalog.Snapshot:
		out.Parameters = &sealanev1.Operation_Snapshot{Snapshot: &sealanev1.Snapshot{Shard: one}}
	case catalog.VerifyDigests:
		out.Parameters = &sealanev1.Operation_VerifyDigests{VerifyDigests: &sealanev1.VerifyDigests{Shard: one}}
	case catalog.DrainNode:
		out.Parameters = &sealanev1.Operation_DrainNode{DrainNode: &sealanev1.DrainNode{NodeId: p.Node}}
	case catalog.CancelOperation:
		out.Parameters = &sealanev1.Operation_CancelOperation{
			CancelOperation: &sealanev1.CancelOperation{OperationId: convert.PublicOperationID(p.Operation)},
		}
	case catalog.ActivateNode:
		out.Parameters = &sealanev1.Operation_ActivateNode{ActivateNode: &sealanev1.ActivateNode{NodeId: p.Node}}
	case catalog.UpgradeCluster:
		out.Parameters = &sealanev1.Operation_UpgradeCluster{UpgradeCluster: &sealanev1.UpgradeCluster{}}
	case catalog.RepairReplicas:
		out.Parameters = &sealanev1.Operation_RepairReplicas{RepairReplicas: &sealanev1.RepairReplicas{
			Shard:        one,
			ControlGroup: one == nil && !p.AllShards,
			FromNodeId:   p.From,
		}}
	case catalog.ResetClock:
		out.Parameters = &sealanev1.Operation_ResetClock{ResetClock: &sealanev1.ResetClock{}}
	case catalog.RotateKeys:
		out.Parameters = &sealanev1.Operation_RotateKeys{RotateKeys: &sealanev1.RotateKeys{Authority: p.Authority}}
	case catalog.ApplyEndpointDefaults:
		out.Parameters = &sealanev1.Operation_ApplyEndpointDefaults{
			ApplyEndpointDefaults: &sealanev1.ApplyEndpointDefaults{
				Namespace: p.Namespace, AllNamespaces: p.Namespace == "", DryRun: p.DryRun, Force: p.Force,
			},
		}
	case catalog.AddShards:
		out.Parameters = &sealanev1.Operation_AddShards{AddShards: &sealanev1.AddShards{To: p.Count}}
	case catalog.SetReplicas:
		out.Parameters = &sealanev1.Operation_SetReplicas{SetReplicas: &sealanev1.SetReplicas{Replicas: p.Count}}
	case catalog.ResumeCluster:
		out.Parameters = &sealanev1.Operation_ResumeCluster{ResumeCluster: &sealanev1.ResumeCluster{}}
	case catalog.PauseCluster:
		out.Parameters = &sealanev1.Operation_PauseCluster{PauseCluster: &sealanev1.PauseCluster{}}
	case catalog.PauseNamespace:
		out.Parameters = &sealanev1.Operation_PauseNamespace{
			PauseNamespace: &sealanev1.PauseNamespace{Namespace: p.Namespace},
		}
	case catalog.ResumeNamespace:
		out.Parameters = &sealanev1.Operation_ResumeNamespace{
			ResumeNamespace: &sealanev1.ResumeNamespace{Namespace: p.Namespace},
		}
	case catalog.SuspendNamespace:
		out.Parameters = &sealanev1.Operation_DeleteNamespace{
			DeleteNamespace: &sealanev1.DeleteNamespace{Namespace: p.Namespace, Grace: durationpb.New(p.Grace)},
		}
	case catalog.RestoreNamespace:
		out.Parameters = &sealanev1.Operation_RestoreNamespace{
			RestoreNamespace: &sealanev1.RestoreNamespace{Namespace: p.Namespace},
		}
	case catalog.CancelSweep, catalog.RecoverSweep:
		setSweepParameters(out, p)
	}
}
