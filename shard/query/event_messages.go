package query

import (
	"slices"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// MessagesOfEntry returns the ordinary messages that a lane has of an entry that was appended at a time. An entry may
// have a message in each of thousands of lanes, so the index by entry and the lane's index are intersected by seeking
// in each in turn. own is the ID of a message that is known to be in the lane, or zero.
func MessagesOfEntry(
	r record.Reader, l record.LaneID, p record.Part, offset uint64, at policy.Time, own record.MessageID,
) (messages []*record.Message, err error) {
	ofEntry := record.EntryMessagePrefix(nil, p, offset)
	for from := []byte(nil); ; {
		id, err := firstListed(r, ofEntry, from)
		if err != nil || id.IsZero() {
			return messages, err
		}
		local := id.Local()
		inLane := id
		if id != own {
			inLane, err = firstListed(r, record.LaneMessagePrefix(l), local[:])
			if err != nil || inLane.IsZero() {
				return messages, err
			}
		}
		if inLane != id {
			local = inLane.Local()
			from = local[:]
			continue
		}
		m, err := record.StoredMessage(r, nil, id)
		if err != nil {
			return nil, err
		}
		if m != nil && m.Source != nil && m.Source.PublishedAt == at { // offsets are used again after a restore
			messages = append(messages, m)
		}
		from = append(local[:], 0)
	}
}

// firstListed returns the first ID from a place on, in an index whose keys end in a local ID. It is zero at the end.
func firstListed(r record.Reader, prefix, from []byte) (id record.MessageID, err error) {
	err = r.Scan(slices.Concat(prefix, from), record.PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
		id, err = record.IDFromTail(k[len(prefix):], v)
		return false, err
	})
	return id, err
}

// Kept is what the messages that a lane keeps of an event say about it.
type Kept struct {
	Messages  int
	Delivered bool // a generation of one of them was
	Pending   bool
	Failed    bool        // one has a failure that a recover would replay
	EndedAt   policy.Time // the last time at which one ended
	// Undelivered counts those of the subscription that were never delivered.
	Undelivered uint64
}

// KeptOfEntry sums up the messages that a lane has of an entry. from names the subscription's cursor.
func KeptOfEntry(r record.Reader, l *record.LaneRecord, from record.Part, e *record.StreamEntry) (k Kept, err error) {
	messages, err := MessagesOfEntry(r, l.ID, from, e.Offset, e.At, record.MessageID{})
	if err == nil && l.Leased() {
		err = scanEntryRows(r, from.Stream(), e.Offset, e.Offset, func(m *record.Message) (bool, error) {
			if m.Lane == l.ID {
				messages = append(messages, m)
			}
			return true, nil
		})
	}
	k.Messages = len(messages)
	for i := 0; i < len(messages) && err == nil; i++ {
		err = k.add(r, l, from, messages[i])
	}
	return k, err
}

func (k *Kept) add(r record.Reader, l *record.LaneRecord, from record.Part, m *record.Message) error {
	delivered := m.DeliveredAt != 0
	failed := false
	for number := m.Current; number > 0 && number+m.Kept > m.Current; number-- {
		g, err := GetGeneration(r, record.Ref{ID: m.ID, Generation: number})
		if err != nil {
			return err
		}
		if g == nil {
			continue // retention may remove a generation before an older one
		}
		delivered = delivered || g.State == record.StateDelivered
		failed = failed || record.IsFailure(g.State)
		k.Pending = k.Pending || !g.State.Terminal()
		k.EndedAt = max(k.EndedAt, g.TerminalAt)
	}
	k.Delivered = k.Delivered || delivered
	if l.HadFormerOwner(m) {
		return nil
	}
	k.Failed = k.Failed || failed
	if !delivered && m.Source.Subscription == from.Key {
		k.Undelivered++
	}
	return nil
}

// Drops reports whether a lane makes no message of a listed entry that a push subscription brings. The entry may have
// been cancelled or skipped. And a seek or a recover never adds to an event that was waiting when it began, even if
// that message has ended since. skips are those of the lane.
func Drops(
	r record.Reader, l *record.LaneRecord, skips record.RelaySkips, from *record.Cursor, e *record.StreamEntry,
) (bool, error) {
	if skips.Have(from, e) {
		return true, nil
	}
	if e.At > from.ReadableSince {
		return takenByRecover(r, l, from, e)
	}
	if withheld, err := Withheld(r, l.ID, from, e); withheld || err != nil {
		return withheld, err
	}
	k, err := KeptOfEntry(r, l, from.Part, e)
	return k.Pending || k.EndedAt > from.ReadableSince, err
}

// takenByRecover reports whether a recover has made the message of an entry that the relay brings for the first time.
func takenByRecover(r record.Reader, l *record.LaneRecord, from *record.Cursor, e *record.StreamEntry) (bool, error) {
	if e.OrderingKey == "" {
		return false, nil
	}
	fate, err := record.GetFate(r, l.ID, from.Part, e.Offset)
	if err != nil || fate.Given == 0 {
		return false, err
	}
	k, err := KeptOfEntry(r, l, from.Part, e)
	return k.Messages > 0, err
}

// Withheld reports whether a customer has moved a cursor to an entry whose message the platform has cancelled.
func Withheld(r record.Reader, l record.LaneID, c *record.Cursor, e *record.StreamEntry) (bool, error) {
	if !c.MovedByCustomer() {
		return false, nil
	}
	fate, err := record.GetFate(r, l, c.Part, e.Offset)
	return fate.Withheld, err
}
