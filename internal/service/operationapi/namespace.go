package operationapi

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// deleteNamespace registers the deletion of a namespace, or its suspension for a grace. Either is a
// cluster operation, so that its record outlives the namespace. The call waits for the other nodes to refuse the
// namespace's API keys, and logs the nodes that do not confirm.
func (s *Service) deleteNamespace(
	ctx context.Context, m *sealanev1.CreateOperationRequest,
) (*sealanev1.Operation, error) {
	caller := access.From(ctx)
	name := m.GetDeleteNamespace().GetNamespace()
	// The call may be acting in the very namespace that it deletes, and would lose its access when the deletion takes
	// effect. So switch back to the namespace of the caller's credential first.
	caller.Leave()
	stored := registeredID(onCluster, m.GetOperationId())
	if err := s.mayDeleteNamespace(ctx, name); err != nil {
		return nil, err
	}
	if err := s.checkIDUnused(ctx, m.GetOperationId(), stored); err != nil {
		return nil, err
	}
	// A suspension is hashed like a deletion, so a repeated request finds its operation even if the grace has changed.
	w := &controlops.Work{Kind: controlops.DeleteNamespace, Destination: name}
	op := catalog.NewWorkOperation(stored, w, caller.Name, m.GetReason())
	grace, err := s.graceOf(ctx, name, m.GetDeleteNamespace().GetNow())
	if err != nil {
		return nil, err
	}
	var warnings []string
	if grace > 0 {
		op.Kind = controlops.SuspendNamespace
		op.Params = catalog.OperationParams{Namespace: name, Grace: grace}
		op.Work = nil
	} else {
		warnings = s.warnOfWaiting(ctx, name)
	}
	r, err := s.propose(ctx, op)
	if err != nil {
		return nil, err
	}
	if err := s.checkStillDeleted(name, grace, r.Operation); err != nil {
		return nil, err
	}
	if r.Changed {
		behind, err := s.reader.NodesBehind(r.Index)
		s.proc.Log.Info("a namespace is being deleted", "namespace", name, "operation", m.GetOperationId(),
			"actor", caller.Name, "reason", m.GetReason(), "grace", grace, "not_confirmed_by", behind)
		if err != nil {
			return nil, err
		}
	}
	s.settle(ctx, r.Operation.ID)
	out, err := s.operation(ctx, convert.PublicOperationID(r.Operation.ID), true)
	if err == nil {
		out.Warnings = warnings
	}
	return out, err
}

// graceOf returns how long a namespace that is deleted now waits, or 0. A suspended namespace keeps its grace even if
// the platform no longer has one.
func (s *Service) graceOf(ctx context.Context, name string, now bool) (time.Duration, error) {
	n, _, err := catalog.GetNamespace(s.groups.ControlState(), name)
	switch {
	case err != nil || now || n.Deletion != "":
		return 0, err
	case n.Suspended():
		return n.Grace.Length, nil
	}
	platform, err := s.definitions.Platform()
	if err != nil {
		return 0, err
	}
	if platform.Settings.GetDeletionGrace() == nil && s.isEmpty(ctx, name) {
		return 0, nil
	}
	return definitions.DeletionGrace(platform.Settings), nil
}

// isEmpty reports whether a namespace is known to have no destination, subscription, undelivered message or entry.
func (s *Service) isEmpty(ctx context.Context, name string) bool {
	for _, resource := range []catalog.Resource{catalog.ResourceDestinations, catalog.ResourceSubscriptions} {
		if n, err := catalog.Count(s.groups.ControlState(), name, resource); n > 0 || err != nil {
			return false
		}
	}
	var has contents
	err := s.countContents(ctx, name, &has)
	return err == nil && has.waiting.Load()+has.failed.Load()+has.entries.Load() == 0
}

// contents counts a namespace's undelivered messages, and its stream entries.
type contents struct{ waiting, failed, entries atomic.Uint64 }

