package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/sealane/sealane/controlops"
)

// owner returns the namespace whose limits an operation counts against. It returns "" for a cluster operation, and
// deletionsOwner for an operation that deletes, pauses or restores a namespace.
func (o *Operation) owner() string {
	switch {
	case o.DeletesNamespace(), o.ChangesPause && o.Params.Namespace != "":
		return deletionsOwner
	case o.Kind.Sweeps():
		return o.Params.Namespace
	case o.Work == nil:
		return o.Owner
	}
	return o.Work.Namespace
}

// reserveCapacity refuses the new operation o if too many operations are open. Otherwise it evicts a finished operation
// if the history is full. It also sets o.Owner and o.Queued.
func (c *RegisterOperation) reserveCapacity(st State, m *meta, o *Operation) (verdict, err error) {
	o.Owner, err = cancellationOwner(st, m, c)
	if err != nil {
		return nil, err
	}
	o.Queued, err = c.queued(st, m)
	if err != nil {
		return nil, err
	}
	if o.Queued {
		return c.reserveQueueCapacity(st, m, o.owner())
	}
	open, err := OpenOperations(st)
	if err != nil {
		return nil, err
	}
	if verdict := c.checkOpenLimits(open); verdict != nil {
		return verdict, nil
	}
	return nil, evictOperation(st, m, open, o.owner())
}

// checkOpenLimits refuses a new operation if too many operations are open. Each namespace has one limit for operations
// on lanes and another for operations on messages. So replays that wait indefinitely block neither another namespace
// nor the `lane resume` that would end their wait.
func (c *RegisterOperation) checkOpenLimits(open []Operation) error {
	full := func(have, limit int, of string) error {
		if have < limit {
			return nil
		}
		return fmt.Errorf("%w: the limit is %d %s", ErrTooManyOperations, limit, of)
	}
	if c.Kind == controlops.CancelOperation {
		return nil // a cancellation ends an open operation, so no limit may refuse it
	}
	own := cmp.Or(c.Work, c.Params.Each)
	if own == nil {
		return full(len(open), MaxOpenOperations, "together")
	}
	lanes := own.Kind.OnLanes()
	work, sameClass, inNamespace := 0, 0, 0
	for i := range open {
		w := cmp.Or(open[i].Work, open[i].Params.Each)
		if w == nil {
			continue
		}
		work++
		if w.Kind.OnLanes() == lanes {
			sameClass++
			if w.Namespace == own.Namespace {
				inNamespace++
			}
		}
	}
	what := "on messages"
	if lanes {
		what = "on lanes"
	}
	if err := full(inNamespace, MaxOpenOfNamespace, what+" in a namespace"); err != nil {
		return err
	}
	if !lanes {
		if err := full(sameClass, MaxOpenOnMessages, what); err != nil {
			return err
		}
	}
	if err := full(work, MaxOpenWork, "on lanes and messages"); err != nil {
		return err
	}
	return full(len(open), MaxOpenOperations, "together")
}

// doneKey returns the index key of a finished operation. The keys of one owner sort in eviction order: first dry runs,
// which changed nothing, and then the other operations, each oldest first.
func doneKey(o *Operation) []byte {
	b := append(ownerKey(o.owner()), 1)
	if o.Work != nil && o.Work.DryRun {
		b[len(b)-1] = 0
	}
	return binary.BigEndian.AppendUint64(b, o.Sequence)
}

// ownerKey returns the key prefix of an owner's finished operations. It ends with a zero byte, which no name contains.
func ownerKey(owner string) []byte { return append(append([]byte{keyOperationDone}, owner...), 0) }

// evictOperation deletes one finished operation if the history is full. If owner has MaxOperations operations, the
// evicted operation is one of the owner's. Otherwise, if the register has MaxOperationsTogether, it comes from the
// owner that has the most finished operations.
func evictOperation(st State, m *meta, open []Operation, owner string) error {
	kept, oldest := 0, ""
	for i := range open {
		if open[i].owner() == owner {
			kept++
		}
	}
	lower, upper := ownerKey(owner), ownerKey(owner)
	upper[len(upper)-1] = 1
	err := st.Scan(lower, upper, false, func(_, id []byte) (bool, error) {
		if oldest == "" {
			oldest = string(id)
		}
		kept++
		return true, nil
	})
	if err != nil {
		return err
	}
	if kept < MaxOperations {
		oldest = ""
		if m.Operations >= MaxOperationsTogether {
			oldest, err = oldestOfLargestOwner(st)
		}
	}
	if err != nil {
		return err
	}
	if oldest == "" {
		return nil
	}
	o, err := listedOperation(st, oldest)
	if err != nil {
		return err
	}
	return deleteDoneOperation(st, m, &o)
}

// deleteDoneOperation removes an operation that is done and not queued.
func deleteDoneOperation(st State, m *meta, o *Operation) error {
	m.Operations--
	return deleteKeys(st, doneKey(o), sequenceKey(keyOperationOrder, o.Sequence), messagesKey(o.ID), entriesKey(o.ID),
		operationKey(o.ID))
}

func deleteKeys(st State, keys ...[]byte) error {
	for _, k := range keys {
		if err := st.Delete(k); err != nil {
			return err
		}
	}
	return nil
}

// oldestOfLargestOwner returns the ID of the next operation to evict from the owner that has the most finished
// operations. If owners tie, the owner whose next operation comes first in eviction order is chosen.
func oldestOfLargestOwner(r Reader) (id string, err error) {
	type history struct {
		owner, order []byte
		first        string
		n            int
	}
	var current, largest history
	err = r.Scan([]byte{keyOperationDone}, []byte{keyOperationDone + 1}, false, func(k, id []byte) (bool, error) {
		const order = 1 + 8 // length of the end of a doneKey: the dry-run byte and the sequence
		if len(k) <= order {
			return false, fmt.Errorf("%w: key %x of a done operation", ErrCorrupt, k)
		}
		if owner := k[:len(k)-order]; !bytes.Equal(owner, current.owner) {
			current = history{owner: slices.Clone(owner), order: slices.Clone(k[len(k)-order:]), first: string(id)}
		}
		current.n++
		if current.n > largest.n || current.n == largest.n && bytes.Compare(current.order, largest.order) < 0 {
			largest = current
		}
		return true, nil
	})
	return largest.first, err
}
