// Package archiver writes the log archive of a cluster, and measures the cluster's recovery point.
//
// Every node has an Archiver. Of the nodes that take part (choice.go), one at a time writes (turn.go). Every few
// seconds the writer asks how far each Raft group has committed (cut.go), and stores the new entries as a round
// (round.go). It takes the end of the archive from the location itself (head.go), so a new writer needs nothing from
// the last one. The other nodes learn that end through the periodic Hello calls, and keep their logs from there on
// (this file). status.go reports what a restore would lack, and duties.go the work that no running node will do.
// Package autobackup takes the bases.
//
// Nothing here appends to a Raft log or delays a write, and no failure stops the node. Package shutdown waits for the
// last round before a group loses its majority.
package archiver

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	roundEvery = 5 * time.Second
	// stallAfter is how long a writer may make no progress before another node steps in.
	stallAfter = 2 * roundEvery
	// startWithin is how long a due backup waits for the archive's first round. A backup that began before that round
	// cannot serve as a base, so a second backup would be needed.
	startWithin = 30 * time.Second
)

// Archiver is one node's part in the log archive. On a node that does not write, it only follows the others' archive.
type Archiver struct {
	cfg    *config.Config
	log    *slog.Logger
	proc   *process.Process
	notes  *storage.Store
	peers  *peers.Peers
	groups *group.Set

	rounds, bytes, failures atomic.Uint64
	finishing, finished     chan struct{} // see Finish

	mu       sync.Mutex
	choice   choice           // whether this node takes part
	undone   string           // the work that no running node will do, or ""
	members  []string         // the other nodes of the cluster
	own      ownState         // what this node's writer has published
	contents *backup.Contents // the listing of the location; nil until the scheduler has made one
	unpaused time.Time        // when this process first found the cluster not paused
	cluster  clusterState     // what all nodes together know
	lag      lagMeter
}

// ownState is the part of a writer's state that other goroutines and nodes see.
type ownState struct {
	writing    bool
	err        error
	progress   time.Time // when the writer last completed a step; zero before it has started
	round      archive.Name
	checksum   string
	archived   []uint64
	restorable []uint64
}

// clusterState is the archive as this node and the others report it.
type clusterState struct {
	wanted     bool // some node takes part
	writer     string
	position   group.ArchivePosition
	restorable []uint64
	hasBase    bool          // the newest chain has a base
	lag        time.Duration // the highest of all nodes
}

// states holds the reports of the nodes that take part, by node ID.
type states map[string]*peerv1.ArchiveState

// New returns an archiver. If the node may take part, the replicas keep their logs until the archive's end is known.
func New(proc *process.Process, store *storage.Store, others *peers.Peers, groups *group.Set) *Archiver {
	a := &Archiver{
		cfg:       proc.Config,
		log:       proc.Log.With("backup_to", proc.Config.BackupTo),
		proc:      proc,
		notes:     store,
		choice:    firstChoice(proc.Config),
		peers:     others,
		groups:    groups,
		finishing: make(chan struct{}),
		finished:  make(chan struct{}),
	}
	if a.choice.mode != off {
		groups.SetArchivePosition(&group.ArchivePosition{})
		proc.Archive.Store(&peerv1.ArchiveState{Stalled: true})
	}
	return a
}

// runs reports whether the cluster may have an archive now. A paused cluster may be a practice restore, which must not
// write beside the live cluster.
func (a *Archiver) runs() bool { return a.groups.Serves() && !a.groups.AwaitsResume.Load() }

// Follow takes in the results of a round of Hello calls to the cluster's other nodes.
func (a *Archiver) Follow(members []string) {
	a.update(func() {
		a.members = members
		if a.unpaused.IsZero() && !a.groups.AwaitsResume.Load() {
			a.unpaused = time.Now()
		}
		a.lag.backdate(a.proc, a.groups, a.cluster.restorable)
	})
}

// NoteContents takes in a listing of the backup location.
func (a *Archiver) NoteContents(c backup.Contents) {
	a.update(func() { a.contents = &c })
}

// update makes a change under the lock, and derives everything that follows from the archiver's state.
func (a *Archiver) update(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
	all, wanted := a.heardLocked()
	all[a.cfg.NodeID] = a.reportLocked()
	takesPart := a.choice.mode != off
	wanted = wanted || takesPart
	if wanted && a.runs() {
		a.cluster.adopt(all)
		a.groups.SetArchivePosition(new(a.cluster.position))
		a.lag.measure(a.groups, a.cluster.restorable)
		a.cluster.measure(all, a.cfg.NodeID, a.lag.value())
		// If the nodes that take part are all down, their archive is still as they last reported it.
		if takesPart || len(all) > 1 {
			a.cluster.hasBase = all.baseOf(a.cluster.position.Round.Chain) != archive.Name{}
		}
	} else {
		a.cluster = clusterState{}
		a.groups.SetArchivePosition(nil)
	}
	a.cluster.wanted = wanted
	if takesPart {
		a.proc.Archive.Store(a.reportLocked())
	} else {
		a.proc.Archive.Store(nil)
	}
}

