package shard

import (
	"slices"

	"github.com/sealane/sealane/lane"
)

// closeGroups is a page of the deletion of a stream. Its groups may have more lanes than one storage batch holds, so it
// works on the first that are still open or not empty, and starts over when it is through with those.
func (t *tx) closeGroups(p *page) error {
	ids, err := groupLanes(t.st, p.Namespace, p.Selection.Destination)
	if err != nil {
		return err
	}
	unfinished := func(l *LaneRecord) bool { return l.Gate != lane.GateClosed || l.Counts.Pending() > 0 }
	var lanes []*LaneRecord
	for ; len(ids) > 0 && (len(lanes) < MaxControlPage || p.DryRun); ids = ids[1:] {
		l, err := t.peek(ids[0])
		if err != nil {
			return err
		}
		if !unfinished(l) {
			continue
		}
		if lanes = append(lanes, l); !p.DryRun && t.lanes[l.ID] == nil {
			t.keepLane(l)
			p.queued++
		}
	}
	if err := t.closeLanes(p, lanes); err != nil || p.DryRun {
		return err
	}
	if p.op.Done && (len(ids) > 0 || slices.ContainsFunc(lanes, unfinished)) {
		p.op.Done, p.op.Outstanding, p.op.Cursor = false, 0, newKey(keyOrder)
	}
	return nil
}
