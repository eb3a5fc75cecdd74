package coordinator

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/controlops"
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
	controlops.Seek:           {controlops.Seek, controlops.CancelMessages},
	controlops.CancelMessages: {controlops.Seek},
}

// keepsOrder reports whether an operation can wait for another, or make another wait.
func keepsOrder(w *controlops.Work) bool {
	return w != nil && !w.DryRun && undoneBy[w.Kind] != nil
}

// mustFollow reports whether the earlier operation could undo the later one.
func mustFollow(later, earlier *controlops.Work) bool {
	if !keepsOrder(later) || !keepsOrder(earlier) {
		return false
	}
	sameDestination := later.Namespace == earlier.Namespace && later.Destination == earlier.Destination
	return sameDestination && slices.Contains(undoneBy[later.Kind], earlier.Kind)
}

// releaseAfter lets the target start, unless it must follow one of the earlier operations that is still open in its
// shard.
func (t *target) releaseAfter(earlier []catalog.Operation) {
	select {
	case <-t.released:
		return
	default:
	}
	group := t.read().Group
	for i := range earlier {
		o := &earlier[i]
		if !mustFollow(t.run.order.Work, o.Work) {
			continue
		}
		if other := o.Target(group); other != nil && !other.State.Done() {
			t.noteEarlier(o.Work.Kind)
			return
		}
	}
	close(t.released)
}

// noteEarlier sets the target's detail to say which kind of operation it waits for.
func (t *target) noteEarlier(kind controlops.Kind) {
	t.set(func(o *catalog.OperationTarget) {
		// A cancelled operation does not wait. The detail of a target that is done would count as outstanding work.
		if t.run.stopping.Err() == nil && !o.State.Done() {
			o.Detail = fmt.Sprintf("waits: an earlier %s operation has not ended in this shard", kind)
		}
	})
}
