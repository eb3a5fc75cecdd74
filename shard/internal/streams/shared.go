package streams

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Shared payloads. A copy of the payload for each group would multiply the bytes that a stream writes by the number of
// its groups. So from apply version 9 the message of a group refers to the payload of its entry. But a message can
// outlive the entry's place in the stream: it may be open, be a dead letter, or be replayed after its ack. An entry
// therefore leaves in two steps. Trimming takes it out of the stream, and retains its records if a group may have made
// a message of it. After the longest payload retention of the groups the records are freed. If messages still need the
// payload then, it is moved (shared_move.go). Before apply version 11 each of those messages gets a copy instead.
//
// From apply version 10 the messages of local endpoints share payloads in the same way. Such a message behaves as if it
// had a copy: only its own destination's retention ends its payload.

const (
	// detachScan bounds the items that one command reads of the index of messages by entry.
	detachScan = 4 * stream.MaxSubscriptions
)

// shareEntry makes retention keep the bytes of an entry that a group's message is about to refer to.
func (w *leasing) shareEntry(e *record.StreamEntry) {
	if e.Offset > w.Partition.Shared {
		w.Partition.Shared = e.Offset
		w.Streams.Cached[w.Partition.Part].Dirty = true
	}
}

// mayBeShared reports whether a message may share the payload of an entry that is being trimmed. The plan cannot answer
// that for endpoints, because a late Relay may come between the plan and its command.
func (t *Tx) mayBeShared(p *record.Partition, e *record.StreamEntry) (bool, error) {
	if e.Offset <= p.Shared && !releaseIsUnused(&p.Release, e.Offset) {
		return true, nil
	}
	if e.Offset > p.Pushed {
		return false, nil
	}
	return command.AnyKey(t.State, record.EntryMessagePrefix(nil, p.Part, e.Offset))
}

// retainEntry counts an entry that is being trimmed as retained.
func retainEntry(p *record.Partition, e *record.StreamEntry) {
	if p.Retained == 0 {
		p.Freed = e.Offset - 1
	}
	p.Retained++
	p.RetainedBytes += e.PayloadBytes
	p.Unlisted++
}

// releaseIsUnused reports whether the plan found that no group has a message of the entry at an offset.
func releaseIsUnused(c *record.Release, offset uint64) bool {
	i := offset - c.UnusedAfter - 1
	return offset > c.UnusedAfter && i/8 < uint64(len(c.Unused)) && c.Unused[i/8]>>(i%8)&1 == 1
}

// ScanRetained calls fn for the retained entries through an offset until it returns false.
func ScanRetained(
	p *record.Partition, r record.Reader, through uint64, fn func(*record.StreamEntry) (bool, error),
) error {
	through = min(through, p.Trimmed)
	if through <= p.Freed {
		return nil
	}
	lower := record.KeyInPartition(p, nil, record.KeyEntry).U64(p.Freed + 1)
	upper := record.KeyInPartition(p, nil, record.KeyEntry).U64(through + 1)
	return record.ScanRecords(r, lower, upper, record.DecodeEntry, fn)
}

// release carries out the Release of a plan. It runs before the plan's trim.
func (t *Tx) release(p *record.Partition, c *record.Release) error {
	p.Release = *c
	if p.Retained == 0 {
		return nil
	}
	if err := t.ListRetained(p); err != nil {
		return err
	}
	through := min(c.Free, p.Trimmed)
	var sharers map[uint64]uint64
	var err error
	if t.Follows(rules.MovedPayloads) {
		if err := t.fetchSharers(p, through); err != nil {
			return err
		}
		sharers, through, err = t.countSharers(p, through, func(m *record.Message) (bool, error) {
			return t.stopSharing(m, false)
		})
	} else {
		through, err = t.detachSharers(p, through)
	}
	if err != nil {
		return err
	}
	if through > p.Freed {
		if err := t.free(p, through, sharers); err != nil {
			return err
		}
	}
	if c.Expand.IsZero() {
		return nil
	}
	_, err = t.expandOpen(c.Expand, func(row *record.LeaseRow) bool { return row.Offset <= p.Trimmed })
	return err
}

