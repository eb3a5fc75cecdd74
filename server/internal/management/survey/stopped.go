package survey

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/server/internal/base/finding"
	"github.com/sealane/sealane/server/internal/replica/group"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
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
		cause := fmt.Sprintf("%s cannot apply %s, so it accepts and sends nothing; "+
			"backups fail, and erasures wait for it", name, group.NameOf(q.failedAt))
		f := c.add(finding.ShardFailed, "", cause, q.group)
		if len(q.stopped) > 0 {
			f.NextStep = "the error is in the log of " + strings.Join(q.stopped, ", ") + "; " + f.GetNextStep()
		}
		return fmt.Sprintf("entry %d cannot be applied", q.failedAt.GetIndex())
	}
	for _, node := range q.stopped {
		entry := group.NameOf(reportOf(c.reports[node], q.group).GetFailedEntry())
		cause := fmt.Sprintf("the replica of %s on node %s cannot apply %s", name, node, entry)
		c.add(finding.ReplicaStopped, node, cause, q.group).NextStep = finding.RefillStopped
		trouble = fmt.Sprintf("the replica on node %s has stopped", node)
	}
	return trouble
}
