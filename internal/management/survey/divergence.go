package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/policy"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// describeCheck adds the newest comparison of a group's digests that any node reports.
func (c *survey) describeCheck(out *sealanev1.Shard, p *catalog.Placement) {
	var last *peerv1.DigestCheck
	var stateBytes uint64
	for _, report := range c.reports {
		stateBytes = max(stateBytes, reportOf(report, p.Group).GetStateBytes())
		if check := reportOf(report, p.Group).GetCheck(); check.GetIndex() > last.GetIndex() {
			last = check
		}
	}
	out.VerifiedAt = convert.Timestamp(policy.Time(last.GetUnixNanos()))
	compared := time.Unix(0, max(last.GetUnixNanos(), int64(c.record.FoundedAt)))
	interval := plan.ComparisonInterval(c.cfg.VerifyInterval, stateBytes)
	if len(p.Replicas) > 1 && comparisonOverdue(interval, compared, c.proc.Started) {
		c.add(finding.ComparisonOverdue, "", "replicas were not compared for twice --verify-interval", p.Group)
	}
	var troubles []string
	for i, r := range out.Replicas {
		r.Quarantined = slices.Contains(last.GetQuarantined(), p.Replicas[i].ID)
		if r.Quarantined {
			differs := fmt.Sprintf("the replica on node %s differs from the majority and is quarantined", r.NodeId)
			c.add(finding.ReplicaQuarantined, r.NodeId, differs, p.Group)
			troubles = append(troubles, differs+": run `sealane cluster repair --reason TEXT`")
		}
	}
	if last.GetNoMajority() {
		which := fmt.Sprintf("--shard %d", out.Number)
		if p.Group == catalog.ControlGroup {
			which = "--control-group"
		}
		c.add(finding.ReplicasDiffer, "", "replicas differ and there is no majority", p.Group)
		troubles = append(troubles, "replicas differ and there is no majority: start any node that is down, "+
			"or choose the voter to trust with `sealane cluster repair "+which+" --from NODE --reason TEXT`")
	}
	out.Diverged = len(troubles) > 0
	troubles = append(troubles, c.describeDamage(out, p)...)
	if out.Trouble != "" {
		troubles = append(troubles, out.Trouble)
	}
	out.Trouble = strings.Join(troubles, "; ")
}

// comparisonGrace is the least delay after which a comparison of replicas is overdue. It also applies after a start.
const comparisonGrace = time.Hour

func comparisonOverdue(interval time.Duration, compared, started time.Time) bool {
	late := time.Since(compared) - interval
	return interval > 0 && late > max(interval, comparisonGrace) && time.Since(started) > comparisonGrace
}

func isDamaged(r *peerv1.GroupReport) bool { return group.CauseOf(r).Code == cause.Refilling }

// describeDamage marks the replicas that are being refilled as quarantined, and names their nodes and files.
func (c *survey) describeDamage(out *sealanev1.Shard, p *catalog.Placement) (troubles []string) {
	for _, r := range out.Replicas {
		// A node opens its shards only after its control group is refilled. Until then the control group's report
		// stands in for them.
		node := c.reports[r.NodeId]
		if report := cmp.Or(reportOf(node, p.Group), reportOf(node, catalog.ControlGroup)); isDamaged(report) {
			r.Quarantined = true
			damaged := fmt.Sprintf("the replica on node %s is %s", r.NodeId, report.GetFailure())
			c.add(finding.StorageDamaged, r.NodeId, damaged, p.Group)
			troubles = append(troubles, damaged)
		}
	}
	return troubles
}
