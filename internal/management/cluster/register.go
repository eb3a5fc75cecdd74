package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/logcodec"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// The control group's record of a node holds its address and its current process. Nobody calls a node that restarts at
// another address until that record is updated, and the node's own state may be too incomplete or too old to locate the
// others. So it registers through any node that it can reach.

// info returns this node's record for the control group.
func (mb *Member) info() catalog.Node {
	return catalog.Node{
		ID:          mb.cfg.NodeID,
		Replica:     mb.proc.Replica,
		PeerAddress: mb.peers.Address(),
		Version:     mb.proc.Version,
		Boot:        mb.proc.Boot,
		LogVersion:  logcodec.Version,
		GRPCAddress: mb.addresses.GRPC,
		HTTPAddress: mb.addresses.HTTP,
		Zone:        mb.cfg.Zone,
		Key:         mb.Key,
	}
}

// hasRule reports whether the control group's apply version is known to include a rule.
func (mb *Member) hasRule(rule rules.Rule) bool {
	cluster, _, err := catalog.GetCluster(mb.groups.Control.State)
	return err == nil && rules.Version(cluster.ApplyVersion).Has(rule)
}

// Register records a node's process in the control group. It leaves out the zone and the member key until the cluster
// has been raised, so that an old cluster can still go back to its release. The node then registers again.
//
// index is the log index of the registration, or 0 if the cluster's apply version has no vouchers.
func (mb *Member) Register(ctx context.Context, node catalog.Node) (index uint64, err error) {
	if !mb.hasRule(rules.Vouchers) {
		// The local state may merely be stale and show an old apply version. The command would then erase a recorded
		// zone, or skip the check of the invitation, so catch up first.
		if err := mb.groups.Control.Refresh(ctx); err != nil {
			return 0, err
		}
	}
	if !mb.hasRule(rules.Zones) {
		node.Zone = ""
	}
	if !mb.hasRule(rules.MemberKeys) {
		node.Key = ""
	}
	needsInvitation := mb.cfg.CredentialsDir != "" && mb.hasRule(rules.EndedInvitations)
	r, err := mb.groups.Control.Do(ctx, &catalog.RegisterNode{Node: node, NeedsInvitation: needsInvitation})
	if err != nil || !mb.hasRule(rules.Vouchers) {
		return 0, err
	}
	return r.Index, nil
}

// stayRegistered runs keepRegistered in the background, because it may have to wait for the control group.
func (mb *Member) stayRegistered() {
	mb.registering.Do(func() {
		mb.proc.Background.Go(func() {
			for {
				mb.keepRegistered(mb.proc.Running)
				if !wait.Idle(mb.proc.Running, nil, group.FollowEvery) {
					return
				}
			}
		})
	})
}

// keepRegistered registers this process whenever the control group's record does not match it.
func (mb *Member) keepRegistered(ctx context.Context) {
	self := mb.info()
	have, ok, err := catalog.GetNode(mb.groups.Control.State, self.ID)
	removed, removedErr := catalog.WasRemoved(mb.groups.Control.State, mb.proc.Replica)
	mine := ok && have.Replica == mb.proc.Replica
	switch {
	case errors.Is(errors.Join(err, removedErr), apierr.ErrNoReplica):
		// This node's record cannot be read: the local control replica is quarantined, and no other replica answers.
		// Register anyway, since doing so twice is harmless.
	case err != nil || removedErr != nil:
		mb.proc.Fail(errors.Join(err, removedErr))
		return
	case removed:
		mb.proc.Fail(fmt.Errorf("%w: %s", apierr.ErrRemoved, mb.proc.Replica))
		return
	case mine && slices.Contains(have.PastBoots[:], mb.proc.Boot):
		// A newer process has registered with the same replica ID, so this process must stop.
		mb.proc.Fail(fmt.Errorf("%w: process %016x", apierr.ErrTwoProcesses, have.Boot))
		return
	case mine && mb.upToDate(&have, &self):
		return
	}
	if err := mb.tryRegister(ctx, self); err != nil && ctx.Err() == nil {
		mb.proc.Fail(err)
	}
}

