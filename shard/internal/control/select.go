package control

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// messageAction applies an operation to one message. A rejection asks the page to wait: the page ends, and the next
// page begins with the same message.
type messageAction func(p *Page, id record.MessageID) (wait *record.Rejection, err error)

// failedStep runs one page over the messages that an operation names, or else over the failed messages that its filter
// selects, oldest first.
func (t *Tx) failedStep(p *Page, action messageAction) error {
	if len(p.Selection.Messages) > 0 {
		return t.namedStep(p, action)
	}
	walk := query.FailedWalk{
		Cursor: p.op.Cursor, Limit: p.maxExamined(), Scan: record.MaxControlScan,
		Bounded: t.Follows(rules.BoundedStreamSelections),
	}
	items, more, err := query.ListFailed(t.State, t.filter(p), walk)
	if err != nil {
		return err
	}
	for _, it := range items {
		if p.full() {
			return nil
		}
		g, err := t.Generation(it.Ref)
		if err != nil {
			return err
		}
		if g != nil && g.TerminalIndex <= p.op.FirstIndex {
			p.listed = it.Ref.Generation
			wait, err := action(p, it.Ref.ID)
			if err != nil {
				return err
			}
			if wait != nil {
				p.op.Waiting = wait.Reason
				return nil
			}
		}
		p.op.Cursor = it.Cursor
	}
	p.op.Cursor = more
	p.op.Done = more == nil
	return nil
}

// filter converts the selection to a filter that is frozen at the first page. It excludes generations that were already
// replayed, unless the operation is about exports.
func (t *Tx) filter(p *Page) *query.DeadLetterFilter {
	s := &p.Selection
	f := &query.DeadLetterFilter{
		Namespace:   p.Namespace,
		Destination: s.Destination,
		State:       s.State,
		OnlyByState: !t.Follows(rules.OutagesMakeDeadLetters),
		Reason:      s.Reason,
		ErrorClass:  s.ErrorClass,
		Error:       s.Error,
		EventType:   p.EventTypes(),
		ErrorHash:   s.ErrorHash,
		CauseHash:   s.CauseHash,
		After:       s.FailedAfter,
		Before:      record.LatestTime(&t.Meta, p.op.FirstAt).Add(1),
		Pending:     p.Action != record.ActionAbandonExport,
	}
	if f.State == record.StateUnspecified && !t.coversExpired(p) {
		f.State = record.StateDeadLettered
	}
	if s.FailedBefore != 0 {
		f.Before = min(f.Before, s.FailedBefore)
	}
	return f
}

// namedStep runs one page over the messages that an operation names. The cursor is the number of names that are done.
func (t *Tx) namedStep(p *Page, action messageAction) error {
	ids, done := p.Selection.Messages, 0
	if len(p.op.Cursor) == 4 {
		done = int(min(binary.BigEndian.Uint32(p.op.Cursor), uint32(len(ids))))
	}
	for first := done; done < min(first+p.maxExamined(), len(ids)) && !p.full(); done++ {
		if slices.Contains(ids[:done], ids[done]) {
			continue // named twice
		}
		wait, err := action(p, ids[done])
		if err != nil {
			return err
		}
		if wait != nil {
			p.op.Waiting = wait.Reason
			break
		}
	}
	p.op.Cursor = binary.BigEndian.AppendUint32(nil, uint32(done))
	p.op.Done = done == len(ids)
	return nil
}

// maxExamined returns how many selected messages this page may examine. Max limits the rate at the receiver, so
// messages that are only queued do not count against Max: the more messages a replay has queued, the more a page
// examines.
func (p *Page) maxExamined() int {
	return int(min(uint64(p.maxItems())+p.op.Queued, uint64(p.room)))
}

// full reports whether the page must end, for a page that examines more messages than it may process.
func (p *Page) full() bool { return p.op.Queued > 0 && len(p.items) >= p.maxItems() }