// heard returns the reports of the other nodes that are reachable.
func (a *Archiver) heard() states {
	a.mu.Lock()
	defer a.mu.Unlock()
	others, _ := a.heardLocked()
	return others
}

// heardLocked is like heard, for a caller that holds mu. It also reports whether any member takes part, whether or
// not that member is reachable.
func (a *Archiver) heardLocked() (others states, wanted bool) {
	others = states{}
	hellos := a.peers.LastHellos()
	heard := a.peers.Heard()
	for _, node := range a.members {
		hello := hellos[node]
		state := a.stateIn(hello.Answer)
		wanted = wanted || state != nil
		if state != nil && hello.Reachable() && !heard[node].Vitals.GetExiting() {
			others[node] = state
		}
	}
	return others, wanted
}

// stateIn ignores a node of another cluster, which may have taken over a member's address.
func (a *Archiver) stateIn(answer *peerv1.HelloResponse) *peerv1.ArchiveState {
	if answer.GetIncarnation() != a.groups.Cluster.Incarnation {
		return nil
	}
	return answer.GetArchive()
}

func (a *Archiver) reportLocked() *peerv1.ArchiveState {
	state := &peerv1.ArchiveState{
		Writing:    a.own.writing,
		Failing:    a.own.err != nil,
		Stalled:    time.Since(a.own.progress) > stallAfter,
		Round:      a.own.round.String(),
		Checksum:   a.own.checksum,
		Archived:   a.own.archived,
		Restorable: a.own.restorable,
		LagMillis:  uint64(a.lag.value().Milliseconds()),
	}
	if a.contents != nil {
		state.BaseRound = a.contents.Round
	}
	return state
}

func nameOf(text string) archive.Name {
	name, _ := archive.ParseName(text) // a node without a round reports ""
	return name
}

// hasTurn reports whether a node is the archive's writer and has not stalled.
func hasTurn(s *peerv1.ArchiveState) bool { return s.GetWriting() && !s.GetStalled() }

// lastWriter returns the node with the best knowledge of the archive's end, or "". It prefers a node that holds the
// turn to one that reports a later round, because the round numbers start again in a new location.
func (all states) lastWriter() (best string) {
	for node, s := range all {
		switch {
		case s.GetRound() == "":
		case best == "":
			best = node
		case hasTurn(s) != hasTurn(all[best]):
			if hasTurn(s) {
				best = node
			}
		case nameOf(s.GetRound()).Compare(nameOf(all[best].GetRound())) > 0:
			best = node
		}
	}
	return best
}

// adopt takes the end of the archive from the last writer. If there is none, the end stays as it was last heard.
func (c *clusterState) adopt(all states) {
	writer := all.lastWriter()
	s := all[writer]
	round := nameOf(s.GetRound())
	if s == nil || !hasTurn(s) && round.Compare(c.position.Round) <= 0 {
		return
	}
	if len(s.GetRestorable()) > 0 || round.Chain != c.position.Round.Chain {
		c.restorable = s.GetRestorable()
	}
	c.writer = writer
	c.position = group.ArchivePosition{Round: round, Indexes: s.GetArchived()}
}

// measure records the highest lag of any node.
func (c *clusterState) measure(all states, self string, ownLag time.Duration) {
	c.lag = ownLag
	for node, s := range all {
		if node != self {
			c.lag = max(c.lag, time.Duration(s.GetLagMillis())*time.Millisecond)
		}
	}
}

// baseOf returns the newest round of a chain that a backup names, or the zero Name.
func (all states) baseOf(chain uint64) (newest archive.Name) {
	for _, s := range all {
		if base := nameOf(s.GetBaseRound()); base.Chain == chain && base.Compare(newest) > 0 {
			newest = base
		}
	}
	return newest
}

// Wanted reports whether any node of the cluster takes part in the archive.
func (a *Archiver) Wanted() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.cluster.wanted || a.choice.mode != off
}

// Has reports whether the newest restore point reaches an index in each of some groups. The nodes' reports for a stop
// may know of that point before this node does.
func (a *Archiver) Has(indexes map[uint32]uint64, reports map[string]*peerv1.ReportResponse) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	points := [][]uint64{a.cluster.restorable}
	for _, report := range reports {
		points = append(points, report.GetArchive().GetRestorable())
	}
	return slices.ContainsFunc(points, func(point []uint64) bool {
		for number, index := range indexes {
			if int(number) >= len(point) || point[number] < index {
				return false
			}
		}
		return true
	})
}

// Writable reports whether a node that is still running takes part, and may write now.
func (a *Archiver) Writable() bool { return a.runs() && (a.chosen().mode == on || len(a.heard()) > 0) }

// Starting reports whether the archive's first round is expected in a moment.
func (a *Archiver) Starting() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	unknown := a.choice.mode != off && a.cluster.position.Round == archive.Name{}
	return unknown && (a.unpaused.IsZero() || time.Since(a.unpaused) < startWithin)
}

// NeedsBase reports whether the archive has a chain that no backup is a base of.
func (a *Archiver) NeedsBase() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.cluster.position.Round != archive.Name{} && !a.cluster.hasBase
}
