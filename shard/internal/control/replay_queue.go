package control

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A replay finds its messages in the order of their IDs in the request, or of their failures. Neither is the order of
// an ordering key. Sorting each page would not help, because a replayed message may be sent before the next page finds
// an earlier one. So a replay has two phases. While it walks its selection, it replays messages without a key and puts
// the others into a queue, sorted by their original place. Then it replays the queue from the front. The queue is in
// the replicated state, where it can have any length and survives a change of leader. A small operation runs both
// phases in one page. A cancelled replay leaves its queue for retention to remove with the operation's record.

// replayOrQueue is the first phase for one message.
func (t *Tx) replayOrQueue(p *Page, id record.MessageID) (wait *record.Rejection, err error) {
	m, _, rej, err := t.selected(p, id)
	if err != nil {
		return nil, err
	}
	if rej != nil || m.OrderingKey == "" {
		return t.replay(p, id)
	}
	place, err := t.originalPlace(m)
	if err != nil {
		return nil, err
	}
	// A message that failed again in the entry of the first page is listed twice, so the generation is part of the key.
	key := record.ReplayQueueKey(record.OperationKey(p.Namespace, p.OperationID), place, id.Local(), p.listed)
	p.op.Queued++
	p.queued++
	return nil, t.State.Set(key, record.IDTail(t.RecordBuf(), id))
}

// originalPlace returns where a message stood in the order of its key before it was first replayed.
func (t *Tx) originalPlace(m *record.Message) (string, error) {
	if m.Source != nil && t.Follows(rules.RecoverByEvents) {
		return eventPlace(m.Source.PublishedAt, m.Source.Entry.Offset), nil
	}
	if m.Place != "" {
		return m.Place, nil
	}
	gens, err := t.KeptGenerations(m)
	if err != nil {
		return "", err
	}
	// A replay at apply version 7 stored no place. If retention has removed the original generation too, the message's
	// record has to supply the place.
	at, index, ordinal := max(m.DeliverAt, m.AcceptedAt), m.AcceptedIndex, uint32(0)
	for _, g := range gens {
		if g.Repeats == 0 {
			at, index, ordinal = g.DeliverAt, g.CreatedIndex, g.CreatedOrdinal
		}
	}
	return string(record.KeyBuilder(nil).Time(at).U64(index).U32(ordinal)), nil
}

// replayQueue fills the rest of the page from the front of the queue.
func (t *Tx) replayQueue(p *Page) error {
	most := p.maxItems() - len(p.items)
	items, err := scanReplayQueue(t.State, record.OperationKey(p.Namespace, p.OperationID), p.op.Cursor, most)
	if err != nil {
		return err
	}
	if uint64(len(items)) != min(uint64(most), p.op.Queued) {
		return fmt.Errorf("%w: the queue of operation %q does not hold %d messages",
			record.ErrCorrupt, p.OperationID, p.op.Queued)
	}
	for _, it := range items {
		wait, err := t.replayQueued(p, it.ref)
		if err != nil {
			return err
		}
		if wait != nil {
			p.op.Waiting = wait.Reason
			return nil
		}
		if err := t.State.Delete(it.key); err != nil {
			return err
		}
		p.op.Queued--
		p.op.Cursor = it.key // spares the store a walk over deleted keys
	}
	return nil
}

// replayQueued replays one message of the queue. listed names the generation that a filter selected, or generation 0.
func (t *Tx) replayQueued(p *Page, listed record.Ref) (wait *record.Rejection, err error) {
	if listed.Generation != 0 {
		rec, err := query.GetDeadLetter(t.State, listed)
		if err != nil || rec == nil || rec.DealtWith() {
			return nil, err // removed, replayed or covered meanwhile, so the filter no longer selects it
		}
	}
	return t.replay(p, listed.ID)
}

// scanReplayQueue reads up to most entries after the cursor from the queue of the operation with this key.
func scanReplayQueue(r record.Reader, operation, cursor []byte, most int) ([]indexItem, error) {
	if most <= 0 {
		return nil, nil
	}
	prefix := record.ReplayQueuePrefix(operation)
	return record.Collect(r, query.KeyFrom(prefix, cursor), record.PrefixEnd(prefix), most, indexItemOf)
}

// trimReplayQueue removes up to most entries that a cancelled replay left in its queue. It does nothing if the given
// key is not that of an operation.
func (t *Tx) trimReplayQueue(operation []byte, most int) (removed int, err error) {
	if !t.Follows(rules.ReplayKeepsKeyOrder) || len(operation) == 0 || operation[0] != record.KeyOperation {
		return 0, nil
	}
	items, err := scanReplayQueue(t.State, operation, nil, most)
	if err != nil {
		return 0, err
	}
	for _, it := range items {
		if err := t.State.Delete(it.key); err != nil {
			return 0, err
		}
	}
	return len(items), nil
}

// eventPlace returns the place of the entry that was appended at a time, for the messages that send it again.
func eventPlace(at policy.Time, offset uint64) string {
	return string(record.KeyBuilder(nil).Time(at).U64(offset).U32(0))
}
