package control

import (
	"bytes"
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Deleting a namespace takes its definitions through what a removal, retention and an erasure would do to each, but all
// at once and without their waiting times. Selection.Destination names the namespace. The control group has forgotten
// the namespace's definitions and ended its operations before the first page, so nothing new arrives once the
// definitions are marked as deleted here.
//
// The operation's cursor is the number of a stage, followed by the last key that the stage has passed.

// waitsForBackup is OperationRecord.Waiting while a backup suspends erasure.
const waitsForBackup record.Reason = "BACKUP_RUNNING"

// clearStage is one pass over one kind of the namespace's records. The numbers are stored in the cursor.
type clearStage = byte

const (
	clearDefinitions clearStage = iota
	clearGates
	clearRows
	clearMessages
	clearEntries
	clearRemains
	clearRecoverMarks
	clearOperations
	clearErasureMarks
	clearTombstones
	clearUsage
	clearStages // the number of stages
)

// namespaceDeleter is one page of the deletion of a namespace.
type namespaceDeleter struct {
	*Tx
	p         *Page
	namespace string
	stage     clearStage
	from      []byte // the stage goes on after this key
}

// namespaceStep executes one page of the deletion of a namespace. It runs stages until one has changed something. The
// next stage then begins with another page, so that the effects of a page never name a lane or a partition that the
// same page has erased.
func (t *Tx) namespaceStep(p *Page) error {
	// Installs that are still on their way must not bring a definition back.
	t.Meta.Epoch = max(t.Meta.Epoch, p.Epoch)
	w := &namespaceDeleter{Tx: t, p: p, namespace: p.Selection.Destination}
	if len(p.op.Cursor) > 0 {
		w.stage = p.op.Cursor[0]
		w.from = p.op.Cursor[1:]
	}
	// The stages scan the state, so it must hold what earlier commands of this entry have changed.
	if err := t.WriteCached(); err != nil {
		return err
	}
	stages := clearStages
	if !t.Follows(rules.History) {
		stages = clearUsage
	}
	for w.stage < stages && p.queued == 0 && p.op.Waiting == "" {
		done, err := w.run()
		if err != nil {
			return err
		}
		if !done {
			break
		}
		w.stage++
		w.from = nil
	}
	p.op.Cursor = append([]byte{w.stage}, w.from...)
	p.op.Done = w.stage >= stages
	if !p.op.Done {
		return nil
	}
	if t.Meta.Withdrawn.Index != 0 {
		if err := t.State.Delete(record.WithdrawalsKey(w.namespace)); err != nil {
			return err
		}
	}
	return t.ForgetNamespaceHold(w.namespace)
}

// run continues the current stage, and reports whether the stage is finished.
func (w *namespaceDeleter) run() (done bool, err error) {
	own := func(kind byte) []byte { return record.NewKey(kind).Text(w.namespace) }
	switch w.stage {
	case clearDefinitions:
		return w.each(own(record.KeyNewest), w.deleteDefinition)
	case clearGates:
		return w.eachLane(w.closeGate)
	case clearRows:
		return w.eachLane(w.removeRows)
	case clearMessages:
		return w.eachLane(w.removeMessages)
	case clearEntries:
		return w.each(own(record.KeyPartition), w.removeEntries)
	case clearRemains:
		return w.eraseRemains()
	case clearRecoverMarks:
		return w.each(own(record.KeyRecover), w.removeRecord)
	case clearOperations:
		return w.each(own(record.KeyOperation), w.removeOperation)
	case clearErasureMarks:
		return w.each(own(record.KeyErasedEntry), w.removeErasureMark)
	case clearUsage:
		return w.removeUsage()
	}
	return w.each(record.NewKey(record.KeyTombstone), w.removeTombstone) // tombstones are not keyed by namespace
}

// room is how many more records the page may change.
func (w *namespaceDeleter) room() int { return w.p.maxItems() - w.p.queued }

// countRemoved adds messages or entries to the operation's progress.
func (w *namespaceDeleter) countRemoved(n uint64) {
	w.p.op.Matched += n
	w.p.op.Applied += n
}

// each calls fn for the records with a prefix, from where the stage has stopped. If fn reports that it has not finished
// with a record, the next page begins with that one again.
func (w *namespaceDeleter) each(prefix []byte, fn func(k, v []byte) (finished bool, err error)) (done bool, err error) {
	lower := query.KeyFrom(prefix, w.from)
	records, err := readRecords(w.State, lower, record.PrefixEnd(prefix), false, record.MaxControlScan)
	if err != nil {
		return false, err
	}
	for _, r := range records {
		if w.room() <= 0 {
			return false, nil
		}
		if finished, err := fn(r.key, r.value); !finished || err != nil {
			return false, err
		}
		w.from = r.key
	}
	return len(records) < record.MaxControlScan, nil
}

// eachLane is each for the namespace's lanes. fn must not change the record that it is given.
func (w *namespaceDeleter) eachLane(fn func(*record.LaneRecord) (finished bool, err error)) (done bool, err error) {
	return w.each(record.NewKey(record.KeyLaneByName).Text(w.namespace), func(k, v []byte) (bool, error) {
		id, err := record.LaneOfName(k, v)
		if err != nil {
			return false, err
		}
		l, err := w.Peek(id)
		if err != nil {
			return false, err
		}
		return fn(l)
	})
}

// nameIn reads the name that follows the namespace in a key.
func (w *namespaceDeleter) nameIn(key []byte) (string, error) {
	start := 1 + 2 + len(w.namespace) + 2 // the kind of key, the namespace with its length, and the length of the name
	if len(key) >= start {
		if end := start + int(key[start-2])<<8 + int(key[start-1]); end <= len(key) {
			return string(key[start:end]), nil
		}
	}
	return "", fmt.Errorf("%w: key %x has no name", record.ErrCorrupt, key)
}

// deleteDefinition gives a definition the deleting version that the control group would have sent.
func (w *namespaceDeleter) deleteDefinition(key, _ []byte) (bool, error) {
	name, err := w.nameIn(key)
	if err != nil {
		return false, err
	}
	d, err := w.Newest(w.namespace, name)
	if err != nil || d == nil || d.Deleted {
		return true, err
	}
	install := &command.InstallDestination{Destination: *d, Epoch: w.Meta.Epoch}
	install.Destination.Version = d.Version + 1
	install.Destination.Deleted = true
	r, err := w.InstallDestination(install)
	if err != nil {
		return false, err
	}
	if r.Rejected != nil {
		return false, fmt.Errorf("%w: %s/%s is installed and cannot be deleted: %w",
			record.ErrCorrupt, w.namespace, name, r.Rejected)
	}
	w.p.queued++
	return true, w.countEntries(name)
}

// closeGate stops the admission of attempts. A lane for exports is never closed: it stops when its exports are gone.
func (w *namespaceDeleter) closeGate(l *record.LaneRecord) (bool, error) {
	if _, exports := record.ExportShard(l.Slot); exports || l.Gate == lane.GateClosed {
		return true, nil
	}
	l, err := w.Lane(l.ID)
	if err != nil {
		return false, err
	}
	w.changeGate(w.p, l, lane.GateEventClose)
	w.p.queued++
	return true, nil
}

// eraseRemains erases definitions, and lanes that have none. Longer names come first, which puts subscriptions before
// their stream. If something is still needed, its attempts have not ended, and the deletion goes back to the messages.
func (w *namespaceDeleter) eraseRemains() (done bool, err error) {
	var records []rawRecord
	for _, kind := range []byte{record.KeyNewest, record.KeyLaneByName} {
		prefix := record.NewKey(kind).Text(w.namespace)
		records, err = readRecords(w.State, prefix, record.PrefixEnd(prefix), true, min(w.room(), command.MaxErasures))
		if err != nil {
			return false, err
		}
		if len(records) > 0 {
			break
		}
	}
	if len(records) == 0 {
		return true, nil
	}
	held, err := query.PinnedByBackup(w.State, w.Now)
	if err != nil {
		return false, err
	}
	if held {
		w.p.op.Waiting = waitsForBackup // the backup may have read this shard, and must find the operation open
		return false, nil
	}
	busy, err := w.keepsMessages()
	if err != nil {
		return false, err
	}
	if busy {
		w.p.op.Waiting = waitsForAttempts
		w.stage = clearRows
		return false, nil
	}
	e := definitionEraser{Tx: w.Tx, room: command.MaxRemovedRecords}
	for i := 0; i < len(records) && e.room > 0; i++ {
		name, err := w.nameIn(records[i].key)
		if err != nil {
			return false, err
		}
		version, _, err := record.NewestVersion(w.State, nil, w.namespace, name)
		if err != nil {
			return false, err
		}
		if _, err := e.erase(&command.Erasure{Namespace: w.namespace, Name: name, Version: version}); err != nil {
			return false, err
		}
		w.p.queued++
	}
	if e.room == command.MaxRemovedRecords { // nothing could be erased
		w.p.op.Waiting = waitsForAttempts
		w.stage = clearDefinitions
		w.from = nil
	}
	return false, nil
}

// keepsMessages reports whether a lane of the namespace has a message. No lane may be erased until all are empty,
// because the records of an export name two lanes. A negative answer is kept in the cursor, since a closed lane gets no
// new messages.
func (w *namespaceDeleter) keepsMessages() (busy bool, err error) {
	if len(w.from) > 0 {
		return false, nil
	}
	err = query.EachLane(w.State, w.namespace, func(l *record.LaneRecord) {
		busy = busy || l.Counts != record.LaneCounts{}
	})
	if err != nil {
		return false, err
	}
	if !busy {
		w.from = []byte{0}
	}
	return busy, nil
}

type rawRecord struct{ key, value []byte }

func readRecords(r record.Reader, lower, upper []byte, reverse bool, limit int) (records []rawRecord, err error) {
	if bytes.Compare(lower, upper) >= 0 {
		return nil, nil
	}
	err = r.Scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		records = append(records, rawRecord{bytes.Clone(k), bytes.Clone(v)})
		return len(records) < limit, nil
	})
	return records, err
}
