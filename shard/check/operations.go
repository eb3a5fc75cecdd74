package check

import (
	"github.com/sealane/sealane/shard/record"
)

// leftovers checks that the leftover index lists exactly the operation records, tombstones and erasure marks that
// retention may remove.
func (c *checker) leftovers() {
	listed := 0
	c.each(record.KeyLeftover, func(k, _ []byte) {
		listed++
		if !c.exists(k[min(9, len(k)):]) {
			c.report("leftover %x names a record that is not there", k)
		}
	})
	records := c.erasureMarks()
	c.eachRecord(record.KeyOperation, record.DecodeOperation, func(k []byte, o *record.OperationRecord) {
		if o.Matched != o.Applied+o.Skipped+o.Failed {
			c.report("operation %q: %+v does not add up", o.ID, o)
		}
		if o.Done {
			records++
		}
		c.has("leftover of an operation", record.Ref{}, record.LeftoverKey(o.LastAt, k), o.Done)
	})
	c.eachRecord(record.KeyTombstone, record.DecodeTombstone, func(k []byte, s *record.Tombstone) {
		records++
		c.has("leftover of a tombstone", record.Ref{ID: s.ID}, record.LeftoverKey(s.KeptSince, k), true)
	})
	if listed != records {
		c.report("%d leftovers for %d records", listed, records)
	}
}

// erasureMarks counts the marks of erased entries, and checks that retention will remove each.
func (c *checker) erasureMarks() (n int) {
	meta := c.read(record.ReadMeta(c.r))
	c.each(record.KeyErasedEntry, func(k, v []byte) {
		if m := c.read(record.DecodeErasureMark(v)); m != nil {
			n++
			c.has("leftover of an erasure mark", record.Ref{}, record.LeftoverKey(m.Since, k), true)
		}
	})
	if uint64(n) != meta.ErasureMarks {
		c.report("the shard counts %d erasure marks, recount %d", meta.ErasureMarks, n)
	}
	return n
}

// replayQueues recounts the queue of each operation. The queue of a cancelled operation may be shorter than its count,
// because retention removes it in parts.
func (c *checker) replayQueues() {
	all := c.countKeys(record.KeyReplayQueue)
	var owned uint64
	c.eachRecord(record.KeyOperation, record.DecodeOperation, func(k []byte, o *record.OperationRecord) {
		if o.Queued == 0 {
			return
		}
		n := c.count(record.ReplayQueuePrefix(k))
		if n > o.Queued || n < o.Queued && !o.Cancelled {
			c.report("operation %q: %d messages are queued, recount %d", o.ID, o.Queued, n)
		}
		owned += n
	})
	if all != owned {
		c.report("%d queued messages belong to no replay", all-owned)
	}
}
