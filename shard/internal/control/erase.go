package control

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/streams"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The content of a stream's entry spreads: groups and push subscriptions make messages of it in any shard, and a relay
// may be under way with a copy. A single walk that erased the copies could miss one made behind it. So every shard runs
// the same operation, whose first page stops the spreading: the partition hides the entry from readers, and each shard
// stores a mark that makes a late Relay skip it. From then on one walk finds every message. The entry keeps its payload
// until the end of that walk, because the messages that are not yet erased may share it. Records are emptied and
// not removed, so offsets stay consecutive and each message keeps its history. A payload that was moved when its entry
// was freed needs no step of its own: it ends when the walk has erased the last message that shares it.

const (
	// erasePageBytes is how many bytes a page may write for each item that it has room for.
	erasePageBytes = 8 << 10
	// laneSearchItems is how many items the search for an entry's rows in one lane counts as.
	laneSearchItems = 4
)

// entryEraser is one page of an erasure, and the entry that the page is working on.
type entryEraser struct {
	*Tx
	p       *Page
	written int // bytes of records that the page has rewritten
	scanned int // idempotency keys of trimmed entries that the page has passed over

	id      command.EntryToErase
	name    record.Part         // with the partition that id names, under which its messages are listed
	given   stream.EventID      // if id stands for a given ID
	lost    stream.EventID      // otherwise, in a restored shard: the ID under which it may have been published again
	offset  uint64              // of the entry; 0 if it has a given ID that this shard cannot find
	home    *txn.CachedPart     // its Partition is nil unless this shard holds the partition
	entry   *record.StreamEntry // nil unless this shard stores it
	cursor  []byte              // how far the work on the entry is; see runStage
	trimmed []uint64            // the ascending offsets for which findTrimmedKeys searches
}

// eraseStep executes one page of an erasure.
func (t *Tx) eraseStep(p *Page) error {
	w := &entryEraser{Tx: t, p: p}
	erase := w.eraseOne
	if p.ErasesMany() {
		erase = w.eraseMany
	}
	err := erase()
	p.queued = max(p.queued, w.written/erasePageBytes)
	return err
}

// eraseOne is a page of the erasure of a single entry.
func (w *entryEraser) eraseOne() (err error) {
	op := w.p.op
	if err := w.load(w.p.Selection.Destination, w.p.Erase, op.Steps == 1); err != nil {
		return err
	}
	w.cursor = op.Cursor
	if op.Steps == 1 {
		fresh, err := w.hide()
		if err != nil {
			return err
		}
		if err := w.begin(fresh); err != nil {
			return err
		}
	}
	if w.entry == nil {
		w.trimmed = []uint64{w.offset}
	}
	op.Done, err = w.runStages()
	op.Cursor = w.cursor
	return err
}

// runStages continues the work on the entry, and reports whether it has finished. The cursor is a key of the kind that
// a stage walks over, so its first byte identifies the stage.
func (w *entryEraser) runStages() (finished bool, err error) {
	if w.cursor[0] == record.KeyGroupLane {
		if end, err := w.countRows(); err != nil || !end {
			return false, err
		}
		w.cursor = record.NewKey(record.KeyEntryMessage)
	}
	if w.cursor[0] == record.KeyEntryMessage {
		if end, err := w.eraseMessages(); err != nil || !end {
			return false, err
		}
		w.cursor = record.NewKey(record.KeyKeptEntryKey)
		if err := w.dropEntryPayload(); err != nil {
			return false, err
		}
	}
	return w.findTrimmedKeys()
}

// load turns to an entry, and reads it and its partition if this shard has them. It ignores a later entry that has been
// given the same offset. hiding says that the entry is about to be hidden.
func (w *entryEraser) load(key string, id command.EntryToErase, hiding bool) (err error) {
	w.id = id
	w.name = record.Part{Namespace: w.p.Namespace, Key: key, Partition: id.Partition}
	w.entry = nil
	w.offset = id.Offset
	w.given = stream.EventID{}
	w.lost = stream.EventID{}
	home := w.name
	at := stream.EntryID{Partition: id.Partition, Offset: id.Offset}
	if at.IsGiven() && w.p.ErasesMany() && w.Follows(rules.GivenIDs) {
		w.given = id.EventID(home.Namespace)
		w.offset = 0
		home.Partition = at.Home()
	} else if len(w.Workspace.Past) > 0 && w.Follows(rules.LostRows) {
		w.lost = stream.NewEventID(home.Namespace, key, at, id.AsOf)
	}
	w.home, err = w.Part(home)
	if err != nil || w.home.Partition == nil {
		return err
	}
	if event := cmp.Or(w.given, w.lost); !event.IsZero() {
		at, appended, err := query.Position(w.State, w.home.Partition, event)
		if err != nil || !appended {
			return err
		}
		w.offset = at.Entry().Offset
		id.AsOf = at.PublishedAt()
	}
	e, err := query.StoredEntry(w.home.Partition, w.State, w.offset)
	if err != nil || e == nil {
		return err
	}
	seen := hiding || w.p.DryRun || e.Erased() // otherwise it was published after the page that would have hidden it
	if seen && e.At <= id.AsOf {
		w.entry = e
	}
	return nil
}

