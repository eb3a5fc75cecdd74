package reserve

import (
	"context"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/management/usage"
)

const (
	// The backlog is estimated again before writes at fastestWrites bytes a second could use up the free space above
	// the disk reserve. That pause is clamped between leastEstimates and mostEstimates, before restFactor applies.
	fastestWrites  = 1 << 30
	leastEstimates = 100 * time.Millisecond
	mostEstimates  = time.Minute
	// The pause after an estimate is at least restFactor times as long as the estimate took. That bounds the CPU time
	// of the estimates, which read every lane.
	restFactor = 30
)

// estimate is the number of bytes that delivering one shard's backlog will write, as of an applied log index.
type estimate struct{ applied, bytes uint64 }

// trackBacklog periodically tells the disk monitor how many bytes delivering this node's backlog will write, and
// refuses the namespaces that grow too much, until ctx ends.
func (k *keeper) trackBacklog(ctx context.Context) {
	k.loadGrowth()
	shards := map[uint16]estimate{}
	for pause := leastEstimates; wait.Pause(ctx, pause) == nil; {
		began := time.Now()
		s := k.space.Status()
		// Skip the estimate while even the largest possible reserve would leave min-free-bytes to spare. No backlog
		// could change the disk level then.
		reserve := k.space.MinFree + k.space.MaxBacklog()
		backlog, changed := uint64(0), false
		if s.Free < reserve+k.space.MinFree {
			backlog, changed = k.backlog(shards)
			reserve = k.space.MinFree + backlog
		}
		k.space.SetBacklog(backlog)
		s = k.space.Status()
		taken := k.measureGrowth(s)
		pause = min(time.Duration(headroomOf(s.Free, reserve)/fastestWrites)*time.Second, mostEstimates)
		pause = max(pause, leastEstimates, restFactor*time.Since(began))
		if !changed {
			pause = max(pause, 5*leastEstimates)
		}
		k.refuseGrowth(ctx, s, taken)
	}
}

// backlog returns the bytes that delivering the backlogs of this node's replicas will write. shards caches the estimate
// of each shard, so that only replicas which have applied new log entries are read. changed reports whether there was
// such a replica.
func (k *keeper) backlog(shards map[uint16]estimate) (total uint64, changed bool) {
	for r := range k.groups.Replicas() {
		if applied := r.Applied(); shards[r.Shard].applied != applied {
			changed = true
			// After an error, keep the previous estimate. The replica is being replaced or has failed, which other
			// components report.
			if bytes, err := usage.Backlog(r.Reader()); err == nil {
				shards[r.Shard] = estimate{applied, bytes}
			}
		}
		total += shards[r.Shard].bytes
	}
	return total, changed
}