// selected loads a message that an operation is about, and names the generation in question. A message of another
// namespace is not found.
func (t *Tx) selected(p *Page, id record.MessageID) (*record.Message, record.Ref, *record.Rejection, error) {
	ref := record.Ref{ID: id, Generation: p.Selection.Generation}
	m, err := t.Message(id)
	if err != nil {
		return nil, ref, nil, err
	}
	if m == nil {
		tombstone, err := query.GetTombstone(t.State, id)
		if err != nil {
			return nil, ref, nil, err
		}
		if tombstone != nil && tombstone.Namespace == p.Namespace && tombstone.Reason == record.TombstonePurge {
			return nil, ref, record.ErrMessageRemoved.With("message_id",
				"%s", frozen.Purged(id.String(), tombstone.Actor, tombstone.Note)), nil
		}
		return nil, ref, record.ErrMessageNotFound.With("message_id", "%s", id), nil
	}
	if m.Namespace != p.Namespace {
		return nil, ref, record.ErrMessageNotFound.With("message_id", "%s", id), nil
	}
	ref.Generation = cmp.Or(ref.Generation, m.Current)
	return m, ref, nil, nil
}

// indexItem is a generation, and its key in the index or queue that named it.
type indexItem struct {
	ref record.Ref
	key []byte
}

// indexItemOf decodes an item of an index whose keys end in the generation.
func indexItemOf(k, v []byte) (indexItem, error) {
	ref, err := record.RefFromKey(k, v)
	return indexItem{ref, bytes.Clone(k)}, err
}

// pendingAfter reads up to n generations of the lanes from the due index or the order index; the keys of both end in
// the generation. Fewer than n means that the end was reached. The lanes must be sorted by ID.
func (t *Tx) pendingAfter(
	kind byte, lanes []*record.LaneRecord, cursor []byte, n int,
) (items []indexItem, err error) {
	for _, l := range lanes {
		prefix := []byte(record.NewKey(kind).Lane(l.ID))
		lower, upper := query.KeyFrom(prefix, cursor), record.PrefixEnd(prefix)
		if bytes.Compare(lower, upper) >= 0 || len(items) >= n {
			continue
		}
		found, err := record.Collect(t.State, lower, upper, n-len(items), indexItemOf)
		if err != nil {
			return nil, err
		}
		items = append(items, found...)
	}
	return items, nil
}

// unknownAfter and openAfter are like pendingAfter, for indexes that all lanes of the shard share.
func (t *Tx) unknownAfter(lanes []*record.LaneRecord, cursor []byte, n int) (items []indexItem, err error) {
	if !slices.ContainsFunc(lanes, func(l *record.LaneRecord) bool { return l.Counts.Uncertain > 0 }) {
		return nil, nil
	}
	found, err := query.ScanUncertain(t.State, cursor, n)
	if err != nil {
		return nil, err
	}
	for _, it := range found {
		items = append(items, itemIn(lanes, it.Lane, it.Ref, it.Cursor))
	}
	return items, nil
}

func (t *Tx) openAfter(lanes []*record.LaneRecord, cursor []byte, n int) (items []indexItem, err error) {
	if !slices.ContainsFunc(lanes, func(l *record.LaneRecord) bool { return l.Counts.OpenAttempts > 0 }) {
		return nil, nil
	}
	found, err := query.ScanOpenAttempts(t.State, cursor, n)
	if err != nil {
		return nil, err
	}
	for _, it := range found {
		items = append(items, itemIn(lanes, it.Lane, it.Ref, it.Cursor))
	}
	return items, nil
}

// itemIn returns the item for an index entry. An entry of another lane yields an item that only moves the cursor.
func itemIn(lanes []*record.LaneRecord, id record.LaneID, ref record.Ref, key []byte) indexItem {
	if !hasLane(lanes, id) {
		ref = record.Ref{}
	}
	return indexItem{ref, key}
}

// sortLanes sorts lanes by ID, which is their order in the keys of an index.
func sortLanes(lanes []*record.LaneRecord) {
	slices.SortFunc(lanes, func(a, b *record.LaneRecord) int { return cmp.Compare(a.ID, b.ID) })
}

func hasLane(lanes []*record.LaneRecord, id record.LaneID) bool {
	return slices.ContainsFunc(lanes, func(l *record.LaneRecord) bool { return l.ID == id })
}
