package cluster

import (
	"context"
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
)

// A cluster is founded at the oldest apply version, and so with three replicas. The setting replicas takes effect
// through a set_replicas operation once the cluster has been raised. It does so only if no such operation was ever
// registered, so a restart never undoes an operator's change.

// firstReplicasID is the ID of that operation. All nodes use the same, so only the first of them registers it.
const firstReplicasID = "/replicas-at-founding"

// applyReplicas gives the cluster the configured number of replicas, and returns when that needs nothing more.
func (mb *Member) applyReplicas(ctx context.Context) {
	for mb.cfg.Replicas != 0 && wait.Idle(ctx, nil, group.FollowEvery) {
		done, err := mb.tryReplicas(ctx)
		if done {
			return
		}
		if err != nil && ctx.Err() == nil {
			mb.log.Debug("the setting replicas is not applied yet", "error", err)
		}
	}
}

func (mb *Member) tryReplicas(ctx context.Context) (done bool, err error) {
	settled := func() (bool, error) {
		c, _, err := catalog.GetCluster(mb.groups.Control.State)
		return err == nil && (c.ReplicasSet || c.ReplicationFactor == mb.cfg.Replicas), err
	}
	if done, err := settled(); done || err != nil {
		return done, err
	}
	if err := mb.groups.Control.Refresh(ctx); err != nil {
		return false, err
	}
	if done, err := settled(); done || err != nil {
		return done, err
	}
	params := catalog.OperationParams{Count: mb.cfg.Replicas}
	actor := "node " + mb.cfg.NodeID
	op := catalog.NewClusterOperation(firstReplicasID, controlops.SetReplicas, params, actor, "the setting replicas")
	_, err = mb.groups.Control.Do(ctx, op)
	return err == nil, err
}

// ignoredReplicas returns a warning if the cluster does not have the configured number of replicas, and will not soon.
func (mb *Member) ignoredReplicas() string {
	c, _, err := catalog.GetCluster(mb.groups.Control.State)
	if err != nil || mb.cfg.Replicas == 0 || mb.cfg.Replicas == c.ReplicationFactor || !c.ReplicasSet {
		return ""
	}
	return fmt.Sprintf("replicas is ignored: the cluster was set to %d; run `sealane cluster set-replicas %d "+
		"--reason TEXT`, or else correct the setting", c.ReplicationFactor, mb.cfg.Replicas)
}
