package streams

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Trimming. How far retention may go depends on every subscription of a partition and on the unsettled messages of its
// groups, which is too much for every replica to read in apply. So the leader makes a plan from a snapshot (PlanTrim)
// and proposes its result as a TrimEntries. Progress of the subscriptions only lets more entries go. A new definition
// or a seek can make the plan unsafe, so both raise the partition's revision, and a plan for another revision is
// refused. One command removes a bounded number of entries, and the leader plans again for the rest. The rules
// themselves are in package query.

// TrimEntries carries out a plan, unless a subscription was added or moved since it was made.
func (t *Tx) TrimEntries(c *command.TrimEntries) (command.Result, error) {
	h, err := t.Part(c.Part)
	if err != nil || h.Partition == nil || h.Partition.Revision != c.Revision {
		return command.Result{Rejected: record.ErrStale.With("revision", "the partition has changed")}, err
	}
	p := h.Partition
	if err := t.release(p, &c.Release); err != nil {
		return command.Result{}, err
	}
	defer func() { p.Release = record.Release{} }()
	removed := 0
	charge := func(cost int) bool {
		if removed == 2*record.MaxTrim || t.Streams.Budget <= 0 {
			return false
		}
		removed++
		t.Streams.Budget -= cost
		return true
	}
	var entries []*record.StreamEntry
	err = p.ScanEntries(t.State, 0, func(e *record.StreamEntry) (bool, error) {
		if e.Offset > c.Through {
			return false, nil
		}
		if fits := charge(e.Size() - int(e.PayloadBytes)); !fits {
			return false, nil
		}
		entries = append(entries, e)
		return true, nil
	})
	if err != nil {
		return command.Result{}, err
	}
	gone, err := t.removeEntries(p, entries)
	if err != nil {
		return command.Result{}, err
	}
	if err := t.removeKeptKeys(p, charge); err != nil {
		return command.Result{}, err
	}
	if p.Deleted {
		if err := t.removeCursors(p, charge); err != nil {
			return command.Result{}, err
		}
	}
	dropped, err := t.overtake(p, c, gone)
	if err != nil {
		return command.Result{}, err
	}
	query.ForgetDeparted(p, t.Now)
	t.countDropped(p, dropped)
	h.Dirty = true
	return command.Result{Stream: command.NewStreamResult(record.KindTrimEntries, dropped, nil)}, nil
}

// countDropped records that retention has removed unread entries.
func (t *Tx) countDropped(p *record.Partition, dropped uint64) {
	p.DroppedUnread += dropped
	if dropped > 0 && t.Follows(rules.LossTimes) {
		p.DroppedAt = t.Now
	}
}

// removeEntries trims the oldest entries, and returns their outlines for overtake. It runs after their scan has ended,
// because each read within a scan would open an iterator of its own.
func (t *Tx) removeEntries(p *record.Partition, entries []*record.StreamEntry) (gone []*record.StreamEntry, err error) {
	for _, e := range entries {
		gone = append(gone, record.Outline(e))
		if err := t.removeEntry(p, e); err != nil {
			return nil, err
		}
	}
	return gone, nil
}

// removeEntry trims the oldest entry. An idempotency key that has not expired stays, and is listed for later removal.
func (t *Tx) removeEntry(p *record.Partition, e *record.StreamEntry) (err error) {
	p.Trimmed = e.Offset
	p.Bytes -= e.PayloadBytes
	switch {
	case e.IdempotencyKey == "":
	case e.KeyUntil < t.Now || p.Deleted:
		err = t.forgetKey(p, record.EntryDedupKey(p, e))
	default:
		listed := record.KeyInPartition(p, t.KeyBuf(), record.KeyKeptEntryKey).Time(e.KeyUntil).U64(e.Offset)
		err = t.State.Set(listed, record.EntryDedupKey(p, e))
	}
	if err != nil {
		return err
	}
	shared, err := t.mayBeShared(p, e)
	if err != nil {
		return err
	}
	if shared {
		retainEntry(p, e)
		return nil
	}
	return t.deleteEntry(p, e)
}

func (t *Tx) deleteEntry(p *record.Partition, e *record.StreamEntry) error {
	if e.PayloadBytes > record.SmallPayload {
		key := record.KeyInPartition(p, t.KeyBuf(), record.KeyEntryPayload).U64(e.Offset)
		if err := t.State.Delete(key); err != nil {
			return err
		}
	}
	return t.deleteLabels(p, e)
}

// deleteLabels deletes an entry's own record, but not the record of a large payload.
func (t *Tx) deleteLabels(p *record.Partition, e *record.StreamEntry) error {
	p.LabelBytes -= record.LabelBytes(p, e)
	if !e.Given.IsZero() {
		if err := t.State.Delete(record.GivenKey(t.KeyBuf(), p, e.Given)); err != nil {
			return err
		}
	}
	return t.State.Delete(record.KeyInPartition(p, t.KeyBuf(), record.KeyEntry).U64(e.Offset))
}

// forgetKey removes an idempotency key, unless it was used again and has not expired.
func (t *Tx) forgetKey(p *record.Partition, key []byte) error {
	if record.HasExpiredByDay(key, t.Now) {
		return t.State.Delete(key) // reading the record would fetch a block that no cache has
	}
	first, err := record.GetRecord(t.State, key, record.DecodePublished)
	if err != nil || first == nil || t.Now <= first.Until && !p.Deleted {
		return err
	}
	return t.State.Delete(key)
}

func (t *Tx) removeKeptKeys(p *record.Partition, charge func(cost int) bool) error {
	before := t.Now
	if p.Deleted {
		before = policy.MaxTime
	}
	return query.ScanKeptKeys(p, t.State, before, func(_ policy.Time, k, key []byte) (bool, error) {
		if fits := charge(len(k) + len(key)); !fits {
			return false, nil
		}
		if err := t.forgetKey(p, key); err != nil {
			return false, err
		}
		return true, t.State.Delete(k)
	})
}

func (t *Tx) removeCursors(p *record.Partition, charge func(cost int) bool) error {
	if err := t.WriteParts(); err != nil {
		return err
	}
	return p.ScanCursors(t.State, func(c *record.Cursor) (bool, error) {
		if fits := charge(leaseCost); !fits {
			return false, nil
		}
		h, err := t.Part(c.Part)
		if err != nil {
			return false, err
		}
		h.Cursor = nil
		h.Dirty = true
		return true, nil
	})
}

// HoldEntries begins, extends or ends the pin of a backup.
func (t *Tx) HoldEntries(c *command.HoldEntries) error {
	pins, err := record.GetPins(t.State)
	if err != nil {
		return err
	}
	if !t.Follows(rules.NamedPins) {
		return record.SetPins(t.State, record.Pins{{Until: max(pins.Until(), t.Now.Add(c.For))}})
	}
	return record.SetPins(t.State, pins.Renew(c.Backup, t.Now, t.Now.Add(c.For)))
}
