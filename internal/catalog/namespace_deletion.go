package catalog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// A namespace is deleted by an operation. Registering the operation marks the namespace, which then accepts nothing
// new, and removes the first page of the namespace's records, including all its API keys. ClearNamespace removes the
// remaining records. Only then does the coordinator send the operation's steps to the shards. When all shards have
// finished, the namespace's own record is deleted and the name is free again.
//
// Deletions have a queue and a history of their own, and are not among OpenOperations. So a large number of deletions
// does not cause other operations to be refused. Deletions evict other operations from the history only when the
// register holds MaxOperationsTogether.

// Bounds of deletions.
const (
	// MaxDeletions bounds the open deletions of namespaces. RunningDeletions bounds the deletions that the shards work
	// on at the same time.
	MaxDeletions     = 1000
	RunningDeletions = 16
	// clearPage is roughly the number of records that one command removes. It is large enough for all API keys of a
	// namespace.
	clearPage = 4 * MaxAPIKeys
	// deletedNameReservedFor is how long definitions are still refused in a namespace after its deletion has ended. It
	// is longer than any call that was authorized before the deletion can take. Afterwards the name is treated like
	// that of any namespace which only a principals file mentions.
	deletedNameReservedFor = 2 * time.Minute
	// deletionsOwner stands in for a namespace as the owner of the history of deletions. No namespace can have this
	// name.
	deletionsOwner = "/"
)

// The first bytes of the state keys for deletions of namespaces. The other state keys are listed with keyMeta.
const (
	keyDeletion  byte = 0x40 // sequence -> id of an open deletion of a namespace
	keyDeletedAt byte = 0x41 // name -> when its deletion ended; kept for at least deletedNameReservedFor
)

// definitionPrefixes returns the prefixes of all state keys that belong to the definitions of a namespace. The keys are
// removed in this order, so that between two pages no index refers to a record that is already gone.
func definitionPrefixes(r Reader, namespace string) ([][]byte, error) {
	used, err := getNamespaceShards(r, namespace)
	if err != nil {
		return nil, err
	}
	prefixes := [][]byte{nameKey(keyListener, "", namespace+"/")}
	for _, shard := range append(used.Shards, everyShard) {
		prefixes = append(prefixes, shardDefinitionKey(shard, Name{Namespace: namespace}))
	}
	for _, kind := range []byte{
		keyListener, keyDeleted, keyOldVersions, keyExporter, keyExportedTo, keyReader, keySender, keyStreamName,
		keySubscriptionName, keyNewest, keyVersion, keyNamespaceShards,
	} {
		prefixes = append(prefixes, nameKey(kind, namespace, ""))
	}
	return prefixes, nil
}

// ClearNamespace removes a page of the records of a namespace that is being deleted, and cancels its open operations.
// Propose it until NamespaceCleared reports true.
type ClearNamespace struct{ Name string }

// DeletesNamespace reports whether the operation is the deletion of a namespace.
func (o *Operation) DeletesNamespace() bool {
	return o.Kind == controlops.DeleteNamespace
}

// Deletions returns up to limit open operations that delete a namespace, oldest first.
func Deletions(r Reader, limit int) ([]Operation, error) {
	return readOperations(r, []byte{keyDeletion}, []byte{keyDeletion + 1}, false, limit)
}

// DeletedAt returns when the deletion of a namespace ended, or 0 if that is not recorded. The time is kept for at least
// two minutes.
func DeletedAt(r Reader, name string) (policy.Time, error) {
	b, ok, err := r.Get(deletedAtKey(name))
	if err != nil {
		return 0, err
	}
	if !ok {
		return 0, nil
	}
	return decodeDeletedAt(b)
}

func deletedAtKey(name string) []byte { return append([]byte{keyDeletedAt}, name...) }

func decodeDeletedAt(b []byte) (policy.Time, error) {
	if len(b) != 8 {
		return 0, fmt.Errorf("%w: the time of a namespace's deletion has %d bytes", ErrCorrupt, len(b))
	}
	return policy.Time(binary.BigEndian.Uint64(b)), nil
}

// liveNamespace reads a namespace. The verdict is ErrNamespaceDeleted if the namespace is being deleted, or was deleted
// less than deletedNameReservedFor ago. A namespace without a stored record is returned as the zero value.
func liveNamespace(r Reader, m *meta, name string) (n Namespace, verdict, err error) {
	if !m.version.Has(rules.Platform) {
		return n, nil, nil
	}
	n, ok, err := GetNamespace(r, name)
	if n.Deletion != "" {
		return n, n.beingDeleted(), nil
	}
	if ok || err != nil {
		return n, nil, err
	}
	at, err := DeletedAt(r, name)
	if at != 0 && m.Clock < at.Add(deletedNameReservedFor) {
		verdict = fmt.Errorf("%w: %q", ErrNamespaceDeleted, name)
	}
	return n, verdict, err
}

