package reserve

import (
	"context"
	"log/slog"

	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// keeper holds the dependencies of the loops that protect one node's disk reserve.
type keeper struct {
	log    *slog.Logger
	proc   *process.Process
	store  *storage.Store
	space  *disk.Monitor
	peers  *peers.Peers
	groups *group.Set

	turnedLow chan struct{} // capacity 1: wakes cutLogs when the disk level changes
	growth    growth        // used only by trackBacklog
}

// Start runs the loops that protect the disk reserve in the background, until ctx ends. The control group must be open.
func Start(
	ctx context.Context, proc *process.Process, store *storage.Store, space *disk.Monitor, others *peers.Peers,
	groups *group.Set,
) {
	k := &keeper{
		log:       proc.Log,
		proc:      proc,
		store:     store,
		space:     space,
		peers:     others,
		groups:    groups,
		turnedLow: make(chan struct{}, 1),
	}
	proc.Background.Go(func() { k.followLevel(ctx) })
	proc.Background.Go(func() { k.cutLogs(ctx) })
	if space.Watching() {
		proc.Background.Go(func() { k.trackBacklog(ctx) })
		proc.Background.Go(func() { k.trackForecast(ctx) })
	}
}

// reports holds the report of each reachable node on its replicas and its disk, by node ID. It includes this node.
type reports map[string]*peerv1.ReportResponse

// replica returns a node's report on its replica of a Raft group. It returns nil if the node did not answer, or has no
// running replica of that group.
func (r reports) replica(node string, number uint32) *peerv1.GroupReport {
	for _, g := range r[node].GetGroups() {
		if g.GetGroup() == number && g.GetFailure() == "" {
			return g
		}
	}
	return nil
}

// leader returns the report of the replica that leads a group in the newest term, or nil.
func (r reports) leader(number uint32) (leader *peerv1.GroupReport) {
	for node := range r {
		if g := r.replica(node, number); g.GetLeads() && g.GetTerm() > leader.GetTerm() {
			leader = g
		}
	}
	return leader
}

func (r reports) level(node string) disk.Level { return disk.Level(r[node].GetDisk().GetLevel()) }
