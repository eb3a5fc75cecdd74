package catalog

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sealane/sealane/controlops"
)

// AdvanceOperation sets a cluster operation to APPLYING, and records the progress of one target.
type AdvanceOperation struct {
	ID string
	// ExpectVersion must equal Operation.Version. Otherwise the verdict is ErrStale.
	ExpectVersion uint64
	// Target replaces the recorded target of the same group. If it is nil, no target changes.
	Target *OperationTarget
}

// FinishOperation ends an operation.
type FinishOperation struct {
	ID string
	// ExpectVersion must equal Operation.Version. A cancellation may pass 0, which matches any version.
	ExpectVersion uint64
	// State is COMPLETED, COMPLETED_WITH_OUTSTANDING, REJECTED or CANCELLED.
	State  OperationState
	Detail string
}

// GetOperation reads one operation.
func GetOperation(r Reader, id string) (Operation, bool, error) {
	return get[Operation](r, operationKey(id))
}

// Operations returns up to limit operations, newest first, without queued operations. The page starts below the
// sequence number before, or at the newest operation if before is 0.
func Operations(r Reader, before uint64, limit int) ([]Operation, error) {
	upper := []byte{keyOperationOrder + 1}
	if before != 0 {
		upper = sequenceKey(keyOperationOrder, before)
	}
	return readOperations(r, []byte{keyOperationOrder}, upper, true, limit)
}

// OpenOperations returns the operations that are not done, oldest first. There are at most MaxOpenOperations. It leaves
// out queued operations, cancellations, changes of pauses and deletions of namespaces.
func OpenOperations(r Reader) ([]Operation, error) {
	return readOperations(r, []byte{keyOperationOpen}, []byte{keyOperationOpen + 1}, false, MaxOpenOperations)
}

// OperationsOf returns the open and the finished operations of a namespace, without queued operations.
func OperationsOf(r Reader, namespace string) ([]Operation, error) {
	open, err := OpenOperations(r)
	if err != nil {
		return nil, err
	}
	open = slices.DeleteFunc(open, func(o Operation) bool { return o.owner() != namespace })
	done, err := readOperations(r, ownerKey(namespace), append(ownerKey(namespace), 0xff), false, MaxOperations)
	return append(open, done...), err
}

func readOperations(r Reader, lower, upper []byte, reverse bool, limit int) ([]Operation, error) {
	var out []Operation
	if limit <= 0 {
		return nil, nil
	}
	err := r.Scan(lower, upper, reverse, func(_, id []byte) (bool, error) {
		o, err := listedOperation(r, string(id))
		out = append(out, o)
		return len(out) < limit, err
	})
	return out, err
}

// listedOperation reads an operation whose ID was found in an index, so a missing record is ErrCorrupt.
func listedOperation(r Reader, id string) (Operation, error) {
	o, ok, err := GetOperation(r, id)
	if err == nil && !ok {
		err = fmt.Errorf("%w: operation %q is listed and not there", ErrCorrupt, id)
	}
	return o, err
}

func operationKey(id string) []byte { return append([]byte{keyOperation}, id...) }

func sequenceKey(kind byte, sequence uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, sequence)
}

// saveOperation stores a changed operation with its next version, and updates the indexes of open and finished
// operations.
func saveOperation(st State, m *meta, o *Operation) (Result, error) {
	o.Version++
	o.UpdatedAt = m.Clock
	o.Detail = truncateDetail(o.Detail)
	recordErasureEnd(m, o)
	open := sequenceKey(keyOperationOpen, o.Sequence)
	if o.ChangesPause {
		open = sequenceKey(keyPauseOperation, o.Sequence)
	}
	var err error
	switch {
	case o.Queued:
		err = indexQueued(st, m, o)
	case o.DeletesNamespace():
		err = indexDeletion(st, m, o)
	case o.State.Done():
		o.CompletedAt = m.Clock
		if err := st.Delete(open); err != nil {
			return Result{}, err
		}
		err = st.Set(doneKey(o), []byte(o.ID))
	case o.Kind == controlops.CancelOperation:
	// An open cancellation is not indexed. It ends together with the operation that it cancels, so it needs no
	// worker and counts against no limit.
	default:
		err = st.Set(open, []byte(o.ID))
	}
	if err != nil {
		return Result{}, err
	}
	return Result{Operation: o, Changed: true}, put(st, operationKey(o.ID), o)
}

