package storage

import (
	"runtime"
	"runtime/metrics"
	"time"
)

const (
	// With fewer goroutines waiting for each core, the log is synced as often as it is asked to.
	pacedFrom = 4
	// pausePerWaiter is about how long a goroutine keeps a core once it has one.
	pausePerWaiter = 250 * time.Microsecond
	longestPause   = 4 * time.Millisecond
)

// syncPause is how long the log waits after a sync before it begins the next. While the cores are busy, a write that
// is synced at once only waits for a core afterwards. Commands that arrive during the pause share entries and a sync,
// which leaves more time for the rest. A node with cores to spare never pauses.
func syncPause() time.Duration {
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(runnable)
	return pauseFor(int(runnable[0].Value.Uint64()), runtime.GOMAXPROCS(0))
}

func pauseFor(runnable, cores int) time.Duration {
	if runnable < pacedFrom*cores {
		return 0
	}
	return min(pausePerWaiter*time.Duration(runnable/cores), longestPause)
}
