package upgrade

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

// Status says how far a cluster is from the newest apply version of this build.
type Status struct {
	// Features is the version whose features calls may use.
	Features rules.Version

	raised  bool // the control group is at the newest version, so members no longer need to confirm
	members []catalog.Node

	// Node IDs that keep the upgrade from beginning.
	behind, unreachable, holding []string
}

// Assess compares the control group's records with the live reports of the nodes, which are keyed by node ID.
// What a node registered earlier does not count: it may have been rolled back since.
func Assess(c *catalog.Cluster, nodes []catalog.Node, reports map[string]*peerv1.ReportResponse) Status {
	s := Status{Features: rules.Stored(c.FeatureVersion), raised: rules.Stored(c.ApplyVersion) >= rules.Newest}
	if s.raised {
		return s
	}
	marked := false
	for _, n := range nodes {
		if n.State == catalog.NodeRemoved {
			continue
		}
		s.members = append(s.members, n)
		switch support := reports[n.ID].GetUpgrade(); {
		case reports[n.ID] == nil || support != nil && support.GetReplica() != n.Replica:
			s.unreachable = append(s.unreachable, n.ID)
		case rules.Version(support.GetMaxApplyVersion()) < rules.Newest:
			s.behind = append(s.behind, n.ID)
		case rules.Version(support.GetFormatVersion()) >= rules.Newest:
			marked = true
		case support.GetHold():
			s.holding = append(s.holding, n.ID)
		}
	}
	if marked {
		s.holding = nil // the upgrade has begun, and a hold can no longer keep a rollback possible
	}
	return s
}

func (s Status) done() bool { return s.Features >= rules.Newest }

func (s Status) blocked() bool { return len(s.behind)+len(s.unreachable)+len(s.holding) > 0 }

// String says what the upgrade is waiting for. It is empty when the upgrade is done.
func (s Status) String() string {
	switch {
	case s.done():
		return ""
	case !s.blocked():
		return fmt.Sprintf("the upgrade to version %d is in progress", rules.Newest)
	}
	var causes []string
	add := func(format string, nodes []string) {
		if len(nodes) > 0 {
			causes = append(causes, fmt.Sprintf(format, strings.Join(nodes, ", ")))
		}
	}
	add("a newer binary on %s", s.behind)
	add("a response from %s", s.unreachable)
	add("`sealane cluster upgrade` (--hold-upgrade is set on %s)", s.holding)
	return fmt.Sprintf("the upgrade to version %d waits for %s", rules.Newest, strings.Join(causes, " and for "))
}
