package trim

import (
	"time"

	"github.com/sealane/sealane/shard/record"
)

// DefaultRetention is how long a generation is kept if its destination names no time, unless it has failed.
const DefaultRetention = 7 * 24 * time.Hour

const (
	// leftoverRetention is how long finished control operations and tombstones are kept in a shard.
	leftoverRetention = 30 * 24 * time.Hour
	// lanePage bounds how many lanes one step reads.
	lanePage = 256
	// retryPause is the time before Trims that the log has not taken are proposed again.
	retryPause = 2 * time.Second

	// MinPause and MaxPause bound the time between two passes. A pass reads every lane, and one node
	// may lead every shard, so the shortest pause grows by pausePerLane for each lane of the cluster.
	MinPause     = 15 * time.Second
	pausePerLane = 4 * time.Millisecond
	MaxPause     = time.Hour
	// Page is how many generations one vector of Trims removes, at about 15 us each. Once retention is more than
	// lateAfter behind, a vector removes record.MaxTrim instead. Only one vector is in the log at a time, so small
	// vectors would not keep up with the deliveries on a busy log.
	Page      = 256
	lateAfter = 30 * time.Second
	// minShare is the least number of generations that a vector removes for each lane, unless the total would exceed
	// record.MaxTrim. Visiting a lane costs as much as removing a few messages, so smaller shares would be wasteful.
	minShare = 32
	// RecheckEvery is how often all generations that a Trim had to keep are examined again, for example in case their
	// exports have succeeded since.
	RecheckEvery = 24 * time.Hour
)

// RetentionOf returns how long a destination keeps a generation that has ended in the given state.
func RetentionOf(d *record.Destination, s record.GenerationState) time.Duration {
	if s == record.StateDeadLettered || s == record.StateExpired {
		if d.DeadLetterRetention > 0 {
			return d.DeadLetterRetention
		}
		return record.DefaultDeadLetterRetention
	}
	if d.Retention > 0 {
		return d.Retention
	}
	return DefaultRetention
}
