package catalog

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
)

// RecordTargets records the progress that an operation on lanes or messages has made in its shards. The operation ends
// when all its targets have ended.
type RecordTargets struct {
	ID string
	// ExpectVersion must equal Operation.Version. Otherwise the verdict is ErrStale.
	ExpectVersion uint64
	// Targets replace the recorded targets of the same groups.
	Targets []OperationTarget
}

func messagesKey(id string) []byte { return append([]byte{keyMessages}, id...) }

// entriesKey is the key of the entries that an erasure names. No ID has the last byte, because IDs are UTF-8.
func entriesKey(id string) []byte { return append(messagesKey(id), 0xff) }

// GetWork reads an operation's Work together with its messages and entries. It returns nil for a cluster operation, and
// if no operation has the ID.
func GetWork(r Reader, id string) (*controlops.Work, error) {
	o, ok, err := GetOperation(r, id)
	if err != nil {
		return nil, err
	}
	if !ok || o.Work == nil {
		return nil, nil
	}
	b, _, err := r.Get(messagesKey(id))
	if err != nil {
		return nil, err
	}
	o.Work.Messages, err = controlops.UnpackIDs(b)
	if err != nil {
		return nil, fmt.Errorf("%w: messages of operation %q: %w", ErrCorrupt, id, err)
	}
	if b, _, err = r.Get(entriesKey(id)); err != nil {
		return nil, err
	}
	o.Work.Entries, err = command.UnpackEntries(b)
	return o.Work, err
}

// workTargets returns the shards that an operation on lanes or messages works on. If the operation names one
// destination and asks for its latest version, workTargets also stores that version's number in w.Latest. removes says
// that the operation deletes its destination.
func workTargets(r Reader, m *meta, w *controlops.Work, removes bool) (targets []OperationTarget, verdict, err error) {
	cluster, _, err := GetCluster(r)
	if err != nil {
		return nil, nil, err
	}
	if w.IgnoreExpireAt && !m.version.Has(rules.ReplayKeepsTimes) {
		const text = "%w: ignore_expire_at needs apply version %d"
		return nil, fmt.Errorf(text, ErrUpgradeRequired, rules.ReplayKeepsTimes), nil
	}
	if w.SelectsByContent() && !m.version.Has(rules.DeadLetterErrors) {
		return nil, fmt.Errorf("%w: the filter needs apply version %d", ErrUpgradeRequired, rules.DeadLetterErrors), nil
	}
	if w.ErasesMany() && !m.version.Has(rules.BulkErasure) {
		return nil, fmt.Errorf("%w: the erasure needs apply version %d", ErrUpgradeRequired, rules.BulkErasure), nil
	}
	for _, id := range w.Messages {
		// A restored cluster also accepts the message IDs of the clusters that it was restored from.
		made := id.Incarnation()
		foreign := made != cluster.Incarnation && cluster.RestoredFrom(made) == nil
		if foreign || uint32(id.Shard()) >= cluster.Shards {
			return nil, fmt.Errorf("%w: message %s", ErrForeignState, id), nil
		}
	}
	if verdict := checkPreviewRules(m, w); verdict != nil {
		return nil, verdict, nil
	}
	var slots []uint16
	if name := w.OnDestination(); name != "" {
		last, ok, err := Newest(r, w.Namespace, name)
		if err != nil {
			return nil, nil, err
		}
		// An operation that deletes a destination may name one that is already deleted, so that it can finish the work
		// of an earlier such operation that was cancelled.
		if verdict := refuseDestination(w, &last, ok); verdict != nil && !(removes && ok) {
			return nil, verdict, nil
		}
		if verdict, err := refuseCleanedUp(r, &cluster, w, &last); verdict != nil || err != nil {
			return nil, verdict, err
		}
		if w.Version == controlops.VersionLatest {
			w.Latest = last.Version
		}
		for i := range last.Spec.Lane.Spread {
			slots = append(slots, last.ShardOf(i, cluster.FoundingShards()))
		}
		exports, err := coversExports(r, w)
		if err != nil {
			return nil, nil, err
		}
		for i := uint32(0); exports && i < cluster.Shards; i++ {
			slots = append(slots, uint16(i))
		}
	}
	if w.Confirms != "" {
		return previewTargets(r, w.Confirms)
	}
	shards, err := limitToNamespace(r, m, w, w.Targets(slots, cluster.Shards))
	if err != nil {
		return nil, nil, err
	}
	for _, shard := range shards {
		targets = append(targets, OperationTarget{Group: uint32(shard) + 1, State: TargetPending})
	}
	if len(targets) == 0 {
		verdict = fmt.Errorf("%w: the cluster has no shards", ErrNoSuchGroup)
	}
	return targets, verdict, nil
}

// refuseDestination returns the verdict if an operation cannot work on the destination whose newest version is last. A
// deleted destination has only dead letters left, so only some kinds of operation accept it.
func refuseDestination(w *controlops.Work, last *Version, known bool) error {
	name := w.OnDestination()
	switch {
	case !known || last.Deleted && !w.Kind.AllowsDeleted():
		return fmt.Errorf("%w: %q", ErrNotFound, name)
	case !w.AllSlots && w.Slot >= last.Spec.Lane.Spread:
		return fmt.Errorf("%w: operation slot is %d, %q has slots 0 to %d", ErrInvalid, w.Slot, name,
			last.Spec.Lane.Spread-1)
	case w.Version != controlops.VersionLatest && w.Version > last.Version:
		return fmt.Errorf("%w: operation version is %d, the newest of %q is %d", ErrInvalid, w.Version,
			name, last.Version)
	}
	return nil
}

