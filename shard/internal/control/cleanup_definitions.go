package control

import (
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A deleted definition is finally erased, so that it costs no space and its name can be used as if it were new. But the
// deleted version is also what makes late commands harmless: without it, a delayed install would bring the definition
// back, and a repeated removal would close the lanes of the name's next owner. A marker for each name would again grow
// without bound. So the control group numbers its erasures, the shard keeps only the latest number, the epoch, and it
// refuses commands that were prepared in an earlier epoch. A definition may have more records than one entry can
// remove. Its last version goes last, so a repeated command continues the work.

// EraseDefinitions removes what is left of deleted definitions, and skips those that are still needed. Result.Removed
// counts the definitions that it finished erasing.
func (t *Tx) EraseDefinitions(c *command.EraseDefinitions) (r command.Result, err error) {
	if rej := validateErasures(c); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	if rej := t.checkEpoch(c.Epoch); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	held, err := query.PinnedByBackup(t.State, t.Now)
	if err != nil {
		return command.Result{}, err
	}
	if held {
		return command.Result{Rejected: record.ErrStale.With("backup", "is in progress")}, nil
	}
	t.Meta.Epoch = c.Epoch
	// Remains reads the state, so it must see what earlier commands of this entry have changed.
	if err := t.WriteCached(); err != nil {
		return command.Result{}, err
	}
	w := definitionEraser{Tx: t, room: command.MaxRemovedRecords}
	for i := 0; i < len(c.Definitions) && w.room > 0; i++ {
		erased, err := w.erase(&c.Definitions[i])
		if err != nil {
			return command.Result{}, err
		}
		if erased {
			r.Removed++
		}
	}
	return r, nil
}

// definitionEraser erases definitions within the limit of one command.
type definitionEraser struct {
	*Tx
	room int // how many more records it may remove
}

// erase erases one definition. It first removes the kinds of record that may be numerous, as far as there is room, and
// then all others at once.
func (w *definitionEraser) erase(e *command.Erasure) (erased bool, err error) {
	left, err := e.Remains(w.State)
	if err != nil || left.Needed {
		return false, err
	}
	// The idempotency keys that are left are those of purged messages, which only tombstones answer for.
	purgedKeys := record.NewKey(record.KeyDedup).Text(e.Namespace).Text(e.Name)
	prefixes := append(left.Marks, purgedKeys)
	for i := range left.Lanes {
		if l := &left.Lanes[i]; !l.Hour.IsZero() {
			prefixes = append(prefixes, record.HourPrefix(l.ID))
		}
	}
	for _, prefix := range prefixes {
		if err := w.eachKey(prefix, record.PrefixEnd(prefix), w.State.Delete); err != nil {
			return false, err
		}
	}
	removeVersion := func(k []byte) error {
		return w.removeVersion(e.Namespace, e.Name, record.Uint64At(k[len(k)-8:]))
	}
	firstVersion := record.DestinationKey(e.Namespace, e.Name, 0)
	lastVersion := record.DestinationKey(e.Namespace, e.Name, e.Version)
	err = w.eachKey(firstVersion, lastVersion, removeVersion)
	if err != nil || w.room <= 0 {
		return false, err
	}
	w.room -= 1 + len(left.Lanes) + len(left.Partitions)
	for i := range left.Lanes {
		if err := w.eraseLane(&left.Lanes[i]); err != nil {
			return false, err
		}
	}
	for _, p := range left.Partitions {
		if err := w.erasePartition(p); err != nil {
			return false, err
		}
	}
	for _, id := range []string{e.Operation, record.ExportPauseID(e.Name)} {
		if err := w.eraseOperation(e.Namespace, id); err != nil {
			return false, err
		}
	}
	if !left.Installed {
		return !left.Gone(), nil
	}
	w.Emit(command.Effect{Kind: command.EffectInstalled, Namespace: e.Namespace, Destination: e.Name})
	if err := w.removeVersion(e.Namespace, e.Name, e.Version); err != nil {
		return false, err
	}
	return true, w.State.Delete(record.NewestKey(nil, e.Namespace, e.Name))
}

// eachKey calls remove for the keys of a range, while there is room.
func (w *definitionEraser) eachKey(lower, upper []byte, remove func(key []byte) error) error {
	if w.room <= 0 {
		return nil
	}
	keys, err := record.Keys(w.State, lower, upper, w.room)
	if err != nil {
		return err
	}
	w.room -= len(keys)
	for _, k := range keys {
		if err := remove(k); err != nil {
			return err
		}
	}
	return nil
}

// eraseLane removes an empty lane. Its number is never used again.
func (w *definitionEraser) eraseLane(l *record.LaneRecord) error {
	if err := w.SaveUsage(l.Namespace, l.Hour.Start, &l.Hour.Usage); err != nil {
		return err
	}
	delete(w.Workspace.Lanes, txn.LaneName{Namespace: l.Namespace, Destination: l.Destination, Slot: l.Slot})
	delete(w.Lanes, l.ID)
	w.LaneOrder = slices.DeleteFunc(w.LaneOrder, func(id record.LaneID) bool { return id == l.ID })
	for i := range l.Targets {
		w.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID, Target: l.Targets[i].ID})
	}
	keys := [][]byte{record.LaneKey(nil, l.ID), record.LaneNameKey(l.Namespace, l.Destination, l.Slot)}
	if l.HealthDue != 0 {
		keys = append(keys, record.HealthDueKey(l.HealthDue, l.ID))
	}
	if l.Leased() {
		keys = append(keys, record.GroupLanePrefix(l.Namespace, stream.Of(l.Destination)).Lane(l.ID))
	}
	for _, k := range keys {
		if err := w.State.Delete(k); err != nil {
			return err
		}
	}
	return nil
}

func (w *definitionEraser) erasePartition(p record.Part) error {
	stored, err := query.GetPartition(w.State, p)
	if err != nil {
		return err
	}
	if err := w.SaveUsage(p.Namespace, stored.Day.Start, stored.Day.Usage()); err != nil {
		return err
	}
	if w.Streams != nil && w.Streams.Cached[p] != nil {
		w.Streams.Cached[p].Partition = nil
	}
	return w.State.Delete(record.PartitionKey(nil, p))
}

// eraseOperation removes the record of a finished operation on lanes before retention would.
func (w *definitionEraser) eraseOperation(namespace, id string) error {
	op, err := record.LoadOperation(w.State, namespace, id)
	if err != nil || op == nil {
		return err
	}
	onLanes := op.Action == record.ActionCloseLane || op.Action == record.ActionPauseLane
	if !op.Done || !onLanes {
		return nil
	}
	return w.removeLeftover(record.LeftoverKey(op.LastAt, record.OperationKey(namespace, id)))
}

func validateErasures(c *command.EraseDefinitions) *record.Rejection {
	malformed := func(e command.Erasure) bool {
		return len(e.Namespace) > record.MaxDestinationName || len(e.Name) > command.NameLimit(e.Name) ||
			len(e.PushesTo) > record.MaxDestinationName || len(e.Operation) > record.MaxOperationIDBytes
	}
	if len(c.Definitions) > command.MaxErasures || slices.ContainsFunc(c.Definitions, malformed) {
		return record.ErrInvalidArgument.With("erase_definitions", "is malformed")
	}
	return nil
}

// checkEpoch refuses a command that was prepared before the shard's last erasure. Its proposer must read again.
func (t *Tx) checkEpoch(epoch uint64) *record.Rejection {
	if epoch < t.Meta.Epoch {
		return record.ErrStale.With("epoch",
			"is %d, and definitions were erased in epoch %d", epoch, t.Meta.Epoch)
	}
	return nil
}
