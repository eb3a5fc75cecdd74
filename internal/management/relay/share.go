package relay

import (
	"slices"
	"time"

	"github.com/sealane/sealane/internal/algorithm/fair"
)

// share limits how many entries a partition has in flight to the lanes while namespaces compete for a shard. A burst of
// entries is then turned into messages in portions of the size in which a shard's Host admits their attempts. That
// keeps the log entries short, so other namespaces do not wait behind them.
//
// If nothing could be sent for fair.Wait, a new period begins, in which the earlier rounds no longer count. A shard
// that hangs therefore does not hold up the subscriptions whose lanes are in other shards.
type share struct {
	shards  []uint16 // those that the partition sends to
	period  uint64
	entries int // entries sent to the lanes in the current period, and not answered yet
	renewAt time.Time
}

// addShard records that the partition sends to a shard. Each such shard raises the limit by fair.Share.
func (s *share) addShard(shard uint16) {
	if !slices.Contains(s.shards, shard) {
		s.shards = append(s.shards, shard)
	}
}

// available returns how many more entries may be sent.
func (s *share) available(now time.Time) int {
	if !now.Before(s.renewAt) {
		s.period++
		s.entries = 0
	}
	return fair.Share*max(len(s.shards), 1) - s.entries
}

// take counts entries as in flight to the lanes. It returns the number of the current counting period, which the caller
// passes to release once the lanes have answered.
func (s *share) take(entries int, now time.Time) (period uint64) {
	s.entries += entries
	s.renewAt = now.Add(fair.Wait)
	return s.period
}

func (s *share) release(entries int, period uint64) {
	if period == s.period {
		s.entries -= entries
	}
}