// free deletes the retained entries through an offset, up to a bound, and the runs that list them. sharers says, by
// offset, how many messages still share each payload.
func (t *Tx) free(p *record.Partition, through uint64, sharers map[uint64]uint64) error {
	removed := 0
	err := ScanRetained(p, t.State, through, func(e *record.StreamEntry) (bool, error) {
		removed++
		n := sharers[e.Offset]
		if removed > 2*record.MaxTrim || n > 0 && t.Streams.Budget <= 0 {
			through = e.Offset - 1
			return false, nil
		}
		p.Retained--
		p.RetainedBytes -= e.PayloadBytes
		if n > 0 {
			return true, t.movePayload(p, e, n)
		}
		return true, t.deleteEntry(p, e)
	})
	if err != nil {
		return err
	}
	if p.Retained == 0 {
		through = p.Trimmed // a run may end with entries that were not retained
	}
	err = query.ScanRetainedRuns(p, t.State, func(run query.RetainedRun) (bool, error) {
		if run.Last > through {
			return false, nil
		}
		return true, t.State.Delete(record.KeyInPartition(p, t.KeyBuf(), record.KeyRetainedRun).U64(run.Last))
	})
	p.Freed = through
	return err
}

// detachSharers ends the sharing of retained entries by ordinary messages, and returns the offset through which it has
// finished. It serves apply versions 9 and 10.
func (t *Tx) detachSharers(p *record.Partition, through uint64) (uint64, error) {
	if through <= p.Freed {
		return p.Freed, nil
	}
	scanned := 0
	visit := func(offset uint64, id record.MessageID) (done bool, err error) {
		scanned++
		switch {
		case scanned > detachScan:
		case id.IsZero():
			done = true
		default:
			done, err = t.detach(p, id)
		}
		if !done {
			through = offset - 1
		}
		return done, err
	}
	err := query.ScanSharers(t.State, p, p.Freed+1, through, visit)
	return through, err
}

// detach gives a message its own copy of the payload, or marks the payload as removed if nothing needs it any more.
// done is false if the log entry has no budget left for that.
func (t *Tx) detach(p *record.Partition, id record.MessageID) (done bool, err error) {
	m, err := t.ExistingMessage(id)
	if err != nil || m.SharedIn == 0 {
		return true, err
	}
	needed, err := t.needsPayload(p, m)
	if err != nil {
		return false, err
	}
	return t.stopSharing(m, needed)
}

// stopSharing is detach for a message that is loaded and shares the payload of a retained entry.
func (t *Tx) stopSharing(m *record.Message, needed bool) (done bool, err error) {
	cost := leaseCost + len(record.EncodeMessage(t.RecordBuf(), m))
	if needed {
		cost += int(m.PayloadBytes)
	}
	if cost > t.Streams.Budget && !t.mayExceedBudget(cost) {
		return false, nil
	}
	t.Streams.Budget -= cost
	was := record.ContentBytes(m)
	if needed {
		payload, err := query.PayloadOf(m, t.State)
		if err != nil {
			return false, err
		}
		if err := t.StorePayload(m, payload); err != nil {
			return false, err
		}
	} else {
		m.PayloadRemovedAt = t.Now
	}
	m.SharedIn = 0
	return true, t.SaveContent(m, was)
}

// needsPayload reports whether a message is not delivered, is within its payload retention, or is held by an export.
func (t *Tx) needsPayload(p *record.Partition, m *record.Message) (bool, error) {
	if !stream.IsSubscription(m.Destination) {
		return true, nil // an endpoint's message needs its payload until DropPayload ends the sharing
	}
	g, err := t.Current(m)
	if err != nil || g.State != record.StateDelivered {
		return true, err
	}
	d, s, err := t.SubscriptionDefinition(record.Part{Namespace: m.Namespace, Key: m.Destination})
	if err != nil {
		return false, err
	}
	l, err := t.Peek(m.Lane)
	if err != nil {
		return false, err
	}
	replayable := !p.Deleted && g.TerminalAt.Add(query.SharedLife(d, s)) > t.Now
	// DropPayloads removes the payload later, unless it has passed the message already.
	if replayable && message.DeliveredPlace(m.ID, g) > l.PayloadsThrough {
		return true, nil
	}
	return message.ExportHeld(t.State, m)
}
