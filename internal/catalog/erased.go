package catalog

import (
	"slices"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
)

// The deadlines by which a running node removes an erased stream entry from its files.
const (
	EraseFilesWithin         = 24 * time.Hour
	EraseFilesUrgentlyWithin = 15 * time.Minute
)

// Erased records when the last erasure of a stream entry ended, so that each node knows when it must remove erased
// content from its files. A node remembers the index up to which it has done so. The record is stored apart from the
// operations, because finished operations are evicted from their history.
type Erased struct {
	// Index is the control group's log index at which the last erasure of a stream entry ended. At is the time of that
	// end.
	Index uint64      `json:"index"`
	At    policy.Time `json:"at"`
	// UrgentIndex is the log index at which the last urgent erasure ended.
	UrgentIndex uint64 `json:"urgent_index,omitempty"`
	// InShard has, by shard, the index of the last erasure that visited it. Everywhere is the index of the last erasure
	// from before apply version 15, which did not record its shards.
	InShard    []uint64 `json:"in_shard,omitempty"`
	Everywhere uint64   `json:"everywhere,omitempty"`
}

// LastIn returns the index of the last erasure whose content a shard can have held, or 0. A namespace's erasure visits
// every shard that the namespace has ever used.
func (e *Erased) LastIn(shard uint16) uint64 {
	switch {
	case len(e.InShard) == 0:
		return e.Index
	case int(shard) < len(e.InShard):
		return max(e.Everywhere, e.InShard[shard])
	}
	return e.Everywhere
}

func (e *Erased) noteShards(o *Operation) {
	if len(e.InShard) == 0 {
		e.Everywhere = e.Index
	}
	for _, t := range o.Targets {
		for len(e.InShard) < int(t.Group) {
			e.InShard = append(e.InShard, 0)
		}
		if t.Group != ControlGroup {
			e.InShard[t.Group-1] = o.ErasedIndex
		}
	}
}

// GetErased reads the Erased record. The record is zero if no stream entry was erased since apply version 10.
func GetErased(r Reader) (Erased, error) {
	m, _, err := get[meta](r, []byte{keyMeta})
	return m.Erased, err
}

// recordErasureEnd updates the Erased record if o is an erasure that has just ended. A cancelled erasure counts too,
// because it may already have erased part of the content.
func recordErasureEnd(m *meta, o *Operation) {
	erases := o.Work != nil && o.Work.Kind == controlops.Erase && !o.Work.DryRun
	if !erases || !o.State.Done() || o.ErasedIndex != 0 || !m.version.Has(rules.ErasureDeadline) {
		return
	}
	o.ErasedIndex = m.index
	if m.version.Has(rules.ErasedShards) {
		m.Erased.noteShards(o)
	}
	m.Erased.Index = m.index
	m.Erased.At = m.Clock
	if o.Work.Urgent {
		m.Erased.UrgentIndex = m.index
	}
}

// erasesInNamespace reports whether an operation is an erasure that visits only the shards of its namespace.
func erasesInNamespace(m *meta, w *controlops.Work) bool {
	return w.Kind == controlops.Erase && m.ShardIndexAt != 0 && m.version.Has(rules.BulkErasure)
}

// erasureShards returns the shards of an erasure's namespace. It adds the shards of the named messages, so that a
// message of another namespace is reported as not found.
func erasureShards(r Reader, w *controlops.Work) ([]uint16, error) {
	used, err := getNamespaceShards(r, w.Namespace)
	shards := used.Shards
	for _, id := range w.Messages {
		shards = append(shards, id.Shard())
	}
	if len(shards) == 0 {
		shards = []uint16{0} // an operation ends with its targets, so it needs one
	}
	slices.Sort(shards)
	return slices.Compact(shards), err
}

// addErasureTargets gives an erasure the shards that its namespace has begun to use since the registration. A new
// endpoint there may have been relayed an entry before the entry's partition hid it.
func addErasureTargets(r Reader, m *meta, o *Operation) error {
	if !erasesInNamespace(m, o.Work) || o.Stopping {
		return nil
	}
	used, err := getNamespaceShards(r, o.Work.Namespace)
	for _, shard := range used.Shards {
		if group := uint32(shard) + 1; o.Target(group) == nil {
			o.Targets = append(o.Targets, OperationTarget{Group: group, State: TargetPending})
		}
	}
	return err
}
