package control

import (
	"encoding/binary"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// An erasure of many first hides all its entries, then erases its submitted messages, and then does for one entry after
// another what the erasure of a single entry does. These tasks are numbered. The cursor is the number of the current
// task, followed by that task's own cursor.
//
// No mark is stored in the first page, and the coordinator proposes the second only when every shard has begun. So no
// mark expires while the partition of its entry waits for a leader, and has not hidden the entry.

// eraseMany is a page of the erasure of lists of entries and messages.
func (w *entryEraser) eraseMany() error {
	op, task := w.p.op, 0
	if len(op.Cursor) > 0 {
		task = int(binary.BigEndian.Uint32(op.Cursor))
		w.cursor = op.Cursor[4:]
	}
	tasks := 2*len(w.p.Entries) + len(w.p.Selection.Messages)
	end := tasks
	if op.Steps == 1 {
		end -= len(w.p.Entries)
		if len(w.p.Entries) > 0 && w.Follows(rules.ErasuresEndTogether) {
			end = len(w.p.Entries) // ending a message frees its ordering key, for which an entry's message may wait
		}
	}
	for ; task < end && w.left() > 0 && !w.full(); task++ {
		done, err := w.runTask(task)
		if err != nil {
			return err
		}
		if !done {
			break
		}
		w.cursor = nil
	}
	op.Cursor = append(binary.BigEndian.AppendUint32(nil, uint32(task)), w.cursor...)
	op.Done = task == tasks
	return nil
}

// runTask continues a task, and reports false if the page had no room to finish it.
func (w *entryEraser) runTask(task int) (done bool, err error) {
	entries, messages := w.p.Entries, w.p.Selection.Messages
	switch {
	case task < len(entries):
		if err := w.load(entries[task].Stream, entries[task], true); err != nil {
			return false, err
		}
		_, err := w.hide()
		return true, err
	case task < len(entries)+len(messages):
		return w.eraseSubmitted(messages[task-len(entries)])
	}
	return w.eraseListed(task - len(entries) - len(messages))
}

// eraseSubmitted erases a message that the operation names.
func (w *entryEraser) eraseSubmitted(id record.MessageID) (done bool, err error) {
	m, ref, rej, err := w.selected(w.p, id)
	searched := w.p.Erase.AsOf != 0 && !w.p.Listed
	switch {
	case err != nil:
		return false, err
	case m == nil && searched: // it was removed after the search had found it
		w.p.noteErasedBefore()
	case m == nil:
		w.p.note(record.OperationItem{Ref: ref}, rej)
	case m.Source == nil:
		w.given = stream.EventID{}
		return w.eraseMessage(id)
	case searched: // a delayed publish has become an entry since, which only another search finds
		w.p.op.Outstanding++
	default:
		w.p.note(record.OperationItem{Ref: ref},
			record.ErrInvalidArgument.With("message_ids", "%s is of an entry; erase the event %s", id, m.EventID()))
	}
	return true, nil
}

// eraseListed erases the messages and the payload of the entry with an index, which is already hidden.
func (w *entryEraser) eraseListed(index int) (done bool, err error) {
	entries := w.p.Entries
	if err := w.load(entries[index].Stream, entries[index], false); err != nil {
		return false, err
	}
	if len(w.cursor) == 0 {
		w.p.queued++
		fresh := w.entry != nil && (!w.entry.Erased() || w.entry.ErasedAt >= w.p.op.FirstAt)
		if err := w.begin(fresh); err != nil {
			return false, err
		}
	}
	// A partition's first entry searches for the trimmed keys of all its entries, so that they share one scan.
	inPartition := func(i int) bool {
		return entries[i].Stream == w.id.Stream && entries[i].Partition == w.id.Partition
	}
	w.trimmed = nil
	if !w.given.IsZero() {
		if w.entry == nil && w.offset != 0 {
			w.trimmed = []uint64{w.offset}
		}
	} else if index == 0 || !inPartition(index-1) {
		for i := index; i < len(entries) && inPartition(i); i++ {
			w.trimmed = append(w.trimmed, entries[i].Offset)
		}
	}
	if !w.lost.IsZero() && w.entry == nil && w.offset != w.id.Offset {
		w.trimmed = append(w.trimmed, w.offset)
		slices.Sort(w.trimmed)
	}
	return w.runStages()
}
