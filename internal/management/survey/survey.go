package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/management/archiver"
	"github.com/sealane/sealane/internal/management/vitals"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/record"
)

// Surveyor describes the cluster from the control group's records and the nodes' own reports.
type Surveyor struct {
	cfg      *config.Config
	proc     *process.Process
	peers    *peers.Peers
	groups   *group.Set
	monitor  *vitals.Monitor
	archiver *archiver.Archiver
	history  history

	// LargestOld returns the largest backlog that seems forgotten, or nil. It is set before the first survey.
	LargestOld func() *sealanev1.OldBacklog

	catchingUp atomic.Pointer[string] // see CatchingUp; nil before the first background survey
	pauses     atomic.Pointer[pauses]
}

// New returns the surveyor of a node.
func New(
	proc *process.Process, others *peers.Peers, groups *group.Set, monitor *vitals.Monitor, a *archiver.Archiver,
) *Surveyor {
	return &Surveyor{cfg: proc.Config, proc: proc, peers: others, groups: groups, monitor: monitor, archiver: a}
}

// Describe asks every node and describes the cluster.
func (sv *Surveyor) Describe(ctx context.Context) (*sealanev1.Cluster, error) {
	return sv.describe(ctx, true)
}

// describe builds the description of the cluster. It includes the shards' message counts only if withState is set,
// because counting walks every lane.
func (sv *Surveyor) describe(ctx context.Context, withState bool) (*sealanev1.Cluster, error) {
	c, err := sv.survey(ctx, withState)
	if err != nil {
		return nil, err
	}
	out := &sealanev1.Cluster{
		Incarnation:       fmt.Sprintf("%016x", sv.groups.Cluster.Incarnation),
		AnsweredBy:        sv.cfg.NodeID,
		ReplicationFactor: c.record.ReplicationFactor,
		RecoveryPoint:     sv.archiver.RecoveryPoint(),
	}
	if c.paused, err = c.readPauses(); err != nil {
		return nil, err
	}
	out.PausedByOperator = !c.paused.cluster.IsZero()
	pairs, err := upgrade.PublishesPairs(sv.groups.ControlState(), &c.record)
	if err != nil {
		return nil, err
	}
	progress := upgrade.Assess(&c.record, c.nodes, c.reports, sv.peers.TooOld(), pairs)
	if progress.WaitsForPublishers() {
		c.add(finding.UpgradeHeld, "", "the upgrade does not finish by itself, because the platform's catalog has "+
			"versions; afterwards a newer version cannot be published alone, and each subscription gets only one")
	}
	progress.FailedShards = sv.groups.FailedShards()
	out.ApplyVersion = uint32(progress.Features)
	out.UpgradeStatus = progress.String()
	if r := sv.groups.Cluster.Restores; len(r) > 0 {
		out.Paused = sv.groups.AwaitsResume.Load()
		undone, _ := catalog.GetUndone(sv.groups.Control.Local) // the resume checks again
		out.Restored = restoredOf(&r[len(r)-1], &undone)
	}
	for i := range c.nodes {
		out.Nodes = append(out.Nodes, c.node(&c.nodes[i]))
	}
	for i := range c.placements {
		p := &c.placements[i]
		sh := c.group(p)
		c.describeCheck(sh, p)
		if p.Group == catalog.ControlGroup {
			out.ControlGroup = sh
			continue
		}
		if r, err := sv.groups.ReplicaOfGroup(p.Group); err == nil && withState {
			err := describeState(sh, r)
			if errors.Is(err, record.ErrCorrupt) { // the operator needs the status most in this case
				cause := fmt.Sprintf("node %s cannot read a record of its replica", sv.cfg.NodeID)
				finding.AdviseRefill(c.add(finding.InternalError, sv.cfg.NodeID, cause, p.Group))
			} else if err != nil {
				return nil, err
			}
		}
		out.Shards = append(out.Shards, sh)
	}
	out.ToleratedNodeFailures, out.ToleratedZones = c.tolerance()
	c.belowFloor = progress.BelowFloor()
	c.conclude(out)
	if !withState { // a client's short deadline can make a busy voter look late
		sv.catchingUp.Store(new(c.whyCatchingUp(sv.cfg.NodeID, out)))
	}
	sv.history.setStartTimes(out.Findings)
	return out, nil
}

