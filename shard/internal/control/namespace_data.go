package control

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The stages of a namespace's deletion that remove its messages, its entries, and the records that outlive them.

// removeRows removes the acked rows of a group's lane, and turns the open ones into ordinary messages.
func (w *namespaceDeleter) removeRows(l *record.LaneRecord) (bool, error) {
	if !l.Leased() {
		return true, nil
	}
	var ids []record.MessageID
	prefix := record.LeaseRecordPrefix(l.ID)
	room := w.room()
	err := record.ScanLeaseRecords(w.State, prefix, record.PrefixEnd(prefix), false,
		func(rec *record.LeaseRecord) (bool, error) {
			for i := 0; i < len(rec.Rows) && len(ids) < room; i++ {
				if !rec.Rows[i].Gone() {
					ids = append(ids, rec.RowID(i))
				}
			}
			return len(ids) < room, nil
		})
	if err != nil {
		return false, err
	}
	trim := w.newTrimmer(&command.Trim{Lane: l.ID, Before: policy.MaxTime})
	for _, id := range ids {
		_, row, err := w.Row(id)
		if err != nil {
			return false, err
		}
		if row == nil {
			continue
		}
		if row.Has(record.RowOpen) {
			_, err = w.Expand(id)
		} else {
			_, err = trim.trimRow(id)
		}
		if err != nil {
			return false, err
		}
	}
	w.p.queued += len(ids)
	w.countRemoved(uint64(trim.removed))
	return len(ids) < room, w.WriteLeaseRecords()
}

// removeMessages removes a lane's messages, and skips those that have to stay for now. Those are few, since nothing
// more is admitted, so each page can scan from the start.
func (w *namespaceDeleter) removeMessages(l *record.LaneRecord) (bool, error) {
	prefix := record.LaneMessagePrefix(l.ID)
	for lower := prefix; w.room() > 0; {
		ask := w.room()
		records, err := readRecords(w.State, lower, record.PrefixEnd(prefix), false, ask)
		if err != nil {
			return false, err
		}
		for _, r := range records {
			id, err := record.IDFromTail(r.key[len(prefix):], r.value)
			if err != nil {
				return false, err
			}
			if err := w.removeWhole(id); err != nil {
				return false, err
			}
			lower = append(r.key, 0)
		}
		if len(records) < ask {
			return true, nil
		}
	}
	return false, nil
}

// removeWhole removes a message without a trace, unless an attempt is in flight. A pending message is cancelled first,
// so that it makes no dead letter. A leased message has its lease ended and is left for the next pass, because ending a
// lease may begin an export.
func (w *namespaceDeleter) removeWhole(id record.MessageID) error {
	m, err := w.ExistingMessage(id)
	if err != nil {
		return err
	}
	gens, err := w.KeptGenerations(m)
	if err != nil {
		return err
	}
	for _, g := range gens {
		if free, err := w.releaseGeneration(record.Ref{ID: id, Generation: g.Number}, g); !free || err != nil {
			return err
		}
	}
	if err := w.reloadAfterExports(m); err != nil {
		return err
	}
	for _, g := range gens {
		if err := w.removeGeneration(m, g); err != nil {
			return err
		}
	}
	w.p.queued++
	w.countRemoved(1)
	if err := w.removeKey(m); err != nil {
		return err
	}
	return w.removeRecords(m)
}

// removeKey removes the record of a message's idempotency key, unless a later message has taken the key.
func (w *namespaceDeleter) removeKey(m *record.Message) error {
	if m.IdempotencyKey == "" {
		return nil
	}
	key, _, err := w.HeldKey(m)
	if err != nil || key == nil {
		return err
	}
	return w.State.Delete(key)
}

// releaseGeneration ends the lease, the pending state or the export that keeps a generation, and reports whether the
// generation can be removed now.
func (w *namespaceDeleter) releaseGeneration(ref record.Ref, g *record.Generation) (free bool, err error) {
	switch {
	case query.OpenAttemptOf(g) != nil:
		w.p.queued++
		_, err = w.EndLease(ref, g, "the namespace was deleted")
		return false, err
	case g.OpenInFlight > 0:
		return false, nil
	case !g.State.Terminal():
		if err := w.CancelErased(ref.ID, g); err != nil {
			return false, err
		}
		return true, w.SaveGeneration(ref.ID, g)
	}
	x, err := w.Export(ref)
	if x == nil || err != nil {
		return true, err
	}
	if x.State.Held() {
		if err := w.giveUpExport(w.p, x); err != nil {
			return false, err
		}
		if err := w.SaveExport(x); err != nil {
			return false, err
		}
	}
	return !x.InFlight(), nil
}

// countEntries counts the entries of a stream that is being deleted. They cannot be counted as they are removed, since
// the partition's leader removes entries too.
func (w *namespaceDeleter) countEntries(key string) error {
	prefix := record.NewKey(record.KeyPartition).Text(w.namespace).Text(key)
	return record.ScanRecords(w.State, prefix, record.PrefixEnd(prefix), record.DecodePartition,
		func(p *record.Partition) (bool, error) {
			w.countRemoved(p.Len())
			return true, nil
		})
}

// removeEntries trims a deleted partition as its leader would.
func (w *namespaceDeleter) removeEntries(_, value []byte) (bool, error) {
	p, err := record.DecodePartition(value)
	if err != nil {
		return false, err
	}
	plan, err := query.PlanTrim(w.State, p, w.Now, record.MaxTrim)
	if err != nil || !plan.Due {
		return true, err
	}
	_, err = w.TrimEntries(&plan.TrimEntries)
	w.p.queued++
	return false, err // the next page plans from what this one has written
}

func (w *namespaceDeleter) removeRecord(key, _ []byte) (bool, error) {
	w.p.queued++
	return true, w.State.Delete(key)
}

func (w *namespaceDeleter) removeOperation(key, value []byte) (bool, error) {
	op, err := record.DecodeOperation(value)
	if err != nil {
		return false, err
	}
	// The queue may take several pages to remove. Only a cancelled operation may have lost a part of its queue.
	if !op.Done && op.Queued > 0 && w.Follows(rules.DeletionEndsOperations) {
		op.Done = true
		op.Cancelled = true
		if err := w.saveOperation(op); err != nil {
			return false, err
		}
	}
	queued, err := w.trimReplayQueue(key, w.room())
	w.p.queued += queued
	if w.room() <= 0 || err != nil {
		return false, err
	}
	w.p.queued++
	return true, w.removeLeftover(record.LeftoverKey(op.LastAt, key))
}

func (w *namespaceDeleter) removeErasureMark(key, value []byte) (bool, error) {
	mark, err := record.DecodeErasureMark(value)
	if err != nil {
		return false, err
	}
	w.p.queued++
	return true, w.removeLeftover(record.LeftoverKey(mark.Since, key))
}

func (w *namespaceDeleter) removeTombstone(key, value []byte) (bool, error) {
	s, err := record.DecodeTombstone(value)
	if err != nil || s.Namespace != w.namespace {
		return true, err
	}
	w.p.queued++
	return true, w.removeLeftover(record.LeftoverKey(s.KeptSince, key))
}