// hide counts the entry and hides it from readers. fresh says that it is stored here, and was not erased before.
func (w *entryEraser) hide() (fresh bool, err error) {
	fresh = w.entry != nil && !w.entry.Erased()
	if fresh {
		w.p.note(record.OperationItem{}, nil)
	} else if w.entry != nil {
		w.p.noteErasedBefore()
	}
	if w.p.DryRun || w.home.Partition == nil {
		return fresh, nil
	}
	w.home.Partition.Erasures++
	w.home.Dirty = true
	w.home.Redefined = true
	if fresh {
		err = w.hideEntry()
	} else if !w.given.IsZero() {
		err = w.stopDelayed()
	}
	return fresh, err
}

// stopDelayed keeps an event that is still delayed from being appended. The walk over its messages erases the rest.
func (w *entryEraser) stopDelayed() error {
	m, err := query.DelayedPublish(w.State, w.name, w.given)
	if err != nil || m == nil || m.Source != nil {
		return err
	}
	w.p.queued++
	g, err := w.Current(m)
	if err != nil || g.Erased {
		return err
	}
	return w.eraseGeneration(m.ID, g)
}

// begin chooses the first stage, and keeps a late Relay from making more messages of the entry.
func (w *entryEraser) begin(fresh bool) error {
	w.cursor = record.NewKey(record.KeyEntryMessage)
	if fresh {
		w.cursor = record.NewKey(record.KeyGroupLane)
	}
	if w.p.DryRun {
		return nil
	}
	return w.MarkErased(w.name, w.id)
}

// noteErasedBefore counts an item without a refusal, so that a second erasure completes like the first.
func (p *Page) noteErasedBefore() {
	p.op.Matched++
	p.op.Skipped++
	p.queued++
}

// hideEntry removes all of the entry's content but its payload.
func (w *entryEraser) hideEntry() error {
	p, e := w.home.Partition, w.entry
	if e.IdempotencyKey != "" {
		if err := w.HideKey(p, record.EntryDedupKey(p, e), e.KeyUntil, e.Offset); err != nil {
			return err
		}
	}
	p.LabelBytes -= record.LabelBytes(p, e)
	erasedAt := w.Now
	if erasedAt == e.At && w.Follows(rules.DistinctPlaceholders) {
		erasedAt++ // the shard clock has not moved since the publish; see Partition.IsPlaceholder
	}
	*e = record.StreamEntry{
		Offset:       e.Offset,
		At:           e.At,
		PayloadHash:  e.PayloadHash,
		PayloadBytes: e.PayloadBytes,
		Payload:      bytes.Clone(e.Payload),
		ErasedAt:     erasedAt,
		Given:        e.Given,
	}
	return w.SaveEntry(p, e)
}

// dropEntryPayload removes the entry's payload, once no message shares it.
func (w *entryEraser) dropEntryPayload() error {
	p, e := w.home.Partition, w.entry
	if e == nil || w.p.DryRun {
		return nil
	}
	if e.PayloadBytes > record.SmallPayload {
		key := record.KeyInPartition(p, w.KeyBuf(), record.KeyEntryPayload).U64(e.Offset)
		if err := w.State.Delete(key); err != nil {
			return err
		}
	}
	if e.Offset > p.Trimmed {
		p.Bytes -= e.PayloadBytes
	} else {
		p.RetainedBytes -= e.PayloadBytes
	}
	w.home.Dirty = true
	w.home.Full = nil
	e.Payload = nil
	e.PayloadBytes = 0
	e.PayloadHash = sha256.Sum256(nil)
	return w.SaveEntry(p, e)
}

// left returns how many more items the page may process.
func (w *entryEraser) left() int { return w.p.maxItems() - len(w.p.items) - w.p.queued }