// registerDeletion completes RegisterOperation for an operation that deletes a namespace. If the namespace is already
// being deleted, it registers nothing and returns the operation that is under way.
func registerDeletion(st State, m *meta, o *Operation) (Result, error) {
	name := o.Work.Destination
	n, ok, err := GetNamespace(st, name)
	switch {
	case err != nil:
		return Result{}, err
	case !ok:
		return Result{Err: fmt.Errorf("%w: %q", ErrNamespaceNotFound, name)}, nil
	case name == DefaultNamespace:
		return Result{Err: fmt.Errorf("%w: the default namespace cannot be deleted", ErrInvalid)}, nil
	}
	first, ok, err := GetOperation(st, n.Deletion)
	if err != nil {
		return Result{}, err
	}
	if ok && first.DeletesNamespace() && !first.State.Done() {
		return Result{Operation: &first}, nil
	}
	open, err := firstKeys(st, []byte{keyDeletion}, MaxDeletions)
	if err != nil {
		return Result{}, err
	}
	if len(open) == MaxDeletions {
		return Result{
			Err: fmt.Errorf("%w: the limit is %d deletions of namespaces", ErrTooManyOperations, MaxDeletions),
		}, nil
	}
	if err := evictOperation(st, m, nil, deletionsOwner); err != nil {
		return Result{}, err
	}
	// A shard may keep its record of the operation for longer than the control group does. The record is therefore
	// filed under a pseudo-namespace that is unique to this creation of the namespace. There it is not removed with the
	// namespace's other records, and is not mistaken for a later deletion with the same operation ID.
	o.Work.Namespace = deletionsOwner + n.CreationID()
	n.Deletion = o.ID
	if n.UsageShards, err = usageShards(st, o); err != nil {
		return Result{}, err
	}
	if err := setGrace(st, &n, Grace{}); err != nil {
		return Result{}, err
	}
	if err := numberOperation(st, m, o); err != nil {
		return Result{}, err
	}
	if _, err := (&ClearNamespace{name}).apply(st, m); err != nil {
		return Result{}, err
	}
	r, err := saveOperation(st, m, o)
	r.Namespace = &n
	return r, err
}

// indexDeletion updates the indexes after the operation that deletes a namespace has changed. Once the operation has
// completed in every shard, indexDeletion deletes the namespace's record, which frees the name.
func indexDeletion(st State, m *meta, o *Operation) error {
	key := sequenceKey(keyDeletion, o.Sequence)
	if !o.State.Done() {
		return st.Set(key, []byte(o.ID))
	}
	o.CompletedAt = m.Clock
	if err := st.Delete(key); err != nil {
		return err
	}
	if err := st.Set(doneKey(o), []byte(o.ID)); err != nil {
		return err
	}
	if o.State != OperationCompleted {
		return nil
	}
	// Each completed deletion also removes the times of earlier deletions that are no longer needed.
	var expired [][]byte
	err := st.Scan([]byte{keyDeletedAt}, []byte{keyDeletedAt + 1}, false, func(k, v []byte) (bool, error) {
		at, err := decodeDeletedAt(v)
		if at.Add(deletedNameReservedFor) <= m.Clock {
			expired = append(expired, bytes.Clone(k))
		}
		return true, err
	})
	if err != nil {
		return err
	}
	if err := keepFormer(st, m, o.Work.Destination); err != nil {
		return err
	}
	if err := deleteKeys(st, append(expired, namespaceKey(o.Work.Destination))...); err != nil {
		return err
	}
	if err := forgetPause(st, m, o.Work.Destination); err != nil {
		return err
	}
	m.Namespaces--
	return st.Set(deletedAtKey(o.Work.Destination), binary.BigEndian.AppendUint64(nil, uint64(m.Clock)))
}

// restartDeletion resets the progress of a namespace's deletion, so that a restored cluster repeats the deletion in
// every shard. The backup may have copied any shard before that shard had finished, and a half-deleted namespace is of
// no use.
func (o *Operation) restartDeletion() {
	for i := range o.Targets {
		o.Targets[i] = OperationTarget{Group: o.Targets[i].Group, State: TargetPending}
	}
	o.State = OperationRegistered
}