// upToDate reports whether registering again would leave this node's record as it is.
func (mb *Member) upToDate(have, self *catalog.Node) bool {
	return have.Boot == self.Boot && have.PeerAddress == self.PeerAddress && have.GRPCAddress == self.GRPCAddress &&
		have.HTTPAddress == self.HTTPAddress && (have.Zone == self.Zone || !mb.hasRule(rules.Zones)) &&
		(have.Key == self.Key || !mb.hasRule(rules.MemberKeys))
}

// tryRegister registers this process with the control group's leader, or through another node if no leader is known or
// reachable. It returns only errors that a retry cannot fix.
func (mb *Member) tryRegister(ctx context.Context, self catalog.Node) error {
	if mb.groups.Control.Ref.Leader() != "" {
		bounded, cancel := context.WithTimeout(ctx, group.RefreshWait)
		defer cancel()
		_, err := mb.Register(bounded, self)
		if err == nil {
			return nil
		}
		if permanent := mb.permanentError(apierr.Response(err)); permanent != nil {
			return permanent
		}
	}
	for _, node := range mb.peers.Known() {
		err := mb.registerThrough(ctx, node)
		if err == nil || ctx.Err() != nil {
			return nil
		}
		if expelled := mb.peers.Expelled(node, err); expelled != nil {
			return expelled
		}
		if permanent := mb.permanentError(err); permanent != nil {
			return fmt.Errorf("%w (as %s says)", permanent, nameOf(node, mb.cfg.Join))
		}
		mb.log.Debug("registering through a node failed", "peer", node, "error", err)
	}
	return nil
}

// nameOf describes a node for an error message. The node at the join address is described by that address, since its ID
// is unknown.
func nameOf(node, join string) string {
	if node == config.JoinName {
		return "the node at " + join
	}
	return "node " + node
}

// registerThrough asks another node, which may be config.JoinName, to register this one. The answer identifies the
// cluster and gives the addresses of its nodes.
func (mb *Member) registerThrough(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, group.RefreshWait+askTimeout)
	defer cancel()
	self := mb.info()
	answer, err := mb.peers.Client(node).Register(ctx, &peerv1.RegisterRequest{Node: NodeToPeer(&self)})
	if err != nil {
		return err
	}
	for _, recorded := range answer.GetNodes() {
		if recorded.GetReplica() == mb.proc.Replica && recorded.GetBoot() != mb.proc.Boot {
			return fmt.Errorf("%w: process %016x", apierr.ErrTwoProcesses, recorded.GetBoot())
		}
	}
	if slices.ContainsFunc(answer.GetNodes(), func(n *peerv1.NodeInfo) bool { return n.GetKey() != "" }) {
		// The members use member keys. Marking the data directory makes this node demand key proofs from now on,
		// although it has no control state yet.
		if err := mb.store.MarkFormat(uint32(rules.MemberKeys)); err != nil {
			return err
		}
	}
	if err := mb.store.SetNode(mb.cfg.NodeID, answer.GetIncarnation()); err != nil {
		return err
	}
	if err := mb.peers.RememberAdmission(answer); err != nil {
		return err
	}
	mb.proc.Incarnation.Store(answer.GetIncarnation())
	mb.peers.Learn(answer.GetNodes())
	return nil
}

// permanentError converts a refused registration into this node's error. It returns nil if a retry or another node may
// succeed.
func (mb *Member) permanentError(err error) error {
	if errors.Is(err, apierr.ErrTwoProcesses) {
		return err
	}
	if cause.Of(err).Code == cause.Removed {
		return fmt.Errorf("%w: %s", apierr.ErrRemoved, mb.proc.Replica)
	}
	st := status.Convert(err)
	switch apierr.ReasonOf(st) {
	case apierr.ReasonNodeRemoved:
		return fmt.Errorf("%w: %s", apierr.ErrRemoved, mb.proc.Replica)
	case apierr.ReasonNodeConflict:
		return fmt.Errorf("%w: %s; %s", apierr.ErrDirectoryLost, st.Message(), peers.LostAdvice(mb.cfg.NodeID))
	case apierr.ReasonTooManyNodes, apierr.ReasonInvalid, apierr.ReasonUpgradeRequired:
		return fmt.Errorf("%w: %s", apierr.ErrJoin, st.Message())
	}
	return nil
}

