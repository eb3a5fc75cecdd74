package reserve

import (
	"context"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/policy"
)

const (
	// The first forecast waits until the node has settled after its start.
	firstForecast = 5 * time.Minute
	forecastEvery = time.Hour
	// With less than leastSample bytes stored, the size of the files says little about compression.
	leastSample = 16 << 20
	// garbageFactor allows for deleted data that awaits compaction, of which a growing store has little yet.
	garbageFactor = 1.25
)

// trackForecast periodically tells the disk monitor how much this node's replicas will grow, until ctx ends.
func (k *keeper) trackForecast(ctx context.Context) {
	for pause := firstForecast; wait.Pause(ctx, pause) == nil; pause = forecastEvery {
		// After an error the last forecast stays. A replica is being replaced or has failed, which others report.
		if growth, err := k.forecast(); err == nil {
			k.space.SetGrowth(growth)
		}
	}
}

// forecast returns the disk space that this node's replicas will add until their retentions are filled.
func (k *keeper) forecast() (uint64, error) {
	cluster, _, err := catalog.GetCluster(k.groups.ControlState())
	f := usage.NewForecast(cluster.FoundedAt, policy.Time(time.Now().UnixNano()))
	if err != nil || f == nil {
		return 0, err
	}
	var onDisk uint64
	for r := range k.groups.Replicas() {
		state, done := r.Snapshot()
		added, err := f.Add(state)
		done()
		if err != nil {
			return 0, err
		}
		if added {
			onDisk += k.store.State(group.Of(r.Shard)).FlushedBytes()
		}
	}
	compression := 1.0
	if f.Stored >= leastSample {
		compression = min(float64(onDisk)/float64(f.Stored), 1)
	}
	return uint64(float64(f.Growth()) * compression * garbageFactor), nil
}