// NamespaceCleared reports whether the control group holds nothing of a namespace except the namespace's own record. If
// more is left, due reports whether a ClearNamespace would make progress. If due is false too, only cancelled
// operations remain, and the caller must wait for them to end.
func NamespaceCleared(r Reader, name string) (cleared, due bool, err error) {
	prefixes, err := definitionPrefixes(r, name)
	if err != nil {
		return false, true, err
	}
	for _, prefix := range append(prefixes, nameKey(keyAPIKeyIndex, name, "")) {
		keys, err := firstKeys(r, prefix, 1)
		if err != nil {
			return false, true, err
		}
		if len(keys) > 0 {
			return false, true, nil
		}
	}
	keys, err := firstKeys(r, operationKey(name+"/"), MaxOperations)
	for i := 0; i < len(keys) && err == nil && !due; i++ {
		var o Operation
		o, err = listedOperation(r, string(keys[i][1:]))
		due = !o.endsByItself()
	}
	return len(keys) == 0, due, err
}

// endsByItself reports whether an open operation of a namespace will soon end without further action, because it was
// cancelled or is itself a cancellation.
func (o *Operation) endsByItself() bool { return !o.State.Done() && (o.Work == nil || o.Stopping) }

// firstKeys returns up to limit state keys that have a prefix. It misses keys in which the byte 0xff follows the
// prefix.
func firstKeys(r Reader, prefix []byte, limit int) ([][]byte, error) {
	if limit <= 0 {
		return nil, nil
	}
	return record.Keys(r, prefix, append(bytes.Clone(prefix), 0xff), limit)
}

func (c *ClearNamespace) apply(st State, m *meta) (Result, error) {
	n, _, err := GetNamespace(st, c.Name)
	if err != nil {
		return Result{}, err
	}
	if n.Deletion == "" {
		return Result{}, nil
	}
	keys, err := clearAPIKeys(st, c.Name)
	if err != nil {
		return Result{}, err
	}
	operations, err := clearOperations(st, m, c.Name)
	if err != nil {
		return Result{}, err
	}
	definitions, err := clearDefinitions(st, m, c.Name, clearPage-keys)
	return Result{Namespace: &n, Changed: keys+operations+definitions > 0}, err
}

func clearAPIKeys(st State, namespace string) (int, error) {
	prefix := nameKey(keyAPIKeyIndex, namespace, "")
	keys, err := firstKeys(st, prefix, MaxAPIKeys)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = deleteKeys(st, keys[i], apiKeyKey(string(keys[i][len(prefix):])))
	}
	return len(keys), err
}

// clearOperations removes a namespace's finished operations, and cancels its open operations. A cancelled operation
// stays until its shards have been notified, so that none of its pages can affect a later namespace with the same name.
func clearOperations(st State, m *meta, namespace string) (changed int, err error) {
	keys, err := firstKeys(st, operationKey(namespace+"/"), MaxOperations)
	for i := 0; i < len(keys) && err == nil; i++ {
		var o Operation
		o, err = listedOperation(st, string(keys[i][1:]))
		switch {
		case err != nil:
		case o.State.Done() && o.Queued:
			err = deleteQueuedOperation(st, &o)
		case o.State.Done():
			err = deleteDoneOperation(st, m, &o)
		case o.endsByItself():
			continue
		default:
			_, err = stopWork(st, m, o, &FinishOperation{
				ID:     o.ID,
				State:  OperationCancelled,
				Detail: "its namespace is being deleted",
			})
		}
		changed++
	}
	return changed, err
}

// clearDefinitions removes up to limit records of a namespace's definitions. Like BeginErasure it starts a new erasure
// epoch, so that the shards can refuse a late install of a removed definition.
func clearDefinitions(st State, m *meta, namespace string, limit int) (removed int, err error) {
	prefixes, err := definitionPrefixes(st, namespace)
	if err != nil {
		return 0, err
	}
	for _, prefix := range prefixes {
		keys, err := firstKeys(st, prefix, limit-removed)
		if err != nil {
			return 0, err
		}
		if err := deleteKeys(st, keys...); err != nil {
			return 0, err
		}
		removed += len(keys)
		switch prefix[0] {
		case keyDeleted:
			m.Deleted -= uint32(len(keys))
		case keyNewest:
			m.Destinations -= uint32(len(keys))
		case keyShardDefinition:
			if err := countDefinitions(st, binary.BigEndian.Uint16(prefix[1:]), -len(keys)); err != nil {
				return 0, err
			}
		}
	}
	if removed > 0 {
		m.Epoch++
	}
	return removed, nil
}
