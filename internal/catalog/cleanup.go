package catalog

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Two indexes list the definitions that cleanup must examine, so that a cluster with nothing to clean up pays for only
// two empty scans. keyDeleted lists the deleted definitions that wait to be erased (see erasure.go). keyOldVersions
// lists the definitions that may have old versions, which are those before the newest policy.KeptVersions.

const (
	// indexPage is how many definitions one IndexDefinitions reads.
	indexPage = 256
	// MaxRemovedVersions bounds the versions that one RemoveVersions names, and that one FinishErasure removes.
	MaxRemovedVersions = 8192
)

// IndexDefinitions adds the next page of older definitions to the indexes that they lack: the cleanup indexes of apply
// version 9, and then the indexes of shards of version 11. Propose it repeatedly while Unindexed reports true.
type IndexDefinitions struct{}

// RemoveVersions removes old versions of a definition. The proposer has checked that no shard has these versions or can
// still install them. A listed version that is among the newest policy.KeptVersions is not removed.
type RemoveVersions struct {
	Namespace, Name string
	Versions        []uint64
}

// countLive updates the counters for a definition that is about to get a version that is not deleted. It refuses a new
// or deleted definition if the cluster already has as many live ones as it may. known says whether the name has any
// stored version. Applying a deleted destination again also cancels the destination's erasure.
func countLive(st State, m *meta, namespace, name string, known bool) (verdict, err error) {
	key := nameKey(keyDeleted, namespace, name)
	_, deleted, err := st.Get(key)
	if err != nil {
		return nil, err
	}
	if known && !deleted {
		return nil, nil // the definition is already counted
	}
	limit := uint32(MaxDestinations)
	if m.version.Has(rules.Growth) {
		limit = DefinitionLimit
	}
	if m.Destinations-m.Deleted >= limit {
		return fmt.Errorf("%w: the limit is %d", ErrFull, limit), nil
	}
	if !known {
		m.Destinations++
		return nil, nil
	}
	m.Deleted--
	return nil, st.Delete(key)
}

// indexForCleanup lists a definition for later cleanup: under keyOldVersions if it has more versions than are kept, and
// under keyDeleted if it is deleted. Calling it twice for the same version is harmless.
func indexForCleanup(st State, m *meta, newest *Version, deleted bool) error {
	if !m.version.Has(rules.DefinitionCleanup) {
		return nil
	}
	if policy.LastOldVersion(newest.Version) > 0 {
		if err := st.Set(nameKey(keyOldVersions, newest.Namespace, newest.Spec.Name), nil); err != nil {
			return err
		}
	}
	if !deleted {
		return nil
	}
	key := nameKey(keyDeleted, newest.Namespace, newest.Spec.Name)
	_, listed, err := st.Get(key)
	if err != nil {
		return err
	}
	if listed {
		return nil
	}
	m.Deleted++
	return st.Set(key, nil)
}

// Unindexed reports whether definitions that were stored at an older apply version may be missing from an index.
func Unindexed(r Reader) (bool, error) {
	m, _, err := get[meta](r, []byte{keyMeta})
	return m.IndexFrom != "" || m.ShardIndexFrom != "", err
}

func (*IndexDefinitions) apply(st State, m *meta) (Result, error) {
	switch {
	case m.IndexFrom != "":
		return indexNextPage(st, &m.IndexFrom, func(v *Version) error {
			gone, err := isDeletedKey(st, v.Namespace, v.Spec.Name)
			if err != nil {
				return err
			}
			return indexForCleanup(st, m, v, v.Deleted || gone)
		})
	case m.ShardIndexFrom != "":
		r, err := indexNextPage(st, &m.ShardIndexFrom, func(v *Version) error { return indexShards(st, m, v) })
		if m.ShardIndexFrom == "" {
			m.ShardIndexAt = m.index
		}
		return r, err
	}
	return Result{}, nil
}

// indexNextPage calls index with the newest version of each definition of the page that begins at the state key from.
// It moves from to the next page, or empties it after the last.
func indexNextPage(st State, from *string, index func(*Version) error) (Result, error) {
	page, err := scanNames(st, []byte(*from), indexPage+1)
	if err != nil {
		return Result{}, err
	}
	*from = ""
	if len(page) > indexPage {
		*from = string(nameKey(keyNewest, page[indexPage].Namespace, page[indexPage].Name))
		page = page[:indexPage]
	}
	for _, n := range page {
		v, _, err := Newest(st, n.Namespace, n.Name)
		if err != nil {
			return Result{}, err
		}
		if err := index(&v); err != nil {
			return Result{}, err
		}
	}
	return Result{Changed: true}, nil
}

