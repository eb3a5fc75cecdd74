package catalog

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// Erasure removes every record of a deleted definition, so that the name can be used afresh and its versions count from
// 1 again. It has three steps: BeginErasure in the control group, command.EraseDefinitions in the shards, and
// FinishErasure in the control group.
//
// The hazard is an install of the old definition that reaches a shard late, from a node whose replica of the control
// group is behind. That install would hide the next definition of the same name. So BeginErasure starts a new epoch, in
// which the marked definitions are not Installable. An install carries the epoch that its node read before checking the
// definition, and a shard refuses an epoch that is older than the shard's last erasure.

// MaxErasures bounds the definitions that one BeginErasure or FinishErasure names.
const MaxErasures = 64

// Erasure names a deleted definition and its last version. A command skips the definition if its newest version has
// changed in the meantime.
type Erasure struct {
	Name
	Version uint64
}

// BeginErasure marks deleted definitions as being erased, and starts the next erasure epoch. It skips a definition for
// which ErasureWaits reports true. No new operation can name a marked definition. A marked destination can still be
// applied again, which removes the mark.
type BeginErasure struct{ Definitions []Erasure }

// FinishErasure removes the control group's records of marked definitions, after the shards have erased their own
// records in the epoch Epoch. One command removes at most MaxRemovedVersions versions, and a definition that has
// versions left stays marked.
type FinishErasure struct {
	Epoch       uint64
	Definitions []Erasure
}

// Epoch returns the erasure epoch, a counter by which shards recognise and refuse a late install of a definition that
// has since been erased or re-encrypted. The epoch is 0 until a definition is erased or a secret is re-encrypted.
func Epoch(r Reader) (uint64, error) {
	m, _, err := get[meta](r, []byte{keyMeta})
	return m.Epoch, err
}

// BeingErased reports whether BeginErasure has marked a definition.
func BeingErased(r Reader, n Name) (bool, error) {
	mark, _, err := r.Get(nameKey(keyDeleted, n.Namespace, n.Name))
	return len(mark) > 0, err
}

// Installable reports whether the version v, which the caller read earlier, may still be installed in a shard, and
// returns the erasure epoch that the install must carry. It updates v.Spec from the stored version, whose secrets may
// have been re-encrypted since.
func Installable(r Reader, v *Version) (epoch uint64, ok bool, err error) {
	// The state may change between these reads. Because the epoch is read first, a concurrent erasure is either seen
	// below, or has a later epoch than the install, which the shard then refuses.
	epoch, err = Epoch(r)
	if err != nil {
		return 0, false, err
	}
	if epoch == 0 {
		return 0, true, nil
	}
	erasing, err := BeingErased(r, Name{v.Namespace, v.Spec.Name})
	if err != nil {
		return epoch, false, err
	}
	if erasing {
		return epoch, false, nil
	}
	// After an erasure, version numbers start again at 1. CreatedAt distinguishes v from a later version that has the
	// same number.
	stored, ok, err := GetVersion(r, v.Namespace, v.Spec.Name, v.Version)
	if err != nil {
		return epoch, false, err
	}
	if !ok || stored.CreatedAt != v.CreatedAt {
		return epoch, false, nil
	}
	v.Spec = stored.Spec
	return epoch, true, nil
}

// ErasureWaits reports whether the erasure of a deleted definition must wait. It must if an open operation works on the
// definition or on its stream, or if the definition is a stream whose subscriptions are not yet erased. open is the
// result of OpenOperations.
func ErasureWaits(r Reader, open []Operation, n Name) (waits bool, err error) {
	queued, err := OpenQueuedOf(r, n.Namespace)
	if err != nil {
		return false, err
	}
	waits = slices.ContainsFunc(append(queued, open...), func(o Operation) bool {
		if o.Work == nil || o.Work.Namespace != n.Namespace {
			return false
		}
		on := o.Work.OnDestination()
		return on == n.Name || on != "" && on == stream.Of(n.Name)
	})
	if waits || !stream.IsStream(n.Name) {
		return waits, nil
	}
	lower, upper := nameKey(keyNewest, n.Namespace, n.Name+"\x00"), nameKey(keyNewest, n.Namespace, n.Name+"\xff")
	subscriptions, err := record.CountKeys(r, lower, upper, 1)
	return subscriptions > 0, err
}

