package clusterapi

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/admission"
	"github.com/sealane/sealane/internal/management/survey"
	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/rules"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Service shows the cluster as this node sees it: its copy of the control group's state, and the reports of the nodes
// that it can reach.
type Service struct {
	sealanev1.UnimplementedClusterServiceServer
	cfg      *config.Config
	groups   *group.Set
	defs     *definitions.Cache
	reader   *read.Reader
	surveyor *survey.Surveyor
	meter    *usage.Meter
	gate     *admission.Gate
	upgrader *upgrade.Upgrader
	pinned   atomic.Pointer[pinRenewal]

	lock    chan struct{} // held during a survey; callers that arrive meanwhile share its result
	last    *sealanev1.Cluster
	at      time.Time
	applied uint64 // the control group's applied index when the survey in last began
}

// New returns the service.
func New(
	cfg *config.Config, groups *group.Set, defs *definitions.Cache, reader *read.Reader, surveyor *survey.Surveyor,
	meter *usage.Meter, gate *admission.Gate, upgrader *upgrade.Upgrader,
) *Service {
	return &Service{
		cfg:      cfg,
		groups:   groups,
		defs:     defs,
		reader:   reader,
		surveyor: surveyor,
		meter:    meter,
		gate:     gate,
		upgrader: upgrader,
		lock:     make(chan struct{}, 1),
	}
}

// surveyTTL is how long GetCluster reuses the result of a survey of the nodes. Clients call it every few seconds to
// find the leaders, and each survey sends a request to every node.
const surveyTTL = 500 * time.Millisecond

// GetCluster returns the status of the cluster's nodes and shards.
func (s *Service) GetCluster(
	ctx context.Context, m *sealanev1.GetClusterRequest,
) (out *sealanev1.GetClusterResponse, err error) {
	out = &sealanev1.GetClusterResponse{}
	if out.Cluster, err = s.describe(ctx); err != nil {
		return nil, err
	}
	if m.GetPreviewUpgrade() {
		out.UpgradeWarnings, err = s.upgradeWarnings(ctx, rules.Version(out.Cluster.ApplyVersion))
	}
	return out, err
}

func (s *Service) describe(ctx context.Context) (*sealanev1.Cluster, error) {
	// A caller that has just seen an operation end must not get an older status, so a cached survey of the nodes is
	// reused only if it began at or after this log index. The index is read before waiting for the lock, because it may
	// advance meanwhile, and each waiting caller could then need a survey of its own.
	seen := s.groups.Control.Group.Applied()
	select { // not a mutex: the holder waits for other nodes, and a caller must be able to give up
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s.last != nil && s.applied >= seen && time.Since(s.at) < surveyTTL {
		return redactForCaller(ctx, s.last), nil
	}
	applied := s.groups.Control.Group.Applied()
	out, err := s.surveyor.Describe(ctx)
	if err != nil {
		return nil, err
	}
	s.last = out
	s.at = time.Now()
	s.applied = applied
	return redactForCaller(ctx, out), nil
}

// redactForCaller hides information about other namespaces from callers who neither administer nor monitor the cluster.
// Every caller may see where the leaders are. Tenants do not see the peer addresses, which only nodes use.
func redactForCaller(ctx context.Context, c *sealanev1.Cluster) *sealanev1.Cluster {
	if access.From(ctx).May(access.Monitor|access.Cluster) == nil {
		return c
	}
	c = proto.CloneOf(c)
	c.Findings = nil // their causes name definitions, files and backup locations
	c.RecoveryPoint = nil
	tenant := access.From(ctx).Home() != catalog.DefaultNamespace
	for _, s := range c.GetShards() {
		s.Pending = 0
		s.UncertainAttempts = 0
	}
	for _, n := range c.GetNodes() {
		n.Disk = nil
		if tenant {
			n.PeerAddress = ""
		}
	}
	return c
}
