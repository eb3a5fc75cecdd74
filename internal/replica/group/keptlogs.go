package group

import (
	"cmp"
	"context"
	"time"

	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/replication"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	// The logs that a node keeps for other replicas may take 1/keptShare of its disk space above the reserve. The rest
	// is left for the growth of the state, and for writes until the space of a truncated log is free again.
	keptShare = 4
	// leastKept is the smallest budget for the logs that a node keeps for other replicas. Without this floor, a node
	// with little free disk could keep no log, and so could never fill the replica that would take load off it.
	leastKept = 4 << 20
	// shareReportsFor is how long the nodes' reports are cached, so that groups which truncate their logs share them.
	shareReportsFor = time.Second
)

// keptLog is the part of one group's log that is kept for other replicas.
type keptLog struct {
	bytes   uint64
	filling bool // the group is sending its state to a replica, or that replica is catching up
}

// pinnedLogBytes returns how much log a group may keep for other replicas.
func (gs *Set) pinnedLogBytes(number uint32) uint64 {
	var own keptLog
	var others []keptLog
	var all uint64
	for n, ref := range gs.Refs() {
		g := ref.Local.Load()
		if g == nil {
			continue
		}
		log := keptLog{bytes: g.KeptLogBytes(), filling: g.Filling()}
		all += log.bytes
		if n == number {
			own = log
		} else {
			others = append(others, log)
		}
	}
	budget := uint64(replication.DefaultPinnedBytes)
	if gs.space.Watching() {
		budget = keptBudget(gs.space.Status(), all)
	}
	return own.share(cmp.Or(gs.cfg.Seams.PinnedLogBytes, budget), others)
}

// share returns how much of the node's budget this group may use, given what the other groups keep.
//
// A group that is filling a replica subtracts only the logs of other such groups. A fill cannot finish without its log,
// whereas an absent node can be sent the state when it returns. The other groups shorten their logs to make room.
func (l keptLog) share(budget uint64, others []keptLog) uint64 {
	for _, other := range others {
		if other.filling || !l.filling {
			budget -= min(budget, other.bytes)
		}
	}
	return budget
}

// keptBudget returns the space for all kept logs of a node, of which kept bytes are in use.
func keptBudget(s disk.Status, kept uint64) uint64 {
	spare := s.Free - min(s.Free, s.Reserve)
	share := (spare + kept) / keptShare
	return max(min(share, spare), leastKept)
}

// sharedReports is the newest round of reports that lastIndexes has asked for.
type sharedReports struct {
	turn    chan struct{} // a mutex whose wait can be cancelled; capacity 1
	at      time.Time
	reports map[string]*peerv1.ReportResponse
}

// lastIndexes returns the end of the log of each replica of a group that answers, by replica ID.
func (gs *Set) lastIndexes(ctx context.Context, number uint32) map[string]uint64 {
	shared := &gs.shared
	select {
	case shared.turn <- struct{}{}:
		defer func() { <-shared.turn }()
	case <-ctx.Done():
		return nil
	}
	if time.Since(shared.at) >= shareReportsFor {
		shared.reports = gs.Reports(ctx)
		shared.at = time.Now()
	}
	indexes := map[string]uint64{}
	for _, report := range shared.reports {
		for _, g := range report.GetGroups() {
			if g.GetGroup() == number && g.GetFailure() != NotOpen {
				indexes[report.GetUpgrade().GetReplica()] = g.GetLastIndex()
			}
		}
	}
	return indexes
}
