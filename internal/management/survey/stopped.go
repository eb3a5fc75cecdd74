package survey

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// failedAt returns the entry at which a shard has failed, or nil.
func (c *survey) failedAt(number uint32) *peerv1.FailedEntry {
	if number == catalog.ControlGroup {
		return nil
	}
	ref, err := c.groups.Ref(number)
	if err != nil {
		return nil // the shard has just been added
	}
	return ref.FailedAt.Load()
}

// addStoppedFindings reports a failed shard, or else its replicas that have stopped at an entry. It returns the shard's
// trouble, or "".
func (c *survey) addStoppedFindings(q *quorum) (trouble string) {
	name := catalog.GroupName(q.group)
	if q.failedAt != nil {
		cause := group.NameOf(q.failedAt) + " cannot be applied, so the shard has stopped"
		f := c.add(finding.ShardFailed, "", cause, q.group)
		if len(q.stopped) > 0 {
			f.NextStep = "the error is in the log of " + strings.Join(q.stopped, ", ") + "; " + f.GetNextStep()
		}
		return fmt.Sprintf("entry %d cannot be applied", q.failedAt.GetIndex())
	}
	for _, node := range q.stopped {
		entry := group.NameOf(reportOf(c.reports[node], q.group).GetFailedEntry())
		cause := fmt.Sprintf("the replica of %s on node %s cannot apply %s", name, node, entry)
		finding.AdviseRefill(c.add(finding.ReplicaStopped, node, cause, q.group))
		trouble = fmt.Sprintf("the replica on node %s has stopped", node)
	}
	return trouble
}

// addNoLeader reports a group without a leader. It does so for a failed shard too, because existing alerts page on
// that kind, but an election is no remedy then.
func (c *survey) addNoLeader(q *quorum) {
	f := c.add(finding.NoLeader, "", "no leader with a majority is known", q.group)
	switch {
	case q.failedAt == nil:
		f.NextStep = finding.Rules[finding.NoLeader].Next
	case len(f.GetShards()) == 1 && !f.GetControlGroup():
		f.NextStep = finding.AfterFailure
	}
}
