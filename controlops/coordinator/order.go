package coordinator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
)

// Operations run concurrently, and a step that is retried after an election can reach its shard after a step of a
// later operation. An earlier pause would then undo a later resume. So an operation starts in a shard only when the
// earlier operations that could undo it have ended there. The order is derived from the control state alone, which
// lets the next leader keep it.

// undoneBy lists, for each kind, the kinds that can undo its effect on the same destination. A pause must take effect
// at once, so it lists only kinds that end with their first page.
var undoneBy = map[controlops.Kind][]controlops.Kind{
	controlops.PauseLane:      {controlops.PauseLane, controlops.ResumeLane},
	controlops.ResumeLane:     {controlops.PauseLane, controlops.ResumeLane},
	controlops.RepinMessages:  {controlops.RepinMessages},
	controlops.Recover:        {controlops.RepinMessages},
	controlops.Seek:           {controlops.Seek, controlops.CancelMessages},
	controlops.CancelMessages: {controlops.Seek},
}

// mustFollow reports whether o is an earlier operation that could undo the run's operation.
func (x *run) mustFollow(o *catalog.Operation) bool {
	own, other := x.order.Work, o.Work
	if other == nil || o.Sequence >= x.sequence || own.DryRun || other.DryRun {
		return false
	}
	sameDestination := own.Namespace == other.Namespace && own.Destination == other.Destination
	return sameDestination && slices.Contains(undoneBy[own.Kind], other.Kind)
}

// releaseTargets starts the held targets that wait for none of the open operations.
func (c *Coordinator) releaseTargets(open []catalog.Operation) {
	var held []*target
	for _, t := range c.unreleased {
		if earlier := t.waitsFor(open); earlier != nil {
			t.noteEarlier(earlier)
			held = append(held, t)
		} else {
			close(t.released)
		}
	}
	c.unreleased = held
}

// waitsFor returns the oldest operation that the target must follow and that has not ended in its shard, or nil.
func (t *target) waitsFor(open []catalog.Operation) *catalog.Operation {
	group := t.read().Group
	for i := range open {
		o := &open[i]
		if !t.run.mustFollow(o) {
			continue
		}
		if other := o.Target(group); other != nil && !other.State.Done() {
			return o
		}
	}
	return nil
}

// noteEarlier sets the target's detail to name the operation that it waits for.
func (t *target) noteEarlier(earlier *catalog.Operation) {
	id := strings.TrimPrefix(earlier.ID, earlier.Work.Namespace+"/") // users know the ID without its namespace
	t.set(func(o *catalog.OperationTarget) {
		// A cancelled operation does not wait. The detail of a target that is done would count as outstanding work.
		if t.run.stopping.Err() == nil && !o.State.Done() {
			o.Detail = fmt.Sprintf("waits for the earlier operation %s (%s)", id, earlier.Work.Kind)
		}
	})
}
