package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/controlops/coordinator"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/management/membership"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/replication"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// driverPorts implement the interfaces through which the membership driver, which moves replicas and leaderships, and
// the coordinator of operations reach the control group, the nodes and the shards during one leadership term.
type driverPorts struct {
	*Controller
	term uint64
}

// errNotLeading stops both the coordinator and the driver.
var errNotLeading = fmt.Errorf("%w: %w", coordinator.ErrNotLeading, membership.ErrNotLeading)

func (p *driverPorts) leads() error {
	if p.groups.Control.Ref.Term.Load() != p.term {
		return errNotLeading
	}
	return nil
}

// Read lets fn read a view of the control group's state. This node leads, so the view has what this term has committed.
func (p *driverPorts) Read(_ context.Context, fn func(catalog.Reader) error) error {
	if err := p.leads(); err != nil {
		return err
	}
	s := p.groups.Control.Local.NewSnapshot()
	return errors.Join(fn(s), s.Close())
}

// Propose puts a command into the control group's log.
func (p *driverPorts) Propose(ctx context.Context, c catalog.Command) (catalog.Result, error) {
	if err := p.leads(); err != nil {
		return catalog.Result{}, err
	}
	r, err := p.groups.Control.Do(ctx, c)
	if err != nil && r.Err != nil {
		return r, nil // the command was rejected, and the driver reads why from r.Err
	}
	if errors.Is(err, replication.ErrNotLeader) {
		err = fmt.Errorf("%w: %w", errNotLeading, err)
	}
	return r, err
}

// Report asks a node for the state of its replicas, and returns it in the form that the membership planner reads.
func (p *driverPorts) Report(ctx context.Context, node catalog.Node) (plan.NodeView, error) {
	v := plan.NodeView{Node: node.ID, Replica: p.proc.Replica, Draining: p.proc.Draining.Load()}
	vitals := p.peers.Vitals()
	var report *peerv1.ReportResponse
	if node.ID == p.cfg.NodeID {
		report = p.groups.Report()
	} else {
		peer := p.peers.Client(node.ID)
		hello, err := peer.Hello(ctx, &peerv1.HelloRequest{})
		if err != nil {
			return v, apierr.PeerError(err)
		}
		v.Replica = hello.GetReplica()
		v.Draining = hello.GetDraining()
		vitals = hello.GetVitals()
		if report, err = peer.Report(ctx, &peerv1.ReportRequest{}); err != nil {
			return v, apierr.PeerError(err)
		}
	}
	if v.Replica != node.Replica {
		return v, fmt.Errorf("%w: it is %s, recorded is %s", apierr.ErrDirectoryLost, v.Replica, node.Replica)
	}
	v.Unfit = vitals.GetUnfit()
	v.Resting = vitals.GetResting()
	v.DiskLow = report.GetDisk().GetLevel() > 0
	for _, g := range report.GetGroups() {
		v.Groups = append(v.Groups, groupView(g))
	}
	for _, c := range report.GetContacts() {
		v.Contacts = append(v.Contacts, plan.Contact{
			Replica:  c.GetReplica(),
			Answered: c.GetAnswered(),
			Silent:   time.Duration(c.GetSilentMillis()) * time.Millisecond,
		})
	}
	return v, nil
}

// change sends a ChangeGroup request to a node, or handles it locally if that node is this node.
func (p *driverPorts) change(
	ctx context.Context, node string, m *peerv1.ChangeGroupRequest,
) (*peerv1.ChangeGroupResponse, error) {
	if node == p.cfg.NodeID {
		return p.groups.ChangeGroup(ctx, m)
	}
	out, err := p.peers.Client(node).ChangeGroup(ctx, m)
	if err != nil {
		return nil, cause.Of(err).Mark(apierr.PeerError(err))
	}
	return out, nil
}

// Change asks a node to change the membership or the leader of a Raft group.
func (p *driverPorts) Change(ctx context.Context, node string, group uint32, c membership.Change) error {
	kind, ok := changeKinds[c.Kind]
	if !ok {
		return fmt.Errorf("server: %s is no change of a group", c.Kind)
	}
	_, err := p.change(ctx, node, &peerv1.ChangeGroupRequest{
		Group:     group,
		Kind:      kind,
		Replica:   c.Replica,
		MembersAt: c.MembersAt,
	})
	return err
}