// survey holds the records and reports gathered for one description of the cluster.
type survey struct {
	*Surveyor
	paused     *pauses
	record     catalog.Cluster
	nodes      []catalog.Node
	placements []catalog.Placement
	reports    map[string]*peerv1.ReportResponse // of the nodes that answered
	committed  map[uint32]uint64                 // each Raft group's commit index, from its leader's first report
	hellos     map[string]peers.HelloResult
	led        map[string]uint32 // the number of shards that each node leads
	heard      map[string]peers.Heard
	network    *vitals.Network
	findings   []*sealanev1.Finding
	belowFloor string   // why the cluster serves nothing yet, or ""
	quorums    []quorum // of the groups that have been described
}

func (sv *Surveyor) survey(ctx context.Context, withState bool) (*survey, error) {
	c := &survey{Surveyor: sv, hellos: sv.peers.LastHellos(), led: map[string]uint32{}}
	var err error
	if c.record, _, err = catalog.GetCluster(sv.groups.ControlState()); err != nil {
		return nil, err
	}
	if c.nodes, err = catalog.Nodes(sv.groups.ControlState()); err != nil {
		return nil, err
	}
	if c.placements, err = catalog.Placements(sv.groups.ControlState()); err != nil {
		return nil, err
	}
	began := time.Now()
	ask := sv.groups.ReportsOf
	if withState {
		ask = sv.groups.CountingReports
	}
	c.reports = ask(ctx, sv.peers.Others())
	c.settle(ctx, config.ScaleTimeout(sv.cfg, settleWithin)-time.Since(began), ask)
	c.heard = sv.peers.Heard()
	c.network = sv.monitor.Network()
	for i := range c.placements {
		if p := &c.placements[i]; p.Group != catalog.ControlGroup {
			if leader, _ := c.leader(p); leader != "" {
				c.led[leader]++
			}
		}
	}
	return c, ctx.Err()
}

func (c *survey) node(n *catalog.Node) *sealanev1.Node {
	out := &sealanev1.Node{
		Id:          n.ID,
		GrpcAddress: n.GRPCAddress,
		HttpAddress: n.HTTPAddress,
		PeerAddress: n.PeerAddress,
		Version:     n.Version,
		BootId:      fmt.Sprintf("%016x", n.Boot),
		Reachable:   c.reports[n.ID] != nil,
		Leading:     c.led[n.ID],
		ReplicaId:   n.Replica,
		State:       sealanev1.NodeState_Value(sealanev1.NodeState_Value_value[n.State.String()]),
		Zone:        n.Zone,
	}
	if out.Reachable {
		out.SubmitRefusal = c.reports[n.ID].GetSubmitRefusal()
		out.Disk = diskOf(c.reports[n.ID])
		support := c.reports[n.ID].GetUpgrade()
		out.MaxApplyVersion = uint32(rules.Stored(support.GetMaxApplyVersion()))
		out.HoldUpgrade = support.GetHold()
	}
	if out.PeerAddress == peers.NoPeerAddress {
		out.PeerAddress = ""
	}
	if n.ID == c.cfg.NodeID {
		out.StartedAt = timestamppb.New(c.proc.Started)
		out.ClockGateClosed = c.proc.Stamper.State().GateClosed
	} else if g := c.hellos[n.ID]; g.Reachable() {
		out.ClockGateClosed = g.Answer.GetClockGateClosed()
	}
	return out
}

func diskOf(r *peerv1.ReportResponse) *sealanev1.Disk {
	d := r.GetDisk()
	if d == nil {
		return nil
	}
	out := &sealanev1.Disk{
		Level:      min(sealanev1.DiskLevel_OK+sealanev1.DiskLevel_Value(d.GetLevel()), sealanev1.DiskLevel_EXHAUSTED),
		TotalBytes: d.GetTotalBytes(), FreeBytes: r.GetFreeBytes(), ReserveBytes: d.GetReserveBytes(),
		NeededBytes: d.GetNeededBytes(),
	}
	if d.FullInSeconds != nil {
		out.FullIn = &durationpb.Duration{Seconds: int64(d.GetFullInSeconds())}
	}
	return out
}

// leader finds the node that leads a group in the newest term that anyone reports.
func (c *survey) leader(p *catalog.Placement) (node string, at *peerv1.GroupReport) {
	return leaderIn(c.reports, p.Group)
}

func leaderIn(reports map[string]*peerv1.ReportResponse, grp uint32) (node string, at *peerv1.GroupReport) {
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		if r := reportOf(reports[id], grp); r != nil && r.GetLeads() && (at == nil || r.GetTerm() > at.GetTerm()) {
			node, at = id, r
		}
	}
	return node, at
}

