package peerapi

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/certificate"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/quota"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/management/admission"
	"github.com/sealane/sealane/internal/management/cluster"
	"github.com/sealane/sealane/internal/mapping/outbound"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/replication/peer"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Service implements the PeerService, which the other nodes of the cluster call. The transport has already
// authenticated the caller.
type Service struct {
	peerv1.UnimplementedPeerServiceServer
	cfg      *config.Config
	proc     *process.Process
	space    *disk.Monitor
	peers    *peers.Peers
	groups   *group.Set
	reader   *read.Reader
	member   *cluster.Member
	upgrader *upgrade.Upgrader
	intake   *quota.Intake

	// Outbound tests connections to receivers on behalf of other nodes. It is nil in tests that replace the carrier.
	Outbound     *outbound.Carrier
	Gate         *admission.Gate
	Keeper       *admission.Keeper  // nil without credentials-dir
	Certificates *certificate.Files // nil without TLS
}

// New returns the service.
func New(
	proc *process.Process, space *disk.Monitor, others *peers.Peers, groups *group.Set, reader *read.Reader,
	member *cluster.Member,
	upgrader *upgrade.Upgrader, intake *quota.Intake,
) *Service {
	return &Service{
		cfg:      proc.Config,
		proc:     proc,
		space:    space,
		peers:    others,
		groups:   groups,
		reader:   reader,
		member:   member,
		upgrader: upgrader,
		intake:   intake,
	}
}

// Hello identifies this node to a peer. It also answers nodes that are not members yet, because bootstrapping and
// joining begin with this call.
func (s *Service) Hello(ctx context.Context, m *peerv1.HelloRequest) (*peerv1.HelloResponse, error) {
	if m.GetConfirm() {
		if s.groups.Control.Ref.Quarantined() {
			return nil, status.Error(codes.Unavailable, group.ErrQuarantined.Error())
		}
		if err := s.groups.Control.Refresh(ctx); err != nil {
			return nil, apierr.Response(err)
		}
	}
	out := &peerv1.HelloResponse{
		Node:            s.cfg.NodeID,
		Replica:         s.proc.Replica,
		Boot:            s.proc.Boot,
		Incarnation:     s.proc.Incarnation.Load(),
		Founded:         s.member.Founded(),
		WallUnixNanos:   int64(s.proc.Wall()),
		ClockGateClosed: s.proc.Stamper.State().GateClosed,
		Founding:        s.member.ToFound(),
		DiskLevel:       uint32(s.space.Level()),
	}
	out.Draining = s.proc.Draining.Load()
	out.BackupSchedule = s.proc.BackupSchedule.Load()
	out.Archive = s.proc.Archive.Load()
	out.Scrubbed = s.proc.Scrubbed.Load()
	if s.Certificates != nil {
		a := s.Certificates.Authorities()
		out.Authorities = &peerv1.Authorities{Issuers: a.Issuers, Trusted: a.Trusted}
	}
	if from, ok := peer.From(ctx); ok {
		if from.Incarnation != 0 {
			out.Vitals = s.peers.Vitals()
			out.FailedEntries = s.groups.FailedEntries()
			out.RefusedBy = s.peers.RefusedBy()
		}
		s.addCallerRecord(out, from)
		s.noteCaller(from, m)
	}
	for number, g := range s.groups.Refs() {
		if term := g.Term.Load(); term != 0 {
			out.Leads = append(out.Leads, &peerv1.LedGroup{Group: number, Term: term})
		}
	}
	return out, nil
}

// addCallerRecord adds the cluster's record of the calling node to a Hello response. During bootstrap, the record is
// the replica ID with which the control group was configured. A caller that now has a different replica ID learns from
// this that it has lost its data directory, and with it any Raft votes that it had cast.
func (s *Service) addCallerRecord(out *peerv1.HelloResponse, from peer.Peer) {
	if group := s.groups.Control.Ref.Local.Load(); out.Incarnation == 0 && group != nil {
		for _, replica := range group.Configured() {
			if catalog.NodeOf(replica) == from.Node {
				out.RecordedReplica = replica
			}
		}
		return
	}
	if s.groups.Control.Ref.Quarantined() {
		return // this replica's record may be wrong, and would make a healthy caller stop
	}
	if known, ok, err := catalog.GetNode(s.groups.Control.Local, from.Node); err == nil && ok &&
		known.State != catalog.NodeRemoved {
		out.RecordedReplica = known.Replica
		out.Superseded = known.Replica == from.Replica && slices.Contains(known.PastBoots[:], from.Boot)
	}
	if removed, err := catalog.WasRemoved(s.groups.Control.Local, from.Replica); err == nil {
		out.Removed = removed
	}
}

// noteCaller records what a Hello request says about its caller. Before the cluster is bootstrapped, it also checks
// that the founding nodes agree on their configuration.
func (s *Service) noteCaller(from peer.Peer, m *peerv1.HelloRequest) {
	if s.proc.Incarnation.Load() != 0 {
		s.learnAddress(from, m.GetPeerAddress())
		if m.GetPeerAddress() != "" { // a request without the address has no disk level either
			s.peers.NoteDisk(from.Node, m.GetDiskLevel())
			s.peers.RecordHello(from.Node, m)
		}
		return
	}
	if from.Incarnation != 0 && m.GetPeerAddress() != "" {
		s.peers.NoteCaller(from.Node, m.GetPeerAddress())
	}
	if err := s.member.CompareFounding(from.Node, m.GetFounding()); err != nil {
		s.peers.Disagree(err)
	}
	if m.GetGivesUp() != "" && config.Founders(s.cfg)[from.Node] != "" {
		s.peers.Disagree(fmt.Errorf("%w: %s", apierr.ErrFoundersDiffer, m.GetGivesUp()))
	}
}