// Name identifies a definition: a destination by its name, a stream or subscription by its internal name (see
// Named.Key).
type Name struct{ Namespace, Name string }

// scanNames returns the names in up to limit state keys that nameKey built. It starts at the state key from, and stops
// after the last key with the same first byte.
func scanNames(r Reader, from []byte, limit int) ([]Name, error) {
	return record.Collect(r, from, []byte{from[0] + 1}, limit, func(k, _ []byte) (Name, error) {
		return parseName(k[1:])
	})
}

// parseName reads the namespace and the name with which a state key ends.
func parseName(b []byte) (Name, error) {
	if len(b) < 2 || len(b) < 2+int(binary.BigEndian.Uint16(b)) {
		return Name{}, fmt.Errorf("%w: key %x of a definition", ErrCorrupt, b)
	}
	split := 2 + int(binary.BigEndian.Uint16(b))
	return Name{string(b[2:split]), string(b[split:])}, nil
}

// Deleted returns up to limit deleted definitions that are not yet erased. The page starts after the name after, or at
// the first definition if after is the zero Name.
func Deleted(r Reader, after Name, limit int) ([]Name, error) {
	return scanNames(r, nameKey(keyDeleted, after.Namespace, after.Name+"\x00"), limit)
}

// WithOldVersions returns up to limit definitions that may have old versions. It pages like Deleted.
func WithOldVersions(r Reader, after Name, limit int) ([]Name, error) {
	return scanNames(r, nameKey(keyOldVersions, after.Namespace, after.Name+"\x00"), limit)
}

// VersionsUpTo returns the numbers of a definition's stored versions, oldest first, up to and including last.
func VersionsUpTo(r Reader, n Name, last uint64) ([]uint64, error) {
	lower, upper := versionKey(n.Namespace, n.Name, 0), append(versionKey(n.Namespace, n.Name, last), 0)
	return record.Collect(r, lower, upper, record.NoLimit, func(k, _ []byte) (uint64, error) {
		return binary.BigEndian.Uint64(k[len(k)-8:]), nil
	})
}

func (c *RemoveVersions) apply(st State, _ *meta) (Result, error) {
	if len(c.Versions) > MaxRemovedVersions {
		return Result{Err: fmt.Errorf("%w: versions must be at most %d", ErrInvalid, MaxRemovedVersions)}, nil
	}
	newest, ok, err := Newest(st, c.Namespace, c.Name)
	if err != nil {
		return Result{}, err
	}
	if !ok {
		return Result{}, nil
	}
	old, err := VersionsUpTo(st, Name{c.Namespace, c.Name}, policy.LastOldVersion(newest.Version))
	if err != nil {
		return Result{}, err
	}
	named := slices.Sorted(slices.Values(c.Versions))
	removed := 0
	for _, v := range old {
		if _, found := slices.BinarySearch(named, v); !found {
			continue
		}
		if err := st.Delete(versionKey(c.Namespace, c.Name, v)); err != nil {
			return Result{}, err
		}
		removed++
	}
	key := nameKey(keyOldVersions, c.Namespace, c.Name)
	_, listed, err := st.Get(key)
	if err != nil {
		return Result{}, err
	}
	if !listed || removed < len(old) {
		return Result{Changed: removed > 0}, nil
	}
	// No old version is left, so cleanup need not examine the definition again.
	return Result{Changed: true}, st.Delete(key)
}

// refuseCleanedUp refuses an operation that needs records which cleanup may remove: an operation on a definition that
// is being erased, or an operation that moves messages to an old version.
func refuseCleanedUp(r Reader, cluster *Cluster, w *controlops.Work, last *Version) (verdict, err error) {
	if !rules.Stored(cluster.ApplyVersion).Has(rules.DefinitionCleanup) {
		return nil, nil
	}
	if old := policy.LastOldVersion(last.Version); w.Version != 0 && w.Version <= old {
		return fmt.Errorf(
			"%w: operation version is %d, and messages can be moved only to the newest %d of %q, from %d on",
			ErrInvalid, w.Version, policy.KeptVersions, last.Spec.Name, old+1), nil
	}
	erasing, err := BeingErased(r, Name{last.Namespace, last.Spec.Name})
	if erasing {
		verdict = fmt.Errorf("%w: %s was deleted, and nothing of it is left", ErrNotFound, Describe(last.Spec.Name))
	}
	return verdict, err
}
