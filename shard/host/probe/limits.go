package probe

import "time"

const (
	// maxProbes bounds the concurrent probes of a shard, and MaxPerLane those of one lane. DefaultInterval is
	// the default time between two probes of a lane.
	maxProbes       = 64
	MaxPerLane      = 4
	DefaultInterval = 50 * time.Millisecond
	// minProbePause and maxProbePause bound the backoff of a lane whose probes get no answer.
	minProbePause = time.Second
	maxProbePause = time.Minute
	// probeRecheck is how long a probe is postponed while its generation has a newer attempt under way.
	probeRecheck = 250 * time.Millisecond
	// maxProbeStates bounds the generations that are being probed. The index of uncertain attempts is scanned for other
	// generations every probeScanIdle, or every probeScanBusy while that bound is being reached. A scan reads probePage
	// entries at a time, with probePagePause between the pages.
	maxProbeStates = 4096
	probeScanBusy  = time.Minute
	probeScanIdle  = 10 * time.Minute
	probePage      = 256
	probePagePause = 50 * time.Millisecond
	// probeScanSoon delays the scan after a new destination version, so that many new versions share one scan.
	probeScanSoon = time.Second
	// retryPause is the time before a generation is probed again whose evidence the log has not taken.
	retryPause = 2 * time.Second
)