// confirmWait bounds a request whose answer the control group has to confirm.
const confirmWait = group.RefreshWait + askTimeout

// checkWithCallers asks the cluster members that have called this node, while it belongs to no cluster, whether they
// know its data directory. It returns an error if the node was removed, or if their control group records another
// directory under this node's ID. The directory was then wiped, and the node will never be admitted.
func (mb *Member) checkWithCallers(ctx context.Context) error {
	for _, node := range mb.peers.Callers() {
		_, err := mb.hello(ctx, node, confirmWait, &peerv1.HelloRequest{Confirm: true})
		if errors.Is(err, apierr.ErrDirectoryLost) || errors.Is(err, apierr.ErrRemoved) {
			return err
		}
	}
	return nil
}

// hello asks a node for its identity. It fails if that node reports this node as removed, or has recorded a different
// data directory under this node's ID.
func (mb *Member) hello(
	ctx context.Context, node string, within time.Duration, m *peerv1.HelloRequest,
) (*peerv1.HelloResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, config.ScaleTimeout(mb.cfg, within))
	defer cancel()
	hello, err := mb.peers.Hello(ctx, node, m)
	if cause.Of(err).Code == cause.Removed {
		return nil, fmt.Errorf("%w: node %s says so", apierr.ErrRemoved, node)
	}
	if err != nil {
		return nil, err
	}
	answer := hello.Answer
	if answer.GetRemoved() {
		return answer, fmt.Errorf("%w: node %s of cluster %016x says so", apierr.ErrRemoved, node,
			answer.GetIncarnation())
	}
	recorded := answer.GetRecordedReplica()
	if recorded != "" && recorded != mb.proc.Replica && answer.GetIncarnation() == 0 {
		return answer, fmt.Errorf("%w: node %s has begun to found the cluster with %s, and this directory is %s; "+
			"start it with the directory it had, or, if that is lost, "+
			"start all nodes of the new cluster with empty ones",
			apierr.ErrDirectoryLost, node, recorded, mb.proc.Replica)
	}
	if recorded != "" && recorded != mb.proc.Replica {
		return answer, fmt.Errorf("%w: node %s of cluster %016x knows %s, and this directory is %s; %s",
			apierr.ErrDirectoryLost, node,
			answer.GetIncarnation(), recorded, mb.proc.Replica, peers.LostAdvice(mb.cfg.NodeID))
	}
	return answer, nil
}

// NodeFromPeer converts a node's record from its wire form.
func NodeFromPeer(m *peerv1.NodeInfo) catalog.Node {
	return catalog.Node{
		ID:          m.GetId(),
		Replica:     m.GetReplica(),
		PeerAddress: m.GetPeerAddress(),
		GRPCAddress: m.GetGrpcAddress(),
		HTTPAddress: m.GetHttpAddress(),
		Version:     m.GetVersion(),
		Boot:        m.GetBoot(),
		LogVersion:  m.GetLogVersion(),
		Zone:        m.GetZone(),
		Key:         m.GetKey(),
	}
}

// NodeToPeer converts a node's record to its wire form.
func NodeToPeer(n *catalog.Node) *peerv1.NodeInfo {
	return &peerv1.NodeInfo{
		Id:          n.ID,
		Replica:     n.Replica,
		PeerAddress: n.PeerAddress,
		GrpcAddress: n.GRPCAddress,
		HttpAddress: n.HTTPAddress,
		Version:     n.Version,
		Boot:        n.Boot,
		LogVersion:  n.LogVersion,
		Zone:        n.Zone,
		Key:         n.Key,
	}
}