// learnAddress accepts the address that a member reports for itself, without waiting for the control group to record
// it. Recording it needs a leader, and electing one may need this address.
func (s *Service) learnAddress(from peer.Peer, address string) {
	known, ok, err := catalog.GetNode(s.groups.Control.Local, from.Node)
	if err == nil && ok && known.Replica == from.Replica && !slices.Contains(known.PastBoots[:], from.Boot) {
		s.peers.Learn([]*peerv1.NodeInfo{{Id: from.Node, PeerAddress: address}})
	}
}

// Register records the calling node and its current address in the control group, and returns the cluster's nodes.
func (s *Service) Register(ctx context.Context, m *peerv1.RegisterRequest) (*peerv1.RegisterResponse, error) {
	from, ok := peer.From(ctx)
	if !ok || from.Node != m.GetNode().GetId() || from.Replica != m.GetNode().GetReplica() {
		return nil, status.Error(codes.PermissionDenied, "a node registers itself, and no other")
	}
	if s.proc.Incarnation.Load() == 0 {
		return nil, status.Error(codes.Unavailable, "this node belongs to no cluster yet")
	}
	if err := s.upgrader.CheckJoin(from); err != nil {
		return nil, apierr.Response(err)
	}
	node := cluster.NodeFromPeer(m.GetNode())
	if err := s.Gate.CheckRegistration(ctx, &node); err != nil {
		return nil, err
	}
	s.learnAddress(from, node.PeerAddress)
	index, err := s.member.Register(ctx, node)
	if err != nil {
		return nil, apierr.Response(err)
	}
	nodes, err := catalog.Nodes(s.groups.ControlState())
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	out := &peerv1.RegisterResponse{Incarnation: s.proc.Incarnation.Load(), Index: index}
	for i := range nodes {
		if nodes[i].State != catalog.NodeRemoved {
			out.Nodes = append(out.Nodes, cluster.NodeToPeer(&nodes[i]))
		}
	}
	if index != 0 && node.Key != "" {
		if out.Vouchers, err = s.Gate.Vouch(node.Key, index); err != nil {
			return nil, status.Error(codes.Internal, err.Error())
		}
	}
	return out, nil
}

// ReadIndex returns the log index that a read on another node must wait for.
func (s *Service) ReadIndex(ctx context.Context, m *peerv1.ReadIndexRequest) (*peerv1.ReadIndexResponse, error) {
	group, err := s.groups.Group(m.GetGroup())
	if err != nil {
		return nil, status.Error(codes.NotFound, err.Error())
	}
	if m.GetUnconfirmed() {
		// A new leader is ready only when its commit index covers the entries of earlier terms. The applied index is
		// too low, because a follower may show an entry to a reader before the leader has applied that entry.
		if now := group.Status(); now.Ready {
			return &peerv1.ReadIndexResponse{Index: now.CommitIndex}, nil
		}
	}
	index, err := group.ReadIndex(ctx)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &peerv1.ReadIndexResponse{Index: index}, nil
}

// Report returns the state of every Raft group on this node.
func (s *Service) Report(ctx context.Context, m *peerv1.ReportRequest) (*peerv1.ReportResponse, error) {
	if m.GetStop() == nil {
		return s.groups.ReportCounting(m.GetCount()), nil
	}
	if from, _ := peer.From(ctx); from.Incarnation == 0 {
		return nil, status.Error(codes.PermissionDenied, "only a member of the cluster can hold its groups")
	}
	return s.groups.ReportForStop(ctx, m.GetStop(), false), nil
}

// ChangeGroup performs one step of a cluster operation on this node's replica of a Raft group.
func (s *Service) ChangeGroup(ctx context.Context, m *peerv1.ChangeGroupRequest) (*peerv1.ChangeGroupResponse, error) {
	out, err := s.groups.ChangeGroup(ctx, m)
	if err != nil {
		code := codes.FailedPrecondition
		switch {
		case errors.Is(err, replication.ErrNotLeader):
			code = codes.Unavailable
		case errors.Is(err, group.ErrNoSuchGroup):
			code = codes.NotFound
		case ctx.Err() != nil:
			code = codes.DeadlineExceeded
		}
		return nil, cause.Status(code, err)
	}
	return out, nil
}

// MarkFormat records in this node's data directory the apply version to which the cluster is about to upgrade.
func (s *Service) MarkFormat(ctx context.Context, m *peerv1.MarkFormatRequest) (*peerv1.MarkFormatResponse, error) {
	if from, _ := peer.From(ctx); from.Incarnation == 0 {
		return nil, status.Error(codes.PermissionDenied, "only a member of the cluster can begin an upgrade")
	}
	if err := s.upgrader.Mark(m.GetVersion()); err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	return &peerv1.MarkFormatResponse{Replica: s.proc.Replica}, nil
}

// TryReceivers tests whether this node can connect to receivers that the calling node cannot reach.
func (s *Service) TryReceivers(
	ctx context.Context, m *peerv1.TryReceiversRequest,
) (*peerv1.TryReceiversResponse, error) {
	if from, _ := peer.From(ctx); from.Incarnation == 0 || s.Outbound == nil {
		return nil, status.Error(codes.PermissionDenied, "only a member of the cluster can have receivers tried")
	}
	answer, ok := s.Outbound.TryFor(ctx, m)
	if !ok {
		return nil, status.Error(codes.ResourceExhausted, "this node has just tried receivers for another")
	}
	return answer, nil
}
