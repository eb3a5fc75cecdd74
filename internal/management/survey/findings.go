package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/management/vitals"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/replica/group"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	// restartWithin is how long a node that has announced its shutdown may stay away before it is reported as
	// unreachable.
	restartWithin = 2 * time.Minute
	// fullSoon is the projected time until a disk is full below which a warning is raised.
	fullSoon = 24 * time.Hour
)

// add records a finding and returns it. If a finding with the same Identity exists, it only adds the groups to that
// finding.
func (c *survey) add(kind finding.Kind, node, cause string, groups ...uint32) *sealanev1.Finding {
	f := finding.New(kind, node, cause)
	if i := slices.IndexFunc(c.findings, func(o *sealanev1.Finding) bool {
		return Identity(o) == Identity(f)
	}); i >= 0 {
		f = c.findings[i]
	} else {
		c.findings = append(c.findings, f)
	}
	for _, group := range groups {
		if group == catalog.ControlGroup {
			f.ControlGroup = true
		} else if !slices.Contains(f.Shards, group-1) {
			f.Shards = append(f.Shards, group-1)
		}
	}
	return f
}

// Identity returns a key that stays the same for as long as a finding lasts, even if its figures and groups change.
func Identity(f *sealanev1.Finding) string {
	switch finding.Kind(f.GetKind()) {
	case finding.LinkBroken, finding.VotersMissing, finding.ZoneHoldsMajority, finding.ZonesNotSpread,
		finding.ShardFailed:
		// The node ID does not identify these findings. Only the cause names the link, voter, zone or entry.
		return f.GetKind() + " " + f.GetCause()
	}
	return f.GetKind() + " " + f.GetNodeId()
}

// inMinority reports whether this node is cut off from the majority, so that it cannot judge the state of the other
// nodes.
func (c *survey) inMinority(out *sealanev1.Cluster) bool {
	return 2*len(c.reports) <= len(c.present()) && !out.GetControlGroup().GetAvailable()
}

// conclude adds the findings about nodes to the findings about groups, sorts them, and derives the cluster's overall
// health.
func (c *survey) conclude(out *sealanev1.Cluster) {
	for _, n := range c.present() {
		if c.reports[n.ID] == nil {
			out.MissingReports = append(out.MissingReports, n.ID)
		}
	}
	minority := c.inMinority(out)
	if minority {
		// Drop the findings about groups. As far as this node can tell, they are effects of its own isolation.
		c.findings = nil
	}
	for _, f := range c.network.Faults {
		if minority && f.Kind == finding.LinkBroken {
			continue
		}
		added := c.add(f.Kind, f.Node, f.Cause()+c.aboutAddresses(f))
		if f.LosesLarge {
			added.NextStep = finding.CheckLinkMTU
		}
	}
	if minority && len(c.findings) == 0 {
		c.add(finding.NoMajority, c.cfg.NodeID, fmt.Sprintf("node %s hears no majority: %s cannot be reached",
			c.cfg.NodeID, strings.Join(out.MissingReports, ", ")))
	}
	for _, n := range out.Nodes {
		if n.GetState() != sealanev1.NodeState_REMOVED && (!minority || n.GetReachable()) {
			c.addNodeFindings(n)
		}
	}
	if !minority {
		c.addLateVoterFindings()
		c.addZoneFindings()
	}
	if out.GetPaused() {
		if waiting := out.GetRestored().GetChangesWaiting(); waiting > 0 {
			c.add(finding.ChangesUndone, "", fmt.Sprintf("%d of the changes that the restore has undone must be "+
				"repeated or left out before the resume", waiting))
		}
		c.add(finding.Paused, "", "the cluster was restored from a backup, and sends nothing until it is resumed")
	}
	c.addPauseFindings()
	if c.belowFloor != "" {
		// It goes first, because a node that is refused for its release also looks unreachable.
		c.findings = slices.Insert(c.findings, 0, finding.New(finding.UpgradeUnfinished, "", c.belowFloor))
	}
	slices.SortStableFunc(c.findings, func(a, b *sealanev1.Finding) int {
		return cmp.Or(cmp.Compare(b.GetSeverity(), a.GetSeverity()), cmp.Compare(effectRank(a), effectRank(b)))
	})
	out.Findings = c.findings
	out.Health = healthOf(out, c.findings)
}

// effectRank is a sort key that lists findings about nodes before findings about groups, which are usually their
// effects.
func effectRank(f *sealanev1.Finding) int {
	if f.GetControlGroup() || len(f.GetShards()) > 0 {
		return 1
	}
	return 0
}

func healthOf(c *sealanev1.Cluster, findings []*sealanev1.Finding) sealanev1.ClusterHealth_Value {
	down := func(s *sealanev1.Shard) bool { return !s.GetAvailable() }
	problem := func(f *sealanev1.Finding) bool { return f.GetSeverity() == sealanev1.Severity_PROBLEM }
	belowFloor := func(f *sealanev1.Finding) bool { return f.GetKind() == string(finding.UpgradeUnfinished) }
	groupDown := down(c.GetControlGroup()) || slices.ContainsFunc(c.GetShards(), down)
	switch {
	case groupDown || slices.ContainsFunc(findings, belowFloor):
		return sealanev1.ClusterHealth_UNAVAILABLE
	case c.GetPaused() || c.GetPausedByOperator():
		return sealanev1.ClusterHealth_PAUSED
	case slices.ContainsFunc(findings, problem):
		return sealanev1.ClusterHealth_DEGRADED
	}
	return sealanev1.ClusterHealth_HEALTHY
}

