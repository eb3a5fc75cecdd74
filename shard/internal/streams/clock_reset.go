package streams

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// What a reset of the shard clock does to leases, partitions and cursors. Package control walks over the records and
// calls these methods.

// makesRows reports whether a group's new messages get their IDs from lease records. The IDs of a group's records must
// rise, and retention goes by the time in them. So after a reset a group makes ordinary messages, until the clock has
// reached the time of its last record.
func (w *leasing) makesRows() bool {
	return w.Follows(rules.LeaseRecords) && uint64(query.Millis(w.Now)) >= w.Cursor.RecordMillis
}

// ExpandForReset expands the open rows that an item of the index of open leases stands for. A row has one time for its
// lease, its message and its ID, so its times cannot be rewound in place.
func (t *Tx) ExpandForReset(key, value []byte) error {
	ref, err := record.RefFromKey(key, value)
	if err != nil || ref.Generation != 0 {
		return err
	}
	rows, err := t.OpenRefs(ref)
	if err != nil {
		return err
	}
	t.ControlItems += len(rows)
	for _, row := range rows {
		if _, err := t.Expand(row.ID); err != nil {
			return err
		}
	}
	return nil
}

// RewindLease brings forward the end of a generation's open lease, if it has one. The consumer keeps at least the time
// of a new lease.
func (t *Tx) RewindLease(id record.MessageID, g *record.Generation) error {
	a := query.OpenAttemptOf(g)
	if a == nil {
		return nil
	}
	d, err := t.Pinned(g)
	if err != nil {
		return err
	}
	end := t.Meta.Reset.Rewind(a.Deadline, t.Now.Add(d.Timeout))
	if end == a.Deadline {
		return nil
	}
	return t.moveLease(record.Ref{ID: id, Generation: g.Number}, g, end.Sub(t.Now))
}

// RewindPartition handles a partition's entries, its open day, and the grace period of its deleted subscriptions.
func (t *Tx) RewindPartition(_, value []byte) error {
	stored, err := record.DecodePartition(value)
	if err != nil {
		return err
	}
	h, err := t.Part(stored.Part)
	if err != nil {
		return err
	}
	p := h.Partition
	record.NoteReset(p, &t.Meta.Reset)
	for i := range p.Departed {
		d := &p.Departed[i]
		t.NotAfterNow(&d.Since)
		d.Until = min(d.Until, t.Now.Add(query.RetentionGrace))
	}
	t.NotAfterNow(&p.DroppedAt)
	p.Day.Start = min(p.Day.Start, record.PeriodOf(t.Now, record.Day))
	p.Revision++ // a plan to trim may have been made by the false time
	h.Dirty = true
	h.Redefined = true
	return nil
}

// RewindCursor handles the owner, the pause of a seek and the drain of a subscription.
func (t *Tx) RewindCursor(_, value []byte) error {
	stored, err := record.DecodeCursor(value)
	if err != nil {
		return err
	}
	h, err := t.Part(stored.Part)
	if err != nil {
		return err
	}
	d, err := t.Newest(stored.Namespace, stored.Key)
	if err != nil {
		return err
	}
	c := h.Cursor
	if d != nil {
		c.OwnedUntil = t.Meta.Reset.Rewind(c.OwnedUntil, t.Now.Add(d.Timeout))
	}
	c.Seeking = min(c.Seeking, t.Now.Add(SeekPause))
	t.NotAfterNow(&c.Added, &c.Queues.DrainSince, &c.ReadableSince, &c.KeyReleased)
	h.Dirty = true
	h.Announce = true
	return nil
}

// RewindPin brings forward the ends of the backups' pins. When those backups began is no longer known.
func (t *Tx) RewindPin(_, _ []byte) error {
	pins, err := record.GetPins(t.State)
	if err != nil {
		return err
	}
	for i, p := range pins {
		pins[i] = record.Pin{Backup: p.Backup, Until: t.Meta.Reset.Rewind(p.Until, t.Now)}
	}
	return record.SetPins(t.State, pins)
}

// RewindRetainedRun lets a run of retained entries count as trimmed now. Runs are freed in order, so one with the false
// time would keep all later ones.
func (t *Tx) RewindRetainedRun(key, value []byte) error {
	d := record.OpenRecord("retained entries", value)
	e := record.NewRecord(24)
	e.Time(min(d.Time(), t.Now))
	e.Uint(d.Uint())
	if err := d.Finish(); err != nil {
		return err
	}
	return t.State.Set(key, e.B)
}
