package catalog

import (
	"cmp"
	"fmt"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
)

// Queued operations are the operations that a namespace's own users may start in large numbers; controlops.Work.Queued
// says which they are. Every limit on queued operations applies within one namespace, so they cannot cause another
// namespace's operation to be refused or evicted. They have their own indexes, so OpenOperations and Operations leave
// them out.

// Bounds of queued operations. A namespace keeps up to MaxOperations queued operations, in addition to its other
// operations.
const (
	// MaxQueuedOfNamespace bounds the open queued operations of one namespace.
	MaxQueuedOfNamespace = 500
	// QueuedHistory is how long a queued operation is kept after it has ended, unless the limit MaxOperations evicts it
	// earlier.
	QueuedHistory = 30 * 24 * time.Hour
)

// The first bytes of the state keys for queued operations. The other state keys are listed with keyMeta.
const (
	keyQueue         byte = 0x30 // sequence -> id of an open queued operation
	keyQueueStopping byte = 0x31 // sequence -> id of an open queued operation that was cancelled
	keyQueueDone     byte = 0x32 // completed at, sequence -> id
	keyQueueOf       byte = 0x33 // namespace, 00, sequence -> queueStage, id
)

// queueStage summarises the state of a queued operation. It is stored in the index keyQueueOf, so that checking the
// limits and choosing an operation to evict need not read every operation's record.
type queueStage = byte

const (
	stageOpen       queueStage = 0
	stageCancelling queueStage = 1 // an open cancellation, which counts against no quota
	stageDone       queueStage = 2
	stageDryRunDone queueStage = 3
)

const (
	endOfSequences = ^uint64(0)
	unlimited      = int(^uint(0) >> 1)
)

// expiredAtOnce is how many operations older than QueuedHistory are removed when a queued operation is registered. A
// registration removes more operations than it adds, so expired operations cannot pile up.
const expiredAtOnce = 4

// QueuedOperations returns up to limit open queued operations whose sequence number is greater than after, oldest
// first.
func QueuedOperations(r Reader, after uint64, limit int) ([]Operation, error) {
	return readOperations(r, sequenceKey(keyQueue, after+1), []byte{keyQueue + 1}, false, limit)
}

// StoppingOperations returns the queued operations that were cancelled and are not done.
func StoppingOperations(r Reader) ([]Operation, error) {
	return readOperations(r, []byte{keyQueueStopping}, []byte{keyQueueStopping + 1}, false, unlimited)
}

// QueuedOperationsOf returns up to limit queued operations of a namespace, open or finished, newest first. The page
// starts below the sequence number before, or at the newest operation if before is 0.
func QueuedOperationsOf(r Reader, namespace string, before uint64, limit int) (out []Operation, err error) {
	before = cmp.Or(before, endOfSequences)
	if limit <= 0 {
		return nil, nil
	}
	err = scanQueueOf(r, namespace, before, func(_ queueStage, id []byte) (bool, error) {
		o, err := listedOperation(r, string(id))
		out = append(out, o)
		return len(out) < limit, err
	})
	return out, err
}

// QueueHistoryFull reports whether a namespace has so many queued operations that each new one evicts another.
func QueueHistoryFull(r Reader, namespace string) (bool, error) {
	kept, err := firstKeys(r, append(append([]byte{keyQueueOf}, namespace...), 0), MaxOperations)
	return len(kept) == MaxOperations, err
}

// OpenQueuedOf returns the queued operations of a namespace that are not done, without cancellations.
func OpenQueuedOf(r Reader, namespace string) (out []Operation, err error) {
	err = scanQueueOf(r, namespace, endOfSequences, func(stage queueStage, id []byte) (bool, error) {
		if stage != stageOpen {
			return true, nil
		}
		o, err := listedOperation(r, string(id))
		out = append(out, o)
		return true, err
	})
	return out, err
}

// allQueued returns the queued operations of every namespace.
func allQueued(r Reader) (out []Operation, err error) {
	err = r.Scan([]byte{keyQueueOf}, []byte{keyQueueOf + 1}, false, func(_, v []byte) (bool, error) {
		o, err := listedOperation(r, string(v[min(1, len(v)):]))
		out = append(out, o)
		return true, err
	})
	return out, err
}

