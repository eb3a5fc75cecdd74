package group

import (
	"errors"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/server/internal/apierr"
)

// A cluster that was restored from a backup is paused: no host leads, so that nothing is claimed, admitted, probed, exported, expired or removed,
// whoever leads the shards. The control group's state says so. It goes from paused to not paused once and never back, so that a node that has not heard
// of the end is late and not wrong.

// FollowPause lets the hosts of led shards begin once the control group says that the pause is over.
func (gs *Set) FollowPause() error {
	if !gs.Paused.Load() {
		return nil
	}
	c, _, err := catalog.GetCluster(gs.Control.State)
	if errors.Is(err, apierr.ErrNoReplica) {
		return nil // asked again in a moment
	}
	if err != nil || c.Paused {
		return err
	}
	gs.log.Info("the restored cluster was resumed", "incarnation", gs.Cluster.Incarnation)
	gs.Paused.Store(false)
	for r := range gs.Replicas() {
		r.resume()
	}
	return nil
}

// lead lets the host begin, unless the cluster is paused: then its term waits.
func (r *Replica) lead(term uint64) {
	r.leadership.Lock()
	defer r.leadership.Unlock()
	if r.paused() {
		r.waiting = term
		return
	}
	r.Host.Lead(term)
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