// Snapshot takes a snapshot on a node.
func (p *driverPorts) Snapshot(ctx context.Context, node string, group uint32) (uint64, error) {
	out, err := p.change(ctx, node, &peerv1.ChangeGroupRequest{
		Group: group,
		Kind:  peerv1.ChangeGroupRequest_KIND_SNAPSHOT,
	})
	return out.GetIndex(), err
}

// ResetClock asks a group's leader to set its clock back.
func (p *driverPorts) ResetClock(
	ctx context.Context, node string, group uint32, order uint64,
) (membership.ClockReset, error) {
	out, err := p.change(ctx, node, &peerv1.ChangeGroupRequest{
		Group: group, Kind: peerv1.ChangeGroupRequest_KIND_RESET_CLOCK, Index: order,
	})
	if err != nil {
		return membership.ClockReset{}, err
	}
	last := out.GetClockReset()
	if last == nil {
		return membership.ClockReset{}, membership.ErrClocksDisagree
	}
	return membership.ClockReset{
		Order:    last.GetOrder(),
		Index:    last.GetIndex(),
		By:       time.Duration(last.GetNanos()),
		UnderWay: last.GetUnderWay(),
	}, nil
}

// Digest appends an entry to a group's log at which every replica computes a digest of its state, and returns the
// entry's index.
func (p *driverPorts) Digest(ctx context.Context, node string, group uint32) (uint64, error) {
	out, err := p.change(ctx, node, &peerv1.ChangeGroupRequest{
		Group: group,
		Kind:  peerv1.ChangeGroupRequest_KIND_DIGEST,
	})
	return out.GetIndex(), err
}

// DigestAt reads the digest of one replica.
func (p *driverPorts) DigestAt(
	ctx context.Context, node string, group uint32, index uint64, background bool,
) (sum [32]byte, state replication.DigestState, err error) {
	out, err := p.change(ctx, node, &peerv1.ChangeGroupRequest{
		Group:      group,
		Kind:       peerv1.ChangeGroupRequest_KIND_DIGEST_AT,
		Index:      index,
		Background: background,
	})
	if err != nil {
		return sum, state, err
	}
	state, known := digestStates[out.GetDigestState()]
	if !known || state == replication.DigestDone && len(out.GetDigest()) != len(sum) {
		return sum, state, status.Errorf(codes.Internal, "a digest of %d bytes in state %q", len(out.GetDigest()),
			out.GetDigestState())
	}
	copy(sum[:], out.GetDigest())
	return sum, state, nil
}

func groupView(g *peerv1.GroupReport) plan.GroupView {
	v := plan.GroupView{
		Group:     g.GetGroup(),
		Term:      g.GetTerm(),
		Leads:     g.GetLeads(),
		MembersAt: g.GetConfigurationIndex(),
		Commit:    g.GetCommitIndex(),
		Applied:   g.GetAppliedIndex(),
		Failure:   g.GetFailure(),
		FailedAt:  g.GetFailedEntry().GetIndex(),
		Check:     checkOf(g.GetCheck()),
		Damaged:   group.CauseOf(g).IsDamage(),

		Hashed: g.GetDigestBytes(),
		Bytes:  g.GetStateBytes(),
	}
	for _, m := range g.GetMembers() {
		v.Members = append(v.Members, plan.Member{Replica: m.GetReplica(), Voter: m.GetVoter()})
	}
	return v
}

var changeKinds = map[plan.StepKind]peerv1.ChangeGroupRequest_Kind{
	plan.AddLearner: peerv1.ChangeGroupRequest_KIND_ADD_LEARNER, plan.Promote: peerv1.ChangeGroupRequest_KIND_PROMOTE,
	plan.Demote: peerv1.ChangeGroupRequest_KIND_DEMOTE, plan.RemoveMember: peerv1.ChangeGroupRequest_KIND_REMOVE,
	plan.TransferTo: peerv1.ChangeGroupRequest_KIND_TRANSFER,
}

var digestStates = map[string]replication.DigestState{
	replication.DigestPending.String(): replication.DigestPending,
	replication.DigestDone.String():    replication.DigestDone,
	replication.DigestSkipped.String(): replication.DigestSkipped,
	replication.DigestUnknown.String(): replication.DigestUnknown,
}
