package shard

// total returns how many items an operation will examine, before its first page is executed. It adds up the lanes'
// counters and reads no items. estimated is set if the counters do not match the filter exactly. The total is 0 if too
// many lanes would have to be read.
func (t *tx) total(p *page) (n uint64, estimated bool, err error) {
	a := &actions[p.Action]
	if len(p.Selection.Messages) > 0 {
		return uint64(len(p.Selection.Messages)), a.manyPerMessage, nil
	}
	if a.count == nil {
		return 0, false, nil
	}
	f := p.filter()
	uncounted := f.After != 0 || p.Selection.FailedBefore != 0 || f.ErrorClass != ""
	estimated = uncounted || a.exact == nil || !a.exact(f)
	lanes, err := t.lanesFor(p)
	if err != nil || len(lanes) >= MaxControlScan {
		return 0, false, err
	}
	for _, id := range lanes {
		l, err := t.peek(id)
		if err != nil {
			return 0, false, err
		}
		n += a.count(f, &l.Counts)
	}
	return n, estimated, nil
}

// waiting counts those failed generations of a lane that the filter's state and reason select and that were not replayed.
func (f *DeadLetterFilter) waiting(c *LaneCounts) (n uint64) {
	for reason := firstFailure; reason <= lastFailure; reason++ {
		if i := reason - firstFailure; f.selects(reason) {
			n += c.Failed[i] - c.Replayed[i]
		}
	}
	return n
}

// lanesFor are the lanes whose messages an operation is about, without those for exports; at most MaxControlScan.
func (t *tx) lanesFor(p *page) (ids []LaneID, err error) {
	if p.Selection.Destination != "" {
		return laneIDs(t.st, p.Namespace, p.Selection.Destination)
	}
	prefix := []byte(newKey(keyLaneByName).text(p.Namespace))
	err = t.st.Scan(prefix, after(prefix), false, func(k, v []byte) (bool, error) {
		if _, exports := ExportShard(be32(k[max(len(k)-4, 0):])); exports {
			return true, nil
		}
		d := openRecord("lane name", v)
		ids = append(ids, LaneID(d.u32()))
		return len(ids) < MaxControlScan, d.finish()
	})
	return ids, err
}