// workTransitions lists, for each state of a target of an operation on lanes or messages, the states that may follow
// it.
var workTransitions = [...][]TargetState{
	TargetPending:   {TargetPending, TargetApplying, TargetCompleted, TargetRejected, TargetCancelled},
	TargetApplying:  {TargetApplying, TargetCompleted, TargetRejected, TargetCancelled},
	TargetCompleted: {TargetCompleted},
	TargetRejected:  {TargetRejected},
	TargetCancelled: {TargetCancelled},
}

func (c *RecordTargets) apply(st State, m *meta) (Result, error) {
	o, refused, err := operationAtVersion(st, c.ID, c.ExpectVersion)
	if err != nil {
		return Result{}, err
	}
	if refused != nil {
		return *refused, nil
	}
	refuse := func(format string, args ...any) (Result, error) {
		return Result{
			Operation: &o,
			Err:       fmt.Errorf("%w: operation %q: %s", ErrIllegalTransition, c.ID, fmt.Sprintf(format, args...)),
		}, nil
	}
	if o.Work == nil || o.State.Done() {
		return refuse("it is a %s and %s", o.Kind, o.State)
	}
	next := o
	next.Targets = slices.Clone(o.Targets)
	for i := range c.Targets {
		t := next.Target(c.Targets[i].Group)
		switch {
		case t == nil:
			return refuse("%s is not one of its targets", GroupName(c.Targets[i].Group))
		case len(c.Targets[i].Replicas) > 0 || len(c.Targets[i].Reason) > MaxDetailBytes:
			return refuse("%s has results that no shard gives", GroupName(t.Group))
		case !slices.Contains(workTransitions[t.State], c.Targets[i].State):
			return refuse("%s is %s and cannot become %s", GroupName(t.Group), t.State, c.Targets[i].State)
		}
		*t = c.Targets[i]
		t.Detail = truncateDetail(t.Detail)
		t.Remainder.Example = truncateDetail(t.Remainder.Example)
	}
	if slices.EqualFunc(o.Targets, next.Targets, OperationTarget.SameProgress) {
		return Result{Operation: &o}, nil
	}
	if err := addErasureTargets(st, m, &next); err != nil {
		return Result{}, err
	}
	next.deriveState()
	if err := endCancellation(st, m, &next); err != nil {
		return Result{}, err
	}
	return saveOperation(st, m, &next)
}

// deriveState sets the state and the detail of an operation on lanes or messages from its targets. The Detail of a
// finished target says what is outstanding in that shard, or why the shard refused the operation.
func (o *Operation) deriveState() {
	states := make([]TargetState, len(o.Targets))
	all := make([]controlops.TargetResult, len(o.Targets))
	firstDetail := ""
	applied := slices.ContainsFunc(o.Targets, func(t OperationTarget) bool { return t.Applied > 0 })
	for i, t := range o.Targets {
		// A shard that skipped every matching item reports REJECTED. That is not a failure if the operation took effect
		// elsewhere.
		if applied && t.State == TargetRejected && t.Failed == 0 && t.Skipped > 0 {
			t.State = TargetCompleted
			t.Detail = ""
			t.Reason = ""
		}
		// A cancellation with IncludeHeld cancels the held stream entries even if it is too late for every message, as
		// after a restore. REJECTED would wrongly say that nothing has changed.
		if t.State == TargetRejected && t.Failed+t.Skipped > 0 && o.Work.IncludeHeld {
			t.State = TargetCompleted
		}
		states[i] = t.State
		all[i] = t.Result()
		if firstDetail == "" && t.State.Done() {
			firstDetail = t.Detail
		}
	}
	if o.Work.NextPage != "" {
		firstDetail = controlops.MoreToErase
		all = append(all, controlops.TargetResult{Detail: firstDetail})
	}
	o.State = controlops.CombineStates(states, firstDetail != "")
	switch o.State {
	case OperationOutstanding:
		o.Detail = truncateDetail(controlops.DescribeRemainder(all))
	case OperationCompleted, OperationRejected:
		o.Detail = firstDetail
	}
}

// stopWork marks an operation on lanes or messages as Stopping. The operation becomes CANCELLED only when its shards
// have been notified, so that no page that is in flight is applied after the operation has ended.
func stopWork(st State, m *meta, o Operation, c *FinishOperation) (Result, error) {
	if c.State != OperationCancelled || o.DeletesNamespace() {
		err := fmt.Errorf("%w: operation %q ends with its targets", ErrIllegalTransition, c.ID)
		return Result{Operation: &o, Err: err}, nil
	}
	if o.Stopping {
		return Result{Operation: &o}, nil
	}
	o.Stopping = true
	o.Detail = c.Detail
	return saveOperation(st, m, &o)
}

// SlotsIn returns the slots of the operation's destination that the operation works on and that the given shard holds.
func SlotsIn(r Reader, w *controlops.Work, shard uint16) ([]uint32, error) {
	name := w.OnDestination()
	if name == "" {
		return nil, nil
	}
	cluster, _, err := GetCluster(r)
	if err != nil {
		return nil, err
	}
	last, _, err := Newest(r, w.Namespace, name)
	if err != nil {
		return nil, err
	}
	var slots []uint32
	for slot := range last.Spec.Lane.Spread {
		if (w.AllSlots || w.Slot == slot) && last.ShardOf(slot, cluster.FoundingShards()) == shard {
			slots = append(slots, slot)
		}
	}
	exports, err := coversExports(r, w)
	if exports {
		slots = append(slots, controlops.ExportSlot(shard))
	}
	return slots, err
}

// coversExports reports whether an operation also works on the dead letters that other destinations export to the
// operation's destination. Those exports wait in a separate export lane in every shard.
func coversExports(r Reader, w *controlops.Work) (bool, error) {
	if !w.CoversExports() {
		return false, nil
	}
	return ExportedTo(r, w.Namespace, w.OnDestination())
}