// countRows reports the entry's messages that are rows of lease records. They need no change: a row has no content of
// its own, and is read as erased once its entry is erased.
func (w *entryEraser) countRows() (end bool, err error) {
	ids, err := query.GroupLanes(w.State, w.name.Namespace, w.name.Key)
	if err != nil {
		return false, err
	}
	for _, id := range ids {
		place := record.NewKey(record.KeyGroupLane).Lane(id)
		if bytes.Compare(place, w.cursor) <= 0 {
			continue
		}
		if w.left() <= 0 {
			return false, nil
		}
		l, err := w.Peek(id)
		if err != nil {
			return false, err
		}
		if l.Slot == w.home.Name.Partition {
			w.p.queued += laneSearchItems
			if err := query.ScanRows(w.State, id, w.offset, w.offset, w.countRow); err != nil {
				return false, err
			}
		}
		w.cursor = place
	}
	return true, nil
}

func (w *entryEraser) countRow(rec *record.LeaseRecord, row int) (bool, error) {
	it := record.OperationItem{
		Ref:   record.Ref{ID: rec.RowID(row), Generation: 1},
		Lane:  rec.ID().Lane(),
		State: record.StateInFlight,
	}
	if rec.Rows[row].Has(record.RowOpen) {
		w.p.note(it, nil)
		return true, nil
	}
	it.State = record.StateDelivered
	w.p.noteEnded(it, record.ReasonPublished, nil)
	return true, nil
}

// eraseMessages is one page of the walk over the entry's ordinary messages.
func (w *entryEraser) eraseMessages() (end bool, err error) {
	end, err = w.eraseMessagesUnder(record.EntryMessagePrefix(nil, w.name, w.id.Offset))
	if err != nil || !end || w.lost.IsZero() {
		return end, err
	}
	return w.eraseMessagesUnder(record.GivenMessagePrefix(nil, w.name, w.lost))
}

func (w *entryEraser) eraseMessagesUnder(prefix []byte) (end bool, err error) {
	left := w.left()
	if left <= 0 {
		return false, nil
	}
	if bytes.Compare(w.cursor, record.PrefixEnd(prefix)) >= 0 {
		return true, nil
	}
	var found []indexItem
	err = w.State.Scan(query.KeyFrom(prefix, w.cursor), record.PrefixEnd(prefix), false,
		func(k, v []byte) (bool, error) {
			id, err := record.IDFromTail(k[min(len(prefix), len(k)):], v)
			found = append(found, indexItem{record.Ref{ID: id}, bytes.Clone(k)})
			return len(found) < left, err
		})
	if err != nil {
		return false, err
	}
	for _, it := range found {
		if done, err := w.eraseMessage(it.ref.ID); !done || err != nil {
			return false, err
		}
		w.cursor = it.key
	}
	return len(found) < left, nil
}

// findTrimmedKeys hides the idempotency keys of entries that are no longer stored. Such keys are listed by expiry and
// not by offset, so finding them takes a scan.
func (w *entryEraser) findTrimmedKeys() (end bool, err error) {
	p := w.home.Partition
	if p == nil || len(w.trimmed) == 0 || w.trimmed[0] > p.Trimmed || w.p.DryRun {
		return true, nil
	}
	prefix := record.KeyInPartition(p, nil, record.KeyKeptEntryKey) // followed by the expiry and the offset
	for {
		var key []byte
		err = w.State.Scan(query.KeyFrom(prefix, w.cursor), record.PrefixEnd(prefix), false,
			func(k, v []byte) (bool, error) {
				w.cursor = bytes.Clone(k)
				if len(k) == len(prefix)+16 {
					if _, wanted := slices.BinarySearch(w.trimmed, record.Uint64At(k[len(prefix)+8:])); wanted {
						key = bytes.Clone(v)
						return false, nil
					}
				}
				w.scanned++
				return w.scanned < record.MaxControlScan, nil
			})
		if err != nil || key == nil {
			return w.scanned < record.MaxControlScan, err
		}
		if !bytes.HasPrefix(key, streams.HiddenKeyPrefix(p)) {
			w.home.Dirty = true
			w.home.Redefined = true
			until := record.TimeFromOrdered(record.Uint64At(w.cursor[len(prefix):]))
			err = w.HideKey(p, key, until, record.Uint64At(w.cursor[len(prefix)+8:]))
		}
		if err != nil || len(w.trimmed) == 1 {
			return true, err
		}
		w.p.queued++
		if w.left() <= 0 {
			return false, nil
		}
	}
}