// truncateDetail makes a detail text valid UTF-8, and shortens it to MaxDetailBytes at a character boundary.
func truncateDetail(s string) string {
	s = strings.ToValidUTF8(s, "?")
	for len(s) > MaxDetailBytes {
		_, n := utf8.DecodeLastRuneInString(s)
		s = s[:len(s)-n]
	}
	return s
}

// operationAtVersion reads an operation that a command is about to change. If the operation does not exist or its
// version is not expect, it also returns the Result with which to refuse the command.
func operationAtVersion(st State, id string, expect uint64) (Operation, *Result, error) {
	o, ok, err := GetOperation(st, id)
	if err != nil {
		return o, nil, err
	}
	if !ok {
		return o, &Result{Err: fmt.Errorf("%w: %.80q", ErrOperationNotFound, id)}, nil
	}
	if expect != o.Version {
		return o, &Result{
			Operation: &o,
			Err:       fmt.Errorf("%w: operation %q has version %d", ErrStale, id, o.Version),
		}, nil
	}
	return o, nil, nil
}

func (c *AdvanceOperation) apply(st State, m *meta) (Result, error) {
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
	if o.State.Done() || o.Work != nil {
		return refuse("it is a %s and %s", o.Kind, o.State)
	}
	before, err := encode(o)
	if err != nil {
		return Result{}, err
	}
	next := o
	next.Targets = slices.Clone(o.Targets)
	next.State = OperationApplying
	if c.Target != nil {
		t := next.Target(c.Target.Group)
		switch {
		case t == nil:
			return refuse("%s is not one of its targets", GroupName(c.Target.Group))
		case len(c.Target.Replicas) > 2*MaxNodes:
			return refuse("%d results of replicas, the limit is %d", len(c.Target.Replicas), 2*MaxNodes)
		case !slices.Contains(targetTransitions[t.State], c.Target.State):
			return refuse("%s is %s and cannot become %s", GroupName(t.Group), t.State, c.Target.State)
		}
		*t = *c.Target
		t.Detail = truncateDetail(t.Detail)
		t.Sweep.Left = truncateDetail(t.Sweep.Left)
	}
	after, err := encode(next)
	if err != nil {
		return Result{}, err
	}
	if string(before) == string(after) {
		return Result{Operation: &o}, nil
	}
	if next.Kind == controlops.RotateKeys && next.Targets[0].State == TargetCompleted {
		if err := endAllInvitations(st, m); err != nil {
			return Result{}, err
		}
	}
	if next.Kind == controlops.ResumeCluster {
		if err := resume(st, m, &next); err != nil {
			return Result{}, err
		}
	}
	return saveOperation(st, m, &next)
}

func (c *FinishOperation) apply(st State, m *meta) (Result, error) {
	expect := c.ExpectVersion
	if expect == 0 && c.State == OperationCancelled {
		have, _, err := GetOperation(st, c.ID)
		if err != nil {
			return Result{}, err
		}
		expect = have.Version
	}
	o, refused, err := operationAtVersion(st, c.ID, expect)
	if err != nil {
		return Result{}, err
	}
	if refused != nil {
		return *refused, nil
	}
	if c.State == o.State && o.State.Done() {
		return Result{Operation: &o}, nil
	}
	if o.Work != nil && !o.State.Done() {
		return stopWork(st, m, o, c)
	}
	why := o.whyNotFinish(c.State)
	if !c.State.Done() || c.State > OperationCancelled {
		why = fmt.Sprintf("%s is not an end", c.State)
	}
	if why != "" {
		return Result{
			Operation: &o,
			Err:       fmt.Errorf("%w: operation %q cannot become %s: %s", ErrIllegalTransition, c.ID, c.State, why),
		}, nil
	}
	next := o
	next.Targets = slices.Clone(o.Targets)
	for i := range next.Targets {
		switch t := &next.Targets[i]; {
		case t.State.Done():
		case c.State == OperationCancelled:
			t.State = TargetCancelled
		case c.State == OperationRejected:
			t.State = TargetRejected
		}
	}
	next.State = c.State
	next.Detail = c.Detail
	return saveOperation(st, m, &next)
}