// scanQueueOf calls fn for a namespace's queued operations whose sequence number is less than before, newest first.
func scanQueueOf(r Reader, namespace string, before uint64, fn func(stage queueStage, id []byte) (bool, error)) error {
	return r.Scan(queueOfKey(namespace, 0), queueOfKey(namespace, before), true, func(k, v []byte) (bool, error) {
		if len(v) < 2 {
			return false, fmt.Errorf("%w: entry %x of a queued operation", ErrCorrupt, k)
		}
		return fn(v[0], v[1:])
	})
}

func queueOfKey(namespace string, sequence uint64) []byte {
	return append(append([]byte{keyQueueOf}, namespace...), sequenceKey(0, sequence)...)
}

func queueDoneKey(at policy.Time, sequence uint64) []byte {
	return append(sequenceKey(keyQueueDone, uint64(max(at, 0))), sequenceKey(0, sequence)...)
}

// queued reports whether the new operation belongs in its namespace's queue. A cancellation is queued if the operation
// that it cancels is queued.
func (c *RegisterOperation) queued(r Reader, m *meta) (bool, error) {
	if !m.version.Has(rules.QueuedOperations) {
		return false, nil
	}
	if c.Kind != controlops.CancelOperation {
		return c.Work != nil && c.Work.Queued(), nil
	}
	subject, _, err := GetOperation(r, c.Params.Operation)
	return subject.Queued, err
}

// reserveQueueCapacity refuses a new queued operation if its namespace has too many open queued operations. Otherwise,
// if the namespace's history is full, it evicts the namespace's oldest finished operation, preferring dry runs. It also
// removes a few operations of any namespace that ended more than QueuedHistory ago.
func (c *RegisterOperation) reserveQueueCapacity(st State, m *meta, namespace string) (verdict, err error) {
	var count [stageDryRunDone + 1]int
	var oldest [stageDryRunDone + 1][]byte
	kept := 0
	err = scanQueueOf(st, namespace, endOfSequences, func(stage queueStage, id []byte) (bool, error) {
		stage = min(stage, stageDryRunDone)
		oldest[stage] = append(oldest[stage][:0], id...)
		count[stage]++
		kept++
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	if count[stageOpen] >= MaxQueuedOfNamespace && c.Kind != controlops.CancelOperation {
		return fmt.Errorf("%w: the limit is %d recovers and single replays in a namespace", ErrTooManyOperations,
			MaxQueuedOfNamespace), nil
	}
	evicted := oldest[stageDryRunDone]
	if evicted == nil {
		evicted = oldest[stageDone]
	}
	if kept >= MaxOperations && evicted != nil {
		o, err := listedOperation(st, string(evicted))
		if err != nil {
			return nil, err
		}
		if err := deleteQueuedOperation(st, &o); err != nil {
			return nil, err
		}
	}
	expiredBelow := queueDoneKey(m.Clock.Add(-QueuedHistory), 0)
	expired, err := readOperations(st, []byte{keyQueueDone}, expiredBelow, false, expiredAtOnce)
	for i := 0; i < len(expired) && err == nil; i++ {
		err = deleteQueuedOperation(st, &expired[i])
	}
	return nil, err
}

// deleteQueuedOperation removes a queued operation that is done.
func deleteQueuedOperation(st State, o *Operation) error {
	return deleteKeys(st, queueOfKey(o.owner(), o.Sequence), queueDoneKey(o.CompletedAt, o.Sequence), messagesKey(o.ID),
		operationKey(o.ID))
}

// indexQueued updates the indexes after a queued operation has changed. It sets CompletedAt only the first time that
// the operation is saved as done, because that time is part of an index key.
func indexQueued(st State, m *meta, o *Operation) (err error) {
	id, stage := []byte(o.ID), stageOpen
	switch {
	case o.State.Done():
		stage = stageDone
		if o.Work != nil && o.Work.DryRun {
			stage = stageDryRunDone
		}
		o.CompletedAt = cmp.Or(o.CompletedAt, m.Clock)
		err = deleteKeys(st, sequenceKey(keyQueue, o.Sequence), sequenceKey(keyQueueStopping, o.Sequence))
		if err != nil {
			return err
		}
		err = st.Set(queueDoneKey(o.CompletedAt, o.Sequence), id)
	case o.Kind == controlops.CancelOperation:
		stage = stageCancelling
	case o.Stopping:
		err = st.Set(sequenceKey(keyQueueStopping, o.Sequence), id)
	default:
		err = st.Set(sequenceKey(keyQueue, o.Sequence), id)
	}
	if err != nil {
		return err
	}
	return st.Set(queueOfKey(o.owner(), o.Sequence), append([]byte{stage}, id...))
}
