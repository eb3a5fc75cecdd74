package accessapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/service/sendstatus"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// GetNamespace returns a namespace and its resource usage. A tenant can read only its own namespace, and does not see
// the description, labels and audit records that the platform keeps on it.
func (s *Service) GetNamespace(
	ctx context.Context, m *sealanev1.GetNamespaceRequest,
) (*sealanev1.GetNamespaceResponse, error) {
	name := m.GetName()
	var c request.Checker
	c.Object("name", name)
	if c.Err() != nil {
		return nil, c.Err()
	}
	caller := access.From(ctx)
	inFile := s.callers.FileNamespaces()
	manages := caller.May(access.Anywhere|access.Cluster) == nil
	s.groups.Control.CatchUp(ctx)
	n, ok, err := catalog.GetNamespace(s.groups.ControlState(), name)
	if err != nil {
		return nil, err
	}
	// Another tenant's namespace is reported as not found, so that the error does not reveal that it exists.
	if !manages && name != caller.Namespace || !ok && !slices.Contains(inFile, name) {
		return nil, fmt.Errorf("%w: %q", catalog.ErrNamespaceNotFound, name)
	}
	n.Name = name
	platform, err := s.others.Definitions.Platform()
	if err != nil {
		return nil, err
	}
	out := s.namespaceOf(&n, inFile)
	out.DeletionGrace = durationpb.New(definitions.DeletionGrace(platform.Settings))
	if !manages {
		out = &sealanev1.Namespace{Name: name, Active: out.Active, Quota: out.Quota, ExternalId: out.ExternalId}
	} else if err := s.others.DescribeDeletion(ctx, out); err != nil {
		return nil, err
	}
	out.Stops = sendstatus.For(ctx, s.groups).Namespace(name)
	out.Use, err = s.useOf(ctx, &n)
	return &sealanev1.GetNamespaceResponse{Namespace: out}, err
}

func (s *Service) useOf(ctx context.Context, n *catalog.Namespace) (*sealanev1.NamespaceUse, error) {
	use := &sealanev1.NamespaceUse{}
	for r, field := range map[catalog.Resource]*uint32{
		catalog.ResourceDestinations:  &use.Destinations,
		catalog.ResourceStreams:       &use.Streams,
		catalog.ResourcePartitions:    &use.Partitions,
		catalog.ResourceSubscriptions: &use.Subscriptions,
	} {
		count, err := catalog.Count(s.groups.ControlState(), n.Name, r)
		if err != nil {
			return nil, err
		}
		*field = uint32(count)
	}
	if bytes, err := s.others.Meter.StoredBytes(ctx, n.Name); err == nil {
		use.StoredBytes = &bytes
	}
	if n.Quota.MessagesPerSecond.Set {
		use.MessagesPerSecond = new(s.others.Intake.Rate(n))
	}
	return use, nil
}

// DeleteNamespace deletes a namespace by a control operation.
func (s *Service) DeleteNamespace(
	ctx context.Context, m *sealanev1.DeleteNamespaceRequest,
) (*sealanev1.DeleteNamespaceResponse, error) {
	out, err := s.others.Control.CreateOperation(ctx, &sealanev1.CreateOperationRequest{
		OperationId: cmp.Or(m.GetOperationId(), fmt.Sprintf("delete-%016x", process.RandomID())),
		Reason:      cmp.Or(m.GetReason(), "no reason was given"),
		Parameters: &sealanev1.CreateOperationRequest_DeleteNamespace{
			DeleteNamespace: &sealanev1.DeleteNamespace{Namespace: m.GetName(), Now: m.GetNow()},
		},
	})
	return &sealanev1.DeleteNamespaceResponse{Operation: out.GetOperation()}, err
}

// ReusePause is how long the name of a deleted namespace cannot be used again. It equals the longest time that a
// proposal may wait for a leader, so that a message sent to the old namespace cannot be accepted in the new one.
const ReusePause = 5 * time.Second

// awaitReuse blocks until ReusePause has passed since a namespace with this name was deleted.
func (s *Service) awaitReuse(ctx context.Context, name string) error {
	at, err := catalog.DeletedAt(s.groups.ControlState(), name)
	if err != nil {
		return err
	}
	if at == 0 {
		return nil
	}
	return wait.Pause(ctx, s.others.ReusePause-max(time.Since(time.Unix(0, int64(at))), 0))
}