// stage reports whether the definition is deleted and e.Version is still its newest version, and whether BeginErasure
// has marked the definition.
func (e Erasure) stage(r Reader) (deleted, marked bool, err error) {
	mark, listed, err := r.Get(nameKey(keyDeleted, e.Namespace, e.Name.Name))
	if err != nil {
		return false, false, err
	}
	if !listed {
		return false, false, nil
	}
	v, _, err := Newest(r, e.Namespace, e.Name.Name)
	deleted = err == nil && v.Version == e.Version
	return deleted, deleted && len(mark) > 0, err
}

func tooManyErasures(definitions []Erasure) error {
	if len(definitions) > MaxErasures {
		return fmt.Errorf("%w: definitions must be at most %d", ErrInvalid, MaxErasures)
	}
	return nil
}

func (c *BeginErasure) apply(st State, m *meta) (r Result, err error) {
	if verdict := tooManyErasures(c.Definitions); verdict != nil {
		return Result{Err: verdict}, nil
	}
	open, err := OpenOperations(st)
	if err != nil {
		return Result{}, err
	}
	for _, e := range c.Definitions {
		deleted, _, err := e.stage(st)
		if err != nil {
			return Result{}, err
		}
		waits, err := ErasureWaits(st, open, e.Name)
		if err != nil {
			return Result{}, err
		}
		if !deleted || waits {
			continue
		}
		if err := st.Set(nameKey(keyDeleted, e.Namespace, e.Name.Name), []byte{1}); err != nil {
			return Result{}, err
		}
		r.Changed = true
	}
	if r.Changed {
		m.Epoch++
	}
	return r, nil
}

func (c *FinishErasure) apply(st State, m *meta) (r Result, err error) {
	if verdict := tooManyErasures(c.Definitions); verdict != nil {
		return Result{Err: verdict}, nil
	}
	if c.Epoch != m.Epoch {
		return Result{Err: fmt.Errorf("%w: the erasure epoch is %d", ErrStale, m.Epoch)}, nil
	}
	left := MaxRemovedVersions
	for _, e := range c.Definitions {
		_, marked, err := e.stage(st)
		if err != nil {
			return Result{}, err
		}
		if !marked || left == 0 {
			continue
		}
		versions, err := VersionsUpTo(st, e.Name, e.Version)
		if err != nil {
			return Result{}, err
		}
		newest, _, err := Newest(st, e.Namespace, e.Name.Name)
		if err != nil {
			return Result{}, err
		}
		// The oldest versions are deleted first, so the newest version exists until the last page.
		page := versions[:min(left, len(versions))]
		for _, v := range page {
			if err := st.Delete(versionKey(e.Namespace, e.Name.Name, v)); err != nil {
				return Result{}, err
			}
		}
		left -= len(page)
		r.Changed = true
		if len(page) < len(versions) {
			break
		}
		if err := unindexShards(st, &newest); err != nil {
			return Result{}, err
		}
		if err := deleteDefinitionIndexes(st, m, e.Name); err != nil {
			return Result{}, err
		}
	}
	return r, nil
}

// deleteDefinitionIndexes removes the index entries of an erased definition, and updates the counters. The index
// entries for its references to streams and destinations were already removed when it was deleted.
func deleteDefinitionIndexes(st State, m *meta, n Name) error {
	for _, kind := range []byte{keyNewest, keyDeleted, keyOldVersions, keyExportedTo} {
		if err := st.Delete(nameKey(kind, n.Namespace, n.Name)); err != nil {
			return err
		}
	}
	m.Destinations--
	m.Deleted--
	if !stream.IsKey(n.Name) {
		return nil
	}
	named, err := lookupKey(st, n.Namespace, n.Name)
	if err != nil {
		return err
	}
	named.Erased++
	if named.Erased < named.Uses {
		return named.save(st, n.Namespace)
	}
	// Every stream or subscription that had this name is now erased, so the record of the name can go too.
	return st.Delete(nameKey(byte(ObjectOf(n.Name)), n.Namespace, stream.Name(n.Name)))
}