// countContents adds the contents of each shard of a namespace. A shard that cannot be read in time must not hold a
// deletion up, so it causes an error, and the counts are too low.
func (s *Service) countContents(ctx context.Context, name string, has *contents) error {
	ctx, cancel := context.WithTimeout(ctx, unrelayedCountTimeout)
	defer cancel()
	shards, err := s.reader.ShardsFor(ctx, name, "", read.Linearizable)
	if err != nil {
		return err
	}
	return wait.Each(shards, func(_ int, sh *group.Shard) error {
		return s.reader.Confirmed(ctx, sh, true, func(v *read.View) error {
			err := query.EachLane(v.State, name, func(l *record.LaneRecord) {
				dead, expired := l.Unreplayed()
				has.waiting.Add(l.Counts.Pending())
				has.failed.Add(dead + expired)
			})
			if err != nil {
				return err
			}
			return query.ScanPartitionsOf(v.State, name, func(p *record.Partition) (bool, error) {
				has.entries.Add(p.Len())
				return true, nil
			})
		})
	})
}

// warnOfWaiting returns a warning if the deletion of a namespace is about to remove undelivered messages.
func (s *Service) warnOfWaiting(ctx context.Context, name string) []string {
	var has contents
	_ = s.countContents(ctx, name, &has) // a count that is too low is better than none
	if has.waiting.Load()+has.failed.Load() == 0 {
		return nil
	}
	const text = "the deletion removes %d waiting and %d failed messages for good"
	return []string{fmt.Sprintf(text, has.waiting.Load(), has.failed.Load())}
}

// checkStillDeleted returns a conflict if op is an earlier operation with the same ID whose effect is not the one that
// was asked for. The request would otherwise appear to have deleted the present namespace.
func (s *Service) checkStillDeleted(name string, grace time.Duration, op *catalog.Operation) error {
	n, exists, err := catalog.GetNamespace(s.groups.ControlState(), name)
	var did string
	switch {
	case err != nil || !exists || !op.State.Done():
		return err
	case n.CreatedAt >= op.RegisteredAt:
		did = "deleted an earlier namespace %q; use another ID to delete the present one"
	case op.Kind != controlops.SuspendNamespace || n.Deletion != "" || n.Suspended() && grace > 0:
		return nil
	case n.Suspended():
		did = "suspended %q; use another ID to delete it now"
	default:
		did = "deleted %q, which was restored since; use another ID to delete it again"
	}
	return apierr.FieldError("operation_id", fmt.Errorf("%w: it "+did, catalog.ErrOperationConflict, name))
}

// mayRestoreNamespace refuses a caller who may not revoke the namespace's API keys, because a restore reactivates them.
func (s *Service) mayRestoreNamespace(ctx context.Context, name string) error {
	if err := s.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	return access.From(ctx).MayRevokeAll(s.groups.ControlState(), name)
}

// whyUndeletable says why a caller can never delete a namespace, or returns "".
func whyUndeletable(caller *access.Caller, name string) string {
	switch {
	case name == catalog.DefaultNamespace:
		return "is the default namespace, which cannot be deleted"
	case name == caller.Home():
		return "is the caller's own namespace"
	case caller.InFile(name):
		return "has callers in the file of principals; remove them there first"
	}
	return ""
}

// DescribeDeletion adds to a namespace what its deletion by the caller would do now.
func (s *Service) DescribeDeletion(ctx context.Context, n *sealanev1.Namespace) error {
	if whyUndeletable(access.From(ctx), n.Name) != "" || n.DeletionId != "" {
		return nil
	}
	grace, err := s.graceOf(ctx, n.Name, false)
	n.Deletable = true
	n.DeletedAtOnce = grace == 0
	return err
}

func (s *Service) mayDeleteNamespace(ctx context.Context, name string) error {
	const field = "delete_namespace.namespace"
	var c request.Checker
	caller := access.From(ctx)
	c.Object(field, name)
	if why := whyUndeletable(caller, name); why != "" {
		c.Fail(field, "%s", why)
	}
	if err := c.Err(); err != nil {
		return err
	}
	if err := s.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	return cmp.Or(caller.Still(), caller.MayRevokeAll(s.groups.ControlState(), name))
}

// namespaceExists returns an error for an unknown namespace. A pause or a rollout of endpoint defaults would
// otherwise succeed for a mistyped name.
func (s *Service) namespaceExists(ctx context.Context, name string) error {
	s.groups.Control.CatchUp(ctx)
	_, ok, err := catalog.GetNamespace(s.groups.ControlState(), name)
	if err == nil && !ok && name != catalog.DefaultNamespace && !access.From(ctx).InFile(name) {
		return fmt.Errorf("%w: %q", catalog.ErrNamespaceNotFound, name)
	}
	return err
}
