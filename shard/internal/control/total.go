package control

import (
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// total returns how many items an operation will examine, before its first page is executed. It adds up the lanes'
// counters and reads no items. estimated is set if the counters do not match the filter exactly. The total is 0 if too
// many lanes would have to be read.
func (t *Tx) total(p *Page) (n uint64, estimated bool, err error) {
	a := &actions[p.Action]
	if len(p.Selection.Messages) > 0 && !p.ErasesMany() {
		return uint64(len(p.Selection.Messages)), a.manyPerMessage, nil
	}
	if a.count == nil {
		return 0, false, nil
	}
	f := t.filter(p)
	uncounted := f.After != 0 || p.Selection.FailedBefore != 0 || f.ErrorClass+f.Error+f.EventType != "" ||
		f.ErrorHash|f.CauseHash != 0
	if t.coversExpired(p) && f.State != record.StateUnspecified {
		uncounted = true // one counter has the held exports of both states
	}
	estimated = uncounted || a.exact == nil || !a.exact(f)
	lanes, err := t.lanesFor(p)
	if err != nil || len(lanes) >= record.MaxControlScan {
		return 0, false, err
	}
	for _, id := range lanes {
		l, err := t.Peek(id)
		if err != nil {
			return 0, false, err
		}
		own := *f
		own.Destination = l.Destination // the kind of a lane decides which of its failures are dead letters
		n += a.count(&own, &l.Counts)
	}
	return n, estimated, nil
}

// lanesFor returns the lanes whose messages an operation is about, without the lanes for exports. It returns at most
// MaxControlScan lanes of a namespace.
func (t *Tx) lanesFor(p *Page) (ids []record.LaneID, err error) {
	if p.Selection.Destination != "" {
		return t.LaneIDs(p.Namespace, p.Selection.Destination)
	}
	prefix := []byte(record.NewKey(record.KeyLaneByName).Text(p.Namespace))
	err = t.State.Scan(prefix, record.PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
		slot := record.Uint32At(k[max(len(k)-4, 0):])
		if _, exports := record.ExportShard(slot); exports {
			return true, nil
		}
		id, err := record.LaneOfName(k, v)
		ids = append(ids, id)
		return len(ids) < record.MaxControlScan, err
	})
	return ids, err
}

func countScheduled(_ *query.DeadLetterFilter, c *record.LaneCounts) uint64 { return c.Scheduled }
func countUncertain(_ *query.DeadLetterFilter, c *record.LaneCounts) uint64 { return c.Uncertain }
func countUnrelayed(_ *query.DeadLetterFilter, c *record.LaneCounts) uint64 { return c.Held }

// countWaiting counts a lane's failed generations that match the filter's state and reason and were not replayed.
func countWaiting(f *query.DeadLetterFilter, c *record.LaneCounts) (n uint64) {
	for reason := record.FirstFailure; reason <= record.LastFailure; reason++ {
		if query.SelectsReason(f, reason) {
			i := reason - record.FirstFailure
			n += c.Failed[i] - c.Replayed[i]
		}
	}
	return n
}

func anyFilter(*query.DeadLetterFilter) bool { return true }

func allDeadLetters(f *query.DeadLetterFilter) bool {
	return f.Reason == record.ReasonNone && f.State != record.StateExpired
}
