package streams

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// With trim_settled a publish makes room for itself, so that it is never refused just because the leader has not
// trimmed yet. That takes a walk over the cursors, so the publish frees a little more than it needs.

const (
	// spareShare and spareEntries bound what a publish frees beyond its need: a 64th of max_bytes, in 256 entries.
	spareShare   = 64
	spareEntries = 256
	// roomBudget bounds what the publishes of one log entry write in order to remove entries, in bytes.
	roomBudget = 4 << 20
)

// makeRoom frees space for an entry, or returns a rejection that says what keeps the partition full. Both take a walk
// over the cursors, so one rejection stands for the rest of the log entry.
func (t *Tx) makeRoom(h *txn.CachedPart, s *stream.Stream, e *record.StreamEntry) (*record.Rejection, error) {
	if rej := checkFits(s, e.PayloadBytes); rej != nil {
		return rej, nil
	}
	if h.Full != nil {
		return h.Full, nil
	}
	var why string
	var err error
	if s.TrimSettled {
		why, err = t.trimSettled(h, s, e.PayloadBytes)
	} else {
		why, err = t.whyKept(h.Partition)
	}
	if err != nil || why == "" {
		return nil, err
	}
	fits, err := t.overtakeStopped(h, s, e.PayloadBytes)
	if err == nil && !fits {
		fits, err = t.overtakeOverdue(h, s, e.PayloadBytes)
	}
	if err != nil || fits {
		return nil, err
	}
	h.Full = record.ErrStreamFull.With("stream", "%q holds its max_bytes of %d in partition %d; %s",
		s.Name, s.MaxBytes, h.Name.Partition, why)
	return h.Full, nil
}

// checkFits refuses a payload that even an empty partition could not hold.
func checkFits(s *stream.Stream, size uint64) *record.Rejection {
	if s.MaxBytes == 0 || size <= s.MaxBytes {
		return nil
	}
	return record.ErrInvalidArgument.With("payload", "has %d bytes, and the stream's max_bytes is %d", size, s.MaxBytes)
}

// whyKept says why retention has not removed a partition's oldest entry.
func (t *Tx) whyKept(p *record.Partition) (why string, err error) {
	if err := t.WriteParts(); err != nil {
		return "", err
	}
	plan, err := query.PlanTrim(t.State, p, t.Now, 1)
	if err != nil {
		return "", err
	}
	if plan.Oldest != "" {
		why = fmt.Sprintf("subscription %q holds its oldest entry; ", stream.Name(plan.Oldest))
	}
	switch {
	case plan.Delayed:
		why += fmt.Sprintf("retention waits for %s after a subscription was added or deleted", query.RetentionGrace)
	case plan.Rule != stream.KeepAll:
		why += fmt.Sprintf("retention_maxlen keeps the newest %d entries", plan.Maxlen)
	case plan.MaxAge > 0:
		why += fmt.Sprintf("retention_max_age keeps entries for %s", plan.MaxAge)
	default:
		why += "nothing is trimmed without retention_maxlen, or with an event_store subscription"
	}
	return why, nil
}

// trimSettled removes the oldest entries until a payload fits max_bytes, or returns why it cannot. It removes none if
// too few are settled.
func (t *Tx) trimSettled(h *txn.CachedPart, s *stream.Stream, size uint64) (why string, err error) {
	p := h.Partition
	if err := t.WriteCached(); err != nil {
		return "", err
	}
	present, err := query.NeedsOf(p, t.State)
	if err != nil {
		return "", err
	}
	held, err := query.PinnedUntil(t.State)
	if err != nil || present.Readers.Pushes > 0 && held > t.Now {
		return "a backup keeps its entries for now", err
	}
	n, _ := present.WithDeparted(p, t.Now)
	enough, most, err := t.measureRoom(p, n.Floor, p.Bytes+size-s.MaxBytes, s.MaxBytes/spareShare)
	if err != nil {
		return "", err
	}
	through, holder, err := n.Settled(t.State, p, most)
	if err != nil || through < enough {
		if holder == "" {
			return fmt.Sprintf("a subscription that was deleted in the last %s still holds its oldest entries",
				query.RetentionGrace), err
		}
		return fmt.Sprintf("subscription %q has not settled its oldest entries", stream.Name(holder)), err
	}
	h.Dirty = true
	h.Announce = true
	err = p.ScanEntries(t.State, 0, func(e *record.StreamEntry) (bool, error) {
		if e.Offset > through {
			return false, nil
		}
		t.Streams.RoomSpent += removalCost(e)
		return true, t.removeEntry(p, e)
	})
	if p.Bytes+size > s.MaxBytes {
		why = "settled entries are still being removed, so try again"
	}
	return why, err
}

