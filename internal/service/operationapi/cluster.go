package operationapi

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
)

// Cluster operations are registered in the control group, and the membership driver on its leader carries them out step
// by step. CreateOperation returns the registered operation, which may not have finished.

// clusterParams reads the parameters of a cluster operation. A kind needs a case only if it has something to check or
// to convert; see parameters.go.
func (s *Service) clusterParams(
	ctx context.Context, kind controlops.Kind, given proto.Message,
) (p catalog.OperationParams, err error) {
	var c request.Checker
	prefix := kind.String() + "."
	store(&c, prefix, given, &p)
	switch given := given.(type) {
	case *sealanev1.AddNode:
		nodeID(&c, prefix+"node_id", p.Node)
		if problem := config.PeerAddressProblem(p.PeerAddress, s.cfg.TLSCert != ""); problem != "" {
			c.Fail(prefix+"peer_address", "%s", problem)
		}
	case *sealanev1.RemoveNode, *sealanev1.DrainNode, *sealanev1.ActivateNode:
		nodeID(&c, prefix+"node_id", p.Node)
	case *sealanev1.MoveReplica:
		s.readShard(&c, prefix, &given.Shard, &p)
		nodeID(&c, prefix+"from_node_id", p.From)
		nodeID(&c, prefix+"to_node_id", p.To)
	case *sealanev1.TransferLeadership:
		s.readShard(&c, prefix, &given.Shard, &p)
		if p.To != "" {
			nodeID(&c, prefix+"to_node_id", p.To)
		}
	case *sealanev1.Snapshot:
		s.readShard(&c, prefix, given.Shard, &p)
	case *sealanev1.VerifyDigests:
		s.readShard(&c, prefix, given.Shard, &p)
	case *sealanev1.RepairReplicas:
		s.readRepair(&c, given, &p)
	case *sealanev1.CancelOperation:
		checkOperationID(&c, prefix+"operation_id", p.Operation)
	case *sealanev1.ResumeCluster:
		p.Force = false // it only overrides checkResume, and was never part of the hash
	case *sealanev1.PauseNamespace, *sealanev1.ResumeNamespace, *sealanev1.RestoreNamespace:
		p.Force = false
		c.Object(prefix+"namespace", p.Namespace)
	case *sealanev1.RotateKeys:
		if p.Authority && s.controller.Custodian == nil {
			c.Fail(prefix+"authority", "is only for a cluster made by `sealane init`; "+
				"in this one, replace the files of --tls-ca, --tls-cert and --tls-key on each node")
		}
	case *sealanev1.ApplyEndpointDefaults:
		p.Namespace = rolloutNamespace(&c, access.From(ctx), given)
	case *sealanev1.AddShards:
		request.Between(&c, prefix+"to", &p.Count, 1, catalog.ShardLimit)
	case *sealanev1.SetReplicas:
		if p.Count != catalog.DefaultReplicationFactor && p.Count != catalog.MaxReplicationFactor {
			c.Fail(prefix+"replicas", "is %d, want 3 or 5", p.Count)
		}
	}
	return p, c.Err()
}

func nodeID(c *request.Checker, field, id string) {
	if !config.ValidNodeID(id) {
		c.Fail(field, "must be a node id: 1 to 63 of a-z, A-Z, 0-9, '.', '_' and '-', beginning with a letter or digit")
	}
}

// readShard sets the group that an operation works on. Without a number, the operation works on all shards.
func (s *Service) readShard(c *request.Checker, prefix string, number *uint32, p *catalog.OperationParams) {
	if number == nil {
		p.AllShards = true
		return
	}
	// After an error the number is left to the control group, which checks it when it registers the operation.
	if shards, err := s.groups.ShardsUpTo(*number); err == nil && int64(*number) >= int64(len(shards)) {
		c.Fail(prefix+"shard", "is %d, the cluster has shards 0 to %d", *number, len(shards)-1)
	}
	p.Group = group.Of(uint16(*number))
}

func (s *Service) readRepair(c *request.Checker, m *sealanev1.RepairReplicas, p *catalog.OperationParams) {
	const prefix = "repair_replicas."
	if !m.GetControlGroup() {
		s.readShard(c, prefix, m.Shard, p)
	} else if m.Shard != nil {
		c.Fail(prefix+"control_group", "cannot be combined with shard")
	}
	if p.From == "" {
		return
	}
	nodeID(c, prefix+"from_node_id", p.From)
	if p.AllShards {
		c.Fail(prefix+"from_node_id", "needs shard or control_group")
	}
}

// rolloutNamespace returns the namespace of an apply_endpoint_defaults, or "" for all. It selects all namespaces only
// if the request asks for that explicitly, because a rollout changes the requests that receivers get.
func rolloutNamespace(c *request.Checker, caller *access.Caller, m *sealanev1.ApplyEndpointDefaults) string {
	const prefix = "apply_endpoint_defaults."
	name := cmp.Or(m.GetNamespace(), caller.Namespace)
	visits := caller.Namespace != caller.Home()
	switch {
	case m.GetAllNamespaces() && (visits || m.GetNamespace() != ""):
		c.Fail(prefix+"all_namespaces", "is set, and the call names the one namespace %q", request.Clipped(name))
	case m.GetAllNamespaces():
		return ""
	case visits && name != caller.Namespace:
		c.Fail(prefix+"namespace", "is %q, and the call acts in %q", request.Clipped(name), caller.Namespace)
	default:
		c.Object(prefix+"namespace", name)
	}
	return name
}

// registerCluster registers a cluster operation and returns the registered operation.
func (s *Service) registerCluster(
	ctx context.Context, m *sealanev1.CreateOperationRequest,
) (*sealanev1.Operation, error) {
	kind, given := parametersOf(m)
	params, err := s.clusterParams(ctx, kind, given)
	if err != nil {
		return nil, err
	}
	id := m.GetOperationId()
	op := catalog.NewClusterOperation(registeredID(onCluster, id), kind, params, auth.ActorOf(ctx), m.GetReason())
	if op.Kind == controlops.CancelOperation {
		op.ID = registeredID(auth.NamespaceOf(ctx), id)
		if op.Params.Operation, err = s.mayCancel(ctx, params.Operation); err != nil {
			return nil, err
		}
	}
	if err := s.checkIDUnused(ctx, id, op.ID); err != nil {
		return nil, err
	}
	if op.Kind == controlops.UpgradeCluster {
		if err := s.beginUpgrade(ctx, op); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(s.checkNamespace(ctx, op), s.checkRepeat(ctx, op)); err != nil {
		return nil, err
	}
	warnings, err := s.checkResume(ctx, m, op)
	if err != nil {
		return nil, err
	}
	r, err := s.propose(ctx, op)
	if err != nil {
		return nil, err
	}
	if op.Kind == controlops.UpgradeCluster {
		// The upgrade takes only a moment, so wait for it: a script's next call may need the new apply version.
		if _, err := s.upgrader.Settle(ctx); err != nil {
			return nil, err
		}
	}
	if kind.Quick() {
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
	case op.Kind == controlops.RestoreNamespace:
		return s.mayRestoreNamespace(ctx, op.Params.Namespace)
	case op.Kind == controlops.ResumeNamespace:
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
	} else if o.Kind == controlops.ApplyEndpointDefaults || o.Kind.Sweeps() {
		needs |= access.Platform
	}
	return access.From(ctx).May(needs)
}
