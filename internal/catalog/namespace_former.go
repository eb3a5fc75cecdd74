package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
)

// A customer may be billed after its namespace was deleted. So the deletion does not remove the usage: the shards file
// it under Namespace.UsageName, where the name's next owner does not find it, and retention removes it as usual. The
// control group keeps a record of the former namespace for as long, to say whose usage that is. The record's age is
// measured by the graces' clock, which a wrong date cannot move ahead.

// The first bytes of the state keys for former namespaces. The other state keys are listed with keyMeta.
const (
	keyFormer    byte = 0x42 // Namespace.Position -> Namespace
	keyFormerEnd byte = 0x43 // end on the graces' clock, Namespace.Position -> nothing
)

// formerKept is how long the record of a former namespace is kept: as long as the shards keep usage, which is 400 whole
// days.
const formerKept = 401 * 24 * time.Hour

// Position orders present and former namespaces by name, and those of one name by their creation.
func (n Namespace) Position() string { return n.Name + "\x00" + n.CreationID() }

// UsageName is the name under which the shards keep the namespace's usage once its deletion has moved it.
func (n Namespace) UsageName() string { return n.Name + deletionsOwner + n.CreationID() }

func formerKey(position string) []byte { return append([]byte{keyFormer}, position...) }

// usageShards returns the shards that keep the usage of a namespace that the operation o deletes. It returns none while
// some shard may still be at an apply version that removes the usage.
func usageShards(r Reader, o *Operation) ([]uint16, error) {
	cluster, _, err := GetCluster(r)
	if err != nil || !rules.Stored(cluster.FeatureVersion).Has(rules.UsageOutlivesNamespace) {
		return nil, err
	}
	shards, known, err := NamespaceShards(r, o.Work.Destination)
	if !known {
		for _, t := range o.Targets {
			shards = append(shards, uint16(t.Group-1))
		}
	}
	return shards, err
}

// keepFormer stores when the deletion of a namespace was complete, and what a report of usage shows of the namespace.
func keepFormer(st State, m *meta, name string) error {
	n, _, err := GetNamespace(st, name)
	if err != nil || !m.version.Has(rules.LateItems) {
		return err
	}
	now, err := startGraceClock(st, m)
	if err != nil {
		return err
	}
	if err := st.Set(append(sequenceKey(keyFormerEnd, uint64(now+formerKept)), n.Position()...), nil); err != nil {
		return err
	}
	return put(st, formerKey(n.Position()), Namespace{
		Name:              n.Name,
		CreatedAt:         n.CreatedAt,
		CreatedIndex:      n.CreatedIndex,
		Reason:            n.Reason,
		NamespaceSettings: NamespaceSettings{Description: n.Description, Labels: n.Labels},
		UsageShards:       n.UsageShards,
		DeletedAt:         m.Clock,
	})
}

// forgetFormer removes up to gracesPerTick records of former namespaces whose time is over.
func forgetFormer(st State, m *meta) error {
	keys, err := firstKeys(st, []byte{keyFormerEnd}, gracesPerTick)
	for _, key := range keys {
		if end, position := parseGraceKey(key); end <= m.Graces.Lived {
			err = errors.Join(err, deleteKeys(st, key, formerKey(position)))
		}
	}
	return err
}

// EachFormerNamespace calls fn with the former namespaces from a Position on, in order, until fn returns false.
func EachFormerNamespace(r Reader, from string, fn func(*Namespace) bool) error {
	return r.Scan(formerKey(from), []byte{keyFormer + 1}, false, func(k, b []byte) (bool, error) {
		var n Namespace
		if err := json.Unmarshal(b, &n); err != nil {
			return false, fmt.Errorf("%w: key %x: %w", ErrCorrupt, k, err)
		}
		return fn(&n), nil
	})
}

// HasFormer reports whether a namespace of a name has been deleted for good, as far as that is still recorded.
func HasFormer(r Reader, name string) (found bool, err error) {
	err = EachFormerNamespace(r, name+"\x00", func(former *Namespace) bool {
		found = former.Name == name
		return false
	})
	return found, err
}

// DeletedSince reports whether a namespace with the name of n may have been deleted for good since a time. n is the
// name's present record, or has only the name.
func DeletedSince(r Reader, n *Namespace, since policy.Time) (deleted bool, err error) {
	if since.Add(formerKept) < n.CreatedAt {
		return true, nil // the record of such a deletion would be gone
	}
	err = EachFormerNamespace(r, n.Name+"\x00", func(former *Namespace) bool {
		deleted = former.Name == n.Name && former.DeletedAt >= since
		return former.Name == n.Name && !deleted
	})
	return deleted, err
}

// rewindFormer moves the deletion times of former namespaces back to the new clock. Otherwise DeletedSince would be
// true of everything that is written for a name's next owner, until the clock reached the wrong time again.
func rewindFormer(st State, m *meta) error {
	var ahead []*Namespace
	err := EachFormerNamespace(st, "", func(n *Namespace) bool {
		if n.DeletedAt > m.Clock {
			ahead = append(ahead, n)
		}
		return true
	})
	for i := 0; i < len(ahead) && err == nil; i++ {
		ahead[i].DeletedAt = m.Clock
		err = put(st, formerKey(ahead[i].Position()), *ahead[i])
	}
	return err
}