func reportOf(r *peerv1.ReportResponse, grp uint32) *peerv1.GroupReport {
	for _, g := range r.GetGroups() {
		if g.GetGroup() == grp && g.GetFailure() != group.NotOpen {
			return g
		}
	}
	return nil
}

// group joins a group's placement with the reports of its replicas.
func (c *survey) group(p *catalog.Placement) *sealanev1.Shard {
	leader, at := c.leader(p)
	out := &sealanev1.Shard{Leader: leader, Term: at.GetTerm()}
	if at != nil {
		out.ApplyVersion = uint32(rules.Stored(at.GetApplyVersion()))
		setCounts(out, at.GetCounts())
	}
	if p.Group != catalog.ControlGroup {
		out.Number = p.Group - 1
	}
	voters, alive, awaitState := 0, 0, 0
	q := quorum{group: p.Group}
	if leader == "" {
		q.failedAt = c.failedAt(p.Group)
	}
	for _, placed := range p.Replicas {
		node := catalog.NodeOf(placed.ID)
		r := reportOf(c.reports[node], p.Group)
		replica := &sealanev1.Replica{NodeId: node, Placement: placed.State.String(), AppliedIndex: r.GetAppliedIndex()}
		voter := placed.State == catalog.ReplicaVoter || placed.State == catalog.ReplicaRemoving
		for _, m := range at.GetMembers() {
			if m.GetReplica() == placed.ID {
				voter = m.GetVoter()
			}
		}
		if voter {
			voters++
		}
		switch {
		case c.reports[node] == nil:
		case r.GetFailedEntry() != nil:
			q.stopped = append(q.stopped, node)
		case voter && c.caughtUp(r, at):
			q.caughtUp = append(q.caughtUp, node)
		case voter:
			q.behind = append(q.behind, node)
		case placed.State == catalog.ReplicaAdding:
			q.adding = append(q.adding, node)
		}
		switch {
		case r != nil:
			if voter {
				alive++
			}
			if voter && needsState(r, at) {
				awaitState++
			}
			replica.Role = roleIn(node == leader, voter)
			out.Trouble = cmp.Or(c.describeReplica(replica, r, at), out.Trouble)
		case voter:
			c.noteMissingVoter(node, p.Group)
		}
		out.Replicas = append(out.Replicas, replica)
	}
	q.needed = voters/2 + 1
	c.quorums = append(c.quorums, q)
	stopped := c.addStoppedFindings(&q)
	out.Available = leader != "" && alive-awaitState >= q.needed
	shortage := c.shortage(p.Group, voters)
	if shortage != "" && leader != "" {
		c.add(finding.TooFewCopies, "", shortage, p.Group)
	}
	if !out.Available {
		c.addNoLeader(&q)
	}
	switch {
	case stopped != "":
		out.Trouble = stopped
	case leader == "":
		out.Trouble = "no leader is known"
	case alive < voters && out.Trouble == "":
		out.Trouble = fmt.Sprintf("%d of %d voters cannot be reached", voters-alive, voters)
	case out.Trouble == "":
		out.Trouble = shortage
	}
	return out
}

// muchBehind is the lag, in log entries, at which a replica is reported. A replica that far behind is slow to take over
// as leader.
const muchBehind = 10_000

// describeReplica fills in a replica's lag and last contact from its own report and its leader's, which may be nil. It
// returns why the replica has stopped, or "".
func (c *survey) describeReplica(out *sealanev1.Replica, own, leader *peerv1.GroupReport) (trouble string) {
	node := out.GetNodeId()
	out.LastContact = durationpb.New(group.ContactOf(own))
	if leader != nil {
		lag := c.groups.Cluster.Behind(own.GetAppliedIndex(), leader.GetCommitIndex())
		out.Lag = &lag
		outrun := func(replica string) bool { return catalog.NodeOf(replica) == node }
		switch {
		case own.GetFailedEntry() != nil: // addStoppedFindings gives the cause of its lag
		case slices.ContainsFunc(leader.GetOutrun(), outrun):
			const why = "while it was being filled, more was written than its leader has room to keep"
			c.add(finding.ReplicaOutrun, node, fmt.Sprintf("node %s cannot catch up: %s", node, why), own.GetGroup())
		case lag >= muchBehind:
			cause := fmt.Sprintf("node %s is %d entries behind", node, lag)
			c.add(finding.ReplicaBehind, node, cause+c.transferProgress(node), own.GetGroup())
		case out.GetRole() == sealanev1.ReplicaRole_FOLLOWER && needsState(own, leader):
			cause := fmt.Sprintf("node %s is behind its leader's log, and waits for the state", node)
			c.add(finding.ReplicaBehind, node, cause+c.transferProgress(node), own.GetGroup())
		}
	}
	if own.GetFailure() != "" && !isDamaged(own) && own.GetFailedEntry() == nil {
		trouble = fmt.Sprintf("the replica on node %s has stopped: %s", node, own.GetFailure())
		c.add(finding.ReplicaStopped, node, trouble, own.GetGroup())
	}
	return trouble
}

