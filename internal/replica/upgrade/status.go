package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/rules"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Status says how far a cluster is from the newest apply version of this build.
type Status struct {
	// Features is the apply version that all groups have reached, and whose features API calls may therefore use.
	Features rules.Version
	// FailedShards lists the shards that have failed, and so cannot be upgraded. The caller of Assess sets it.
	FailedShards []uint16

	control rules.Version // the control group's apply version, which the shards must reach whatever the members say
	target  rules.Version // the highest version that the members allow now; never below control
	members []catalog.Node

	// IDs of the nodes that keep the control group from being raised to the newest version.
	behind, unreachable, blocking []string
	tooOld                        []string // those of behind whose release is refused
	pairs                         bool     // see WaitsForPublishers
}

// Assess compares the control group's records with the live reports of the nodes, which are keyed by node ID.
// What a node registered earlier does not count: it may have been rolled back since. tooOld lists the nodes that have
// no report because their release is refused. pairs is the result of PublishesPairs, and holds the upgrade.
func Assess(
	c *catalog.Cluster, nodes []catalog.Node, reports map[string]*peerv1.ReportResponse, tooOld []string, pairs bool,
) Status {
	control := rules.Stored(c.ApplyVersion)
	s := Status{Features: rules.Stored(c.FeatureVersion), control: control, target: control}
	if control >= rules.Newest {
		return s
	}
	supported := rules.Newest // by every member
	marked := rules.Oldest    // the highest apply version that any member's data directory is marked with
	held := pairs
	for _, n := range nodes {
		if n.State == catalog.NodeRemoved {
			continue
		}
		s.members = append(s.members, n)
		support := reports[n.ID].GetUpgrade()
		if support == nil && slices.Contains(tooOld, n.ID) {
			s.behind = append(s.behind, n.ID)
			s.tooOld = append(s.tooOld, n.ID)
			supported = rules.Oldest
			continue
		}
		if support.GetReplica() != n.Replica {
			s.unreachable = append(s.unreachable, n.ID)
			continue
		}
		newest := rules.Stored(support.GetMaxApplyVersion())
		supported = min(supported, newest)
		marked = max(marked, rules.Stored(support.GetFormatVersion()))
		held = held || support.GetHold()
		if newest < rules.Newest {
			s.behind = append(s.behind, n.ID)
		} else if support.GetHold() {
			s.blocking = append(s.blocking, n.ID)
		}
	}
	// A marked data directory shows that the upgrade to that version has begun, and a rollback is no longer possible.
	// So hold-upgrade stops the cluster at the highest marked version, not below it.
	if held {
		supported = min(supported, marked)
	}
	if marked >= rules.Newest {
		s.blocking = nil
	}
	s.pairs = pairs && marked < rules.Newest
	if len(s.members) > 0 && len(s.unreachable) == 0 {
		s.target = max(control, supported)
	}
	return s
}

// PublishesPairs reports whether a cluster has versions of event types, and still takes each as a publish of its own.
// The upgrade breaks such publishers, so only an operator may finish it.
func PublishesPairs(state catalog.Reader, c *catalog.Cluster) (bool, error) {
	if rules.Stored(c.ApplyVersion).Has(rules.WholeEvents) {
		return false, nil
	}
	stored, _, err := catalog.GetPlatform(state, 0)
	if err != nil {
		return false, err
	}
	p, err := definitions.DecodePlatform(stored)
	return err == nil && len(definitions.VersionsIn(p.Settings.EventTypes)) > 0, err
}

// WaitsForPublishers reports whether the upgrade is held because of PublishesPairs.
func (s Status) WaitsForPublishers() bool { return s.pairs }

func (s Status) done() bool { return s.Features >= rules.Newest }

// inProgress reports whether the upgrade has a step to take that nothing blocks.
func (s Status) inProgress() bool { return s.Features < s.target }

// String says what the upgrade is waiting for. It is empty when the upgrade is done.
func (s Status) String() string {
	switch {
	case s.done():
		return ""
	case s.inProgress() && len(s.FailedShards) > 0:
		return fmt.Sprintf("the upgrade to version %d waits for shard %d, which has failed",
			s.target, s.FailedShards[0])
	case s.inProgress():
		return fmt.Sprintf("the upgrade to version %d is in progress", s.target)
	}
	return s.obstacles()
}

// obstacles names the nodes that keep the control group from the newest version.
func (s Status) obstacles() string {
	var causes []string
	add := func(format string, nodes []string) {
		if len(nodes) > 0 {
			causes = append(causes, fmt.Sprintf(format, strings.Join(nodes, ", ")))
		}
	}
	add("a newer binary on %s", s.behind)
	add("a response from %s", s.unreachable)
	add("`sealane cluster upgrade` (--hold-upgrade is set on %s)", s.blocking)
	if s.pairs {
		causes = append(causes, "`sealane cluster upgrade` (the platform's catalog has versions, and publishers must "+
			"first be ready to send them in one publish)")
	}
	if len(causes) == 0 {
		causes = append(causes, "the members to register")
	}
	return fmt.Sprintf("the upgrade to version %d waits for %s", rules.Newest, strings.Join(causes, " and for "))
}
