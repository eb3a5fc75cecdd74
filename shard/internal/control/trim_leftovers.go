package control

import (
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// A leftover is a record that outlives its subject: that of a finished operation, a tombstone, or the mark of an erased
// entry. One index lists them all by the time since which nothing has needed them.

// leftoverKeyLead is the length of the kind and the time that precede a record's own key in the leftover index.
const leftoverKeyLead = 1 + 8

func trimsLeftovers(c *command.Trim) bool { return c.Lane == 0 && c.State == record.StateUnspecified }

// trimLeftovers removes the leftovers that nothing has needed since the leader's bound, and then old usage.
func (t *Tx) trimLeftovers(c *command.Trim) (command.Result, error) {
	most := int(min(c.Max, record.MaxTrim))
	lower := record.NewKey(record.KeyLeftover)
	upper := record.NewKey(record.KeyLeftover).Time(c.Before.Add(1))
	keys, err := record.Keys(t.State, lower, upper, most)
	if err != nil || c.Max == 0 {
		return command.Result{}, err
	}
	removed := 0
	for _, k := range keys {
		n, err := t.trimReplayQueue(k[min(leftoverKeyLead, len(k)):], most-removed)
		if err != nil {
			return command.Result{}, err
		}
		removed += n
		if removed == most {
			break // a record stays until its queue is empty
		}
		if err := t.removeLeftover(k); err != nil {
			return command.Result{}, err
		}
		removed++
	}
	days, err := t.trimUsage(most - removed)
	return command.Result{Removed: uint32(removed + days)}, err
}

// removeLeftover removes the entry k of the leftover index, and the record that it names.
func (t *Tx) removeLeftover(k []byte) error {
	leftover := k[min(leftoverKeyLead, len(k)):]
	if len(leftover) > 0 && leftover[0] == record.KeyTombstone {
		if err := t.ReleaseTombstoneKey(leftover); err != nil {
			return err
		}
	}
	if len(leftover) > 0 && leftover[0] == record.KeyErasedEntry {
		t.Meta.ErasureMarks--
	}
	if err := t.State.Delete(leftover); err != nil {
		return err
	}
	return t.State.Delete(k)
}
