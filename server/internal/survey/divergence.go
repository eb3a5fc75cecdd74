package survey

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/server/internal/convert"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// describeCheck adds the newest comparison of a group's digests that any node reports.
func (c *survey) describeCheck(out *sealanev1.Shard, p *catalog.Placement) {
	var last *peerv1.DigestCheck
	for _, report := range c.reports {
		if check := reportOf(report, p.Group).GetCheck(); check.GetIndex() > last.GetIndex() {
			last = check
		}
	}
	out.VerifiedAt = convert.Timestamp(policy.Time(last.GetUnixNanos()))
	var troubles []string
	for i, r := range out.Replicas {
		if r.Quarantined = slices.Contains(last.GetQuarantined(), p.Replicas[i].ID); r.Quarantined {
			troubles = append(troubles, fmt.Sprintf(
				"the replica on node %s differs from the majority and is quarantined: run `sealane cluster repair`", r.NodeId))
		}
	}
	if last.GetNoMajority() {
		which := fmt.Sprintf("--shard %d", out.Number)
		if p.Group == catalog.ControlGroup {
			which = "--control-group"
		}
		troubles = append(troubles, "replicas differ and there is no majority: start any node that is down, "+
			"or choose the voter to trust with `sealane cluster repair "+which+" --from NODE`")
	}
	out.Diverged = len(troubles) > 0
	if out.Diverged && rules.Version(out.ApplyVersion) == rules.Oldest {
		troubles = append(troubles, "a repair needs `sealane cluster upgrade` first")
	}
	if out.Trouble != "" {
		troubles = append(troubles, out.Trouble)
	}
	out.Trouble = strings.Join(troubles, "; ")
}