// noteMissingVoter adds a finding for a voter that sent no report, unless its node is already reported as unreachable
// or cut off.
func (c *survey) noteMissingVoter(node string, groups ...uint32) {
	switch {
	case c.reports[node] != nil:
		c.add(finding.VotersMissing, "", "the voter on node "+node+" is not open yet", groups...)
	case !c.gone(node) && !c.cutOff(node):
		c.add(finding.VotersMissing, "", "node "+node+" cannot be reached", groups...)
	}
}

// shortage describes a group that has fewer voters than the replication factor, and so survives fewer failures than
// intended. A single-node cluster is never short.
func (c *survey) shortage(group uint32, voters int) string {
	factor := c.record.VotersOf(group)
	active := 0
	for i := range c.nodes {
		if c.nodes[i].State == catalog.NodeActive {
			active++
		}
	}
	switch {
	case voters >= factor || len(c.present()) < 2:
		return ""
	case voters < catalog.Voters(active, factor):
		return fmt.Sprintf("%d of %d voters, more are being brought up", voters, factor)
	}
	return fmt.Sprintf("%d of %d voters, with %d active nodes", voters, factor, active)
}

// present returns the nodes that have not been removed from the cluster.
func (c *survey) present() (list []*catalog.Node) {
	for i := range c.nodes {
		if c.nodes[i].State != catalog.NodeRemoved {
			list = append(list, &c.nodes[i])
		}
	}
	return list
}

func roleIn(leads, voter bool) sealanev1.ReplicaRole_Value {
	switch {
	case leads:
		return sealanev1.ReplicaRole_LEADER
	case voter:
		return sealanev1.ReplicaRole_FOLLOWER
	}
	return sealanev1.ReplicaRole_LEARNER
}

// describeState adds a shard's position, clock and message counts, as read from the local replica.
func describeState(out *sealanev1.Shard, r *group.Replica) error {
	out.AppliedPosition = convert.PositionText(r.Shard, r.Group.Applied())
	meta, err := record.ReadMeta(r.Reader())
	if err != nil {
		return err
	}
	out.ShardClock = convert.Timestamp(meta.Clock)
	counts, err := r.CountMessages()
	setCounts(out, counts)
	return err
}

func setCounts(out *sealanev1.Shard, counts *peerv1.MessageCounts) {
	out.Counted = counts != nil
	out.Pending = counts.GetPending()
	out.UncertainAttempts = counts.GetUncertainAttempts()
}

func restoredOf(r *catalog.Restored, undone *catalog.Undone) *sealanev1.RestoredBackup {
	return &sealanev1.RestoredBackup{
		BackupId:       r.Backup,
		Incarnation:    fmt.Sprintf("%016x", r.From),
		Began:          convert.Timestamp(r.Began),
		RestoredAt:     convert.Timestamp(r.RestoredAt),
		ArchiveRound:   r.Round,
		LaterChanges:   r.LaterChanges,
		Changes:        undone.Count,
		ChangesWaiting: undone.Waiting,
		ChangesUnknown: undone.Unknown,
	}
}

// ShortOfVoters counts the groups that have fewer voters than they are meant to have.
func (sv *Surveyor) ShortOfVoters(nodes []catalog.Node) (count int, err error) {
	c := survey{Surveyor: sv, nodes: nodes}
	state := sv.groups.Control.Local // a metrics scrape must not call other nodes
	if c.record, _, err = catalog.GetCluster(state); err != nil {
		return 0, err
	}
	placements, err := catalog.Placements(state)
	for i := range placements {
		if c.shortage(placements[i].Group, placements[i].Count(catalog.ReplicaVoter)) != "" {
			count++
		}
	}
	return count, err
}