// overtakeStopped makes room in a full partition by removing entries that only stopped subscriptions hold, and reports
// whether the payload fits then. Otherwise one dead endpoint would make the stream refuse every publish indefinitely.
func (t *Tx) overtakeStopped(h *txn.CachedPart, s *stream.Stream, size uint64) (fits bool, err error) {
	if !t.Follows(rules.DestinationHealth) {
		return false, nil
	}
	p := h.Partition
	if err := t.WriteCached(); err != nil {
		return false, err
	}
	n, err := query.NeedsOf(p, t.State)
	if err != nil {
		return false, err
	}
	held, err := query.PinnedUntil(t.State)
	if err != nil || n.Running == n.Floor || held > t.Now {
		return false, err
	}
	n.Floor = n.Running
	n, _ = n.WithDeparted(p, t.Now)
	enough, through, err := t.measureRoom(p, n.Floor, p.Bytes+size-s.MaxBytes, s.MaxBytes/spareShare)
	if err != nil {
		return false, err
	}
	switch {
	case s.TrimSettled:
		through, _, err = n.Settled(t.State, p, through)
	case s.Maxlen == nil && n.CapFrom > t.Now: // the cap comes from a subscription that was just added
		return false, nil
	default:
		through, _, err = n.ByLength(t.State, p, s, through)
	}
	if err != nil || through < enough {
		return false, err
	}
	err = t.overtakeThrough(h, through)
	return p.Bytes+size <= s.MaxBytes, err
}

// overtakeOverdue makes room in a full partition by removing unread entries that the built-in age has spared, and
// reports whether the payload fits then. Otherwise a forgotten consumer group would stop the stream's endpoints.
func (t *Tx) overtakeOverdue(h *txn.CachedPart, s *stream.Stream, size uint64) (fits bool, err error) {
	if !t.Follows(rules.DefaultsSpareUnread) {
		return false, nil
	}
	p := h.Partition
	overdue, err := query.Overdue(t.State, p, s, t.Now)
	if err != nil || overdue == p.Trimmed {
		return false, err
	}
	enough, most, err := t.measureRoom(p, overdue, p.Bytes+size-s.MaxBytes, s.MaxBytes/spareShare)
	if err != nil || overdue < enough {
		return false, err
	}
	err = t.overtakeThrough(h, min(most, overdue))
	return p.Bytes+size <= s.MaxBytes, err
}

// overtakeThrough removes the entries through an offset, and counts those that were unread.
func (t *Tx) overtakeThrough(h *txn.CachedPart, through uint64) error {
	p := h.Partition
	var gone []*record.StreamEntry
	err := p.ScanEntries(t.State, 0, func(e *record.StreamEntry) (bool, error) {
		if e.Offset > through {
			return false, nil
		}
		t.Streams.RoomSpent += removalCost(e)
		gone = append(gone, record.Outline(e))
		return true, t.removeEntry(p, e)
	})
	if err != nil {
		return err
	}
	dropped, err := t.overtakeAll(p, gone)
	if err != nil {
		return err
	}
	t.countDropped(p, dropped)
	h.Dirty = true
	h.Announce = true
	return nil
}

// measureRoom returns two offsets. Removing the entries through enough frees the bytes that are asked for, or uses up
// roomBudget. Removing those through most frees the spare bytes too. The scan stops at the first entry after floor.
func (t *Tx) measureRoom(p *record.Partition, floor, bytes, spare uint64) (enough, most uint64, err error) {
	var freed uint64
	spent := t.Streams.RoomSpent
	enough, most = p.Trimmed, p.Trimmed
	err = p.ScanEntries(t.State, 0, func(e *record.StreamEntry) (bool, error) {
		spent += removalCost(e)
		if spent > roomBudget {
			return false, nil
		}
		if freed < bytes {
			enough = e.Offset
		}
		most = e.Offset
		freed += e.PayloadBytes
		return most <= floor && freed < bytes+spare && p.Count(enough, most) < spareEntries, nil
	})
	return enough, most, err
}

// removalCost estimates the bytes that removeEntry writes.
func removalCost(e *record.StreamEntry) int { return 128 + len(e.OrderingKey) + len(e.IdempotencyKey) }
