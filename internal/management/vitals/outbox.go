package vitals

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/outboxrelay"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// outboxes has what each member relays, by node ID. The value is nil for a member that has not said so.
type outboxes map[string]*peerv1.Outbox

// updated returns the outboxes of the current members. A member that is down keeps its last report, because the fault
// is about the nodes' settings, and must neither begin nor end with a restart.
func (o outboxes) updated(members []string, reports map[string]peerReport) outboxes {
	next := outboxes{}
	for _, node := range members {
		next[node] = o[node]
		// The announcement of a shutdown has no other vitals.
		if report, heard := reports[node]; heard && !report.GetStopping() {
			next[node] = report.GetOutbox()
		}
	}
	return next
}

// fault names the rows that only one member of several relays. It returns nil while any member's outbox is unknown,
// since that member may relay them too.
func (o outboxes) fault() *peerv1.Fault {
	if len(o) < 2 || slices.Contains(slices.Collect(maps.Values(o)), nil) {
		return nil
	}
	var causes []string
	for _, node := range slices.Sorted(maps.Keys(o)) {
		if own := o[node]; own.GetDatabase() != "" && !o.hasSecondRelay(node) {
			causes = append(causes, fmt.Sprintf("only node %s relays the namespace %q of the database %q",
				node, own.GetNamespace(), own.GetDatabase()))
		}
	}
	if len(causes) == 0 {
		return nil
	}
	return finding.Fault(finding.OutboxSingleRelay, "%s; those outbox rows wait whenever that node is down",
		strings.Join(causes, ", and "))
}

// hasSecondRelay reports whether another member relays all the rows that a node relays.
func (o outboxes) hasSecondRelay(node string) bool {
	for other, theirs := range o {
		covers := theirs.GetNamespace() == o[node].GetNamespace() || theirs.GetNamespace() == outboxrelay.AllNamespaces
		if other != node && covers && theirs.GetDatabase() == o[node].GetDatabase() {
			return true
		}
	}
	return false
}
