package group

import (
	"context"
	"errors"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
)

// A cluster that was restored from a backup is paused until an operator resumes it. Shards elect leaders, but their
// Hosts, which do the delivering, do not start, so no message is claimed, admitted, probed, exported, expired or
// removed. The pause is recorded in the control group. Once ended it never returns, so a node that has not yet seen its
// end is merely late.
//
// A paused cluster may be a practice restore beside the live cluster, with that cluster's settings. So every background
// job that changes something outside the cluster must wait for the end of the pause too.

// AwaitResume waits until the cluster is not paused. It returns false if ctx ends first.
func (gs *Set) AwaitResume(ctx context.Context) bool {
	if !gs.AwaitsResume.Load() {
		return true
	}
	select {
	case <-gs.resumed:
		return true
	case <-ctx.Done():
		return false
	}
}

// hostsMustWait reports whether the shards' Hosts must wait: for the floor, or for the end of the pause.
func (gs *Set) hostsMustWait() bool { return gs.AwaitsResume.Load() || !gs.Serves() }

// StartHosts starts the Hosts of the shards that this node leads, once the control group says that the cluster has
// reached the floor and is not paused.
func (gs *Set) StartHosts() error {
	if !gs.hostsMustWait() {
		return nil
	}
	c, _, err := catalog.GetCluster(gs.Control.State)
	if errors.Is(err, apierr.ErrNoReplica) {
		return nil // the next call checks again
	}
	if err != nil {
		return err
	}
	gs.noteFloor(&c)
	if gs.AwaitsResume.Load() && !c.AwaitsResume {
		gs.log.Info("the restored cluster was resumed", "incarnation", gs.Cluster.Incarnation)
		gs.AwaitsResume.Store(false)
		close(gs.resumed)
	}
	if !gs.hostsMustWait() {
		for r := range gs.Replicas() {
			r.resume()
		}
	}
	return nil
}

// lead makes the shard's Host start delivering for a leadership term. While Hosts are held, or the replica is still
// being opened, it only remembers the term.
func (r *Replica) lead(term uint64) {
	r.leadership.Lock()
	defer r.leadership.Unlock()
	if r.mustWait() || !r.opened {
		r.waiting = term
		return
	}
	r.Host.Lead(term)
}

// finishOpening lets the Host lead. A group with one voter may elect it before the replica has the group to propose to.
func (r *Replica) finishOpening() {
	r.leadership.Lock()
	r.opened = true
	r.leadership.Unlock()
	if !r.mustWait() {
		r.resume()
	}
}

func (r *Replica) depose() {
	r.leadership.Lock()
	defer r.leadership.Unlock()
	r.waiting = 0
	r.Host.Depose()
}

func (r *Replica) resume() {
	r.leadership.Lock()
	defer r.leadership.Unlock()
	if r.waiting != 0 {
		r.Host.Lead(r.waiting)
		r.waiting = 0
	}
}