// cutOff reports whether a known network fault involves a node.
func (c *survey) cutOff(node string) bool {
	return slices.ContainsFunc(c.network.Faults, func(f vitals.LinkFault) bool { return f.Concerns(node) })
}

// gone reports whether a node is unreachable: no member has heard from it for some seconds, and it has not announced a
// restart.
func (c *survey) gone(node string) bool {
	_, heard := c.network.Heard[node]
	last := c.heard[node]
	restarting := last.Vitals.GetStopping() && time.Since(last.At) < restartWithin
	listened := time.Since(c.proc.Started) >= c.peers.HeardWithin()
	return c.reports[node] == nil && !heard && !restarting && listened
}

// vitalsOf returns the recent vitals of a node, or nil.
func (c *survey) vitalsOf(node string) *peerv1.Vitals {
	if node == c.cfg.NodeID {
		return c.peers.Vitals()
	}
	if h := c.heard[node]; time.Since(h.At) < c.peers.HeardWithin() {
		return h.Vitals
	}
	return nil
}

func (c *survey) addNodeFindings(n *sealanev1.Node) {
	id, vitals := n.GetId(), c.vitalsOf(n.GetId())
	if c.gone(id) {
		c.add(finding.NodeUnreachable, id, "node "+id+" cannot be reached")
	}
	if !n.GetReachable() {
		// Report the node even if it is no voter of any group, because a rolling restart must wait for it too.
		c.noteMissingVoter(id)
	}
	for _, f := range vitals.GetFaults() {
		c.add(finding.Kind(f.GetKind()), id, f.GetCause(), f.GetGroups()...).Settings = f.GetSettings()
	}
	if n.GetClockGateClosed() {
		c.add(finding.ClockWrong, id, "the clock of node "+id+" made a step: it admits nothing until its peers agree")
	}
	c.addDiskFindings(n)
}

func (c *survey) addZoneFindings() {
	for _, m := range plan.ZoneMajorities(&plan.View{
		Cluster:    c.record,
		Nodes:      c.nodes,
		Placements: c.placements,
	}) {
		if m.Mendable {
			c.add(finding.ZoneHoldsMajority, "", "zone "+m.Zone+" holds a majority of the voters", m.Group)
		} else {
			c.add(finding.ZonesNotSpread, "",
				"zone "+m.Zone+" holds a majority of the voters, and too few nodes are in others", m.Group)
		}
	}
}

// diskEffects says what each level of a low disk means for its node.
var diskEffects = map[sealanev1.DiskLevel_Value]string{
	sealanev1.DiskLevel_LOW:       "",
	sealanev1.DiskLevel_FLOOR:     ", so it follows only the shards that need it",
	sealanev1.DiskLevel_EXHAUSTED: ", so it takes only what settles work or frees space",
}

func (c *survey) addDiskFindings(n *sealanev1.Node) {
	id, d := n.GetId(), n.GetDisk()
	if cause := c.reports[id].GetSubmitRefusal(); group.RefusesForDisk(cause) {
		c.add(finding.SubmitsRefused, id, "node "+id+" refuses submits: "+cause)
	}
	if names := c.reports[id].GetDisk().GetRefusedNamespaces(); len(names) > 0 {
		const cause = "node %s is short of space, and refuses submits of the namespaces that have grown most: %s"
		c.nameOldBacklog(c.add(finding.SubmitsRefused, id, fmt.Sprintf(cause, id, wording.List(names, 10))))
	}
	effect, low := diskEffects[d.GetLevel()]
	switch {
	case low:
		c.nameOldBacklog(c.add(finding.DiskLow, id,
			fmt.Sprintf("the disk of node %s is nearly full (%d MiB free)%s", id, d.GetFreeBytes()>>20, effect)))
	case d.GetFullIn() != nil && d.GetFullIn().AsDuration() < fullSoon:
		c.nameOldBacklog(c.add(finding.DiskFilling, id,
			fmt.Sprintf("at this rate the disk of node %s is full in %s", id, d.GetFullIn().AsDuration())))
	case d.GetNeededBytes() > d.GetTotalBytes():
		const cause = "at this rate and with these retentions, node %s needs a volume of %s, and has %s"
		c.add(finding.DiskTooSmall, id,
			fmt.Sprintf(cause, id, humanize.IBytes(d.GetNeededBytes()), humanize.IBytes(d.GetTotalBytes())))
	}
}

// nameOldBacklog adds the largest forgotten backlog, if there is one, to the advice of a finding about disk space.
func (c *survey) nameOldBacklog(f *sealanev1.Finding) {
	if b := c.LargestOld(); b != nil {
		f.NextStep += fmt.Sprintf("; %s has old %s (%d, about %d MiB): %s", b.Name,
			strings.ReplaceAll(b.Kind, "_", " "), b.Count, b.Bytes>>20, b.NextStep)
	}
}

// aboutAddresses returns a suffix for the description of a network fault, with the peer addresses that may explain the
// fault.
func (c *survey) aboutAddresses(f vitals.LinkFault) (text string) {
	for _, n := range c.present() {
		switch {
		case !f.Concerns(n.ID):
		case c.network.UnknownHosts[n.ID]:
			text += fmt.Sprintf("; DNS does not know the name in %s, the peer address of %s", n.PeerAddress, n.ID)
		case f.Kind == finding.PeerPortClosed:
			text += "; its peer address is " + n.PeerAddress
		}
	}
	return text
}
