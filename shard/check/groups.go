package check

import (
	"bytes"

	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// byAge checks the index by age against the generations, and the cursors' summaries against the index.
func (c *checker) byAge() {
	const lead = 1 + 4 + 1 // kind, lane, list
	recount := map[record.LaneID][record.AgeLists]record.ListSummary{}
	c.each(record.KeyByAge, func(k, v []byte) {
		if len(k) != lead+record.AgePlaceLen || record.AgeList(k[lead-1]) >= record.AgeLists {
			c.report("the key %x of the index by age is malformed", k)
			return
		}
		laneID := record.LaneID(record.Uint32At(k[1:]))
		list := record.AgeList(k[lead-1])
		summaries := recount[laneID]
		summaries[list].Add(k[lead:])
		recount[laneID] = summaries
		ref, err := record.RefFromIndex(k[lead+8:], v)
		if c.fail(err) {
			return
		}
		g := c.read(query.GetGeneration(c.r, ref))
		inList := g != nil && g.Lane == laneID && list < g.Listed.Lists
		if !inList || !bytes.Equal(k[lead:], record.AgePlace(g.Listed.Since, ref)) {
			c.report("%s-%d is in the index by age and does not belong there", ref.ID, ref.Generation)
		} else if g.Listed.Lists != txn.AgeListsOf(g) {
			c.report("%s-%d is in %d lists by age, want %d", ref.ID, ref.Generation, g.Listed.Lists,
				txn.AgeListsOf(g))
		}
	})
	c.fail(query.ScanAllCursors(c.r, func(cursor *record.Cursor) (bool, error) {
		if cursor.ByAge != recount[cursor.Lane] {
			c.report("%v: its summary of the index by age is %v, recount %v", cursor.Part, cursor.ByAge,
				recount[cursor.Lane])
		}
		return true, nil
	}))
}

// groupQueues checks that no queue has something due before its time, and that the cursor knows the solitary leases.
func (c *checker) groupQueues(cursor *record.Cursor) {
	for _, q := range query.DueQueues {
		due := c.read(query.ScanDue(c.r, cursor.Lane, q.Of(query.GroupTarget), nil, 1))
		if len(due) > 0 && due[0].Due < query.DueAt(cursor, q) {
			c.report("%v: %s is due before the time from which leases search", cursor.Part, due[0].Ref.ID)
		}
	}
	left := cursor.Queues.SolitaryState
	c.fail(query.ScanLeases(c.r, cursor.Lane, func(o query.OpenLease) (bool, error) {
		g := c.read(query.GetGeneration(c.r, o.Ref))
		solitary := g != nil && g.Newest.Lease.Solitary
		if solitary != (cursor.Queues.Holder(o.Consumer) >= 0) {
			c.report("%v: %s is leased to %q, solitary=%v, and the cursor says otherwise", cursor.Part, o.Ref.ID,
				o.Consumer, solitary)
		}
		message.EndSolitary(&left, o.Consumer)
		return true, nil
	}))
	if left.Holders != "" {
		c.report("%v: the cursor lists a solitary lease that is not open", cursor.Part)
	}
}
