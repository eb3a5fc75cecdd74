package check

import (
	"bytes"

	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// leaseRecords counts the rows of every lease record like the messages that they stand for, checks that offsets ascend
// between seeks, and looks for the index entries of each record.
func (c *checker) leaseRecords() {
	var last *record.LeaseRecord
	c.each(record.KeyLeaseRecord, func(k, v []byte) {
		rec, err := record.DecodeLeaseRecord(k, v)
		if c.fail(err) {
			return
		}
		laneID := rec.ID().Lane()
		sameLane := last != nil && last.ID().Lane() == laneID
		var previous uint64
		if sameLane && last.Seeks == rec.Seeks {
			previous = last.LastOffset()
		}
		if !bytes.Equal(k, rec.ID().Key(nil)) || rec.LastOffset() == 0 || sameLane && last.Seeks > rec.Seeks {
			c.report("lease record %s is empty or out of place", rec.First)
		}
		last = rec
		for i := range rec.Rows {
			row := &rec.Rows[i]
			if row.Gone() {
				continue
			}
			if row.Offset <= previous {
				c.report("%s: entry %d was leased after entry %d", rec.RowID(i), row.Offset, previous)
			}
			previous = row.Offset
			c.row(rec, i)
		}
		ref := rec.Ref()
		if at := rec.Deadline(); at != 0 {
			c.has("deadline", ref, record.DeadlineKey(nil, at, ref.ID.Local(), 0), true)
		}
		c.has("open lease", ref, record.OpenLeaseKey(nil, laneID, rec.Consumer, ref), rec.Deadline() != 0)
	})
}

// row counts one row, and checks that it has no message record of its own. An open row must have its entry and hold its
// ordering key.
func (c *checker) row(rec *record.LeaseRecord, i int) {
	row := &rec.Rows[i]
	ref := record.Ref{ID: rec.RowID(i), Generation: 1}
	laneID := rec.ID().Lane()
	n := c.counts(laneID)
	if row.Has(record.RowAcked) {
		message.CountIn(n, record.StateDelivered)
	} else {
		n.InFlight++
		n.OpenAttempts++
		n.PendingBytes += row.Bytes
		c.uses[laneTarget{laneID, query.GroupTarget}] += 2 // the generation and its attempt
	}
	c.has("message of a row", ref, record.MessageKey(nil, ref.ID.Local()), false)
	if row.Has(record.RowAcked) && i > 0 && !rec.Rows[0].Gone() {
		return // its entry may be trimmed, and the first row has shown that the lane and the version exist
	}
	m, _, err := query.LoadRow(c.r, ref.ID.Local())
	if c.unreadable(err) {
		c.report("%v", err)
		return
	}
	if row.Has(record.RowAcked) {
		return
	}
	if m.ErasedAt == 0 && row.Has(record.RowKeyed) != (m.OrderingKey != "") {
		c.report("%s: is leased without its ordering key", ref.ID)
	} else if row.Has(record.RowKeyed) {
		h := c.read(record.GetRecord(c.r, record.OrderHeadKey(m), record.DecodeOrderHead))
		if h == nil || h.Ref != ref || row.Key != record.OrderHashOf(m) {
			c.report("%s: does not hold its ordering key", ref.ID)
		}
	}
	c.payload(m)
}

// recordDeadline checks an item of the deadline index that names a lease record.
func (c *checker) recordDeadline(ref record.Ref, k, v []byte) {
	rec := c.read(record.LoadLeaseRecord(c.r, nil, ref.ID.Local()))
	_, laneID, hash, _ := record.DecodeLeaseDeadline(k, v)
	if rec == nil || rec.Ref() != ref || rec.Deadline() != record.TimeFromOrdered(record.Uint64At(k[1:])) ||
		laneID != rec.ID().Lane() || !bytes.Equal(hash, rec.Token[:]) {
		c.report("%s: deadline entry without a lease record that explains it", ref.ID)
	}
}

// openLeases checks that every item of the index of open leases has its lease.
func (c *checker) openLeases() {
	c.each(record.KeyOpenLease, func(k, v []byte) {
		ref, err := record.RefFromKey(k, v)
		if c.fail(err) {
			return
		}
		leases, err := query.LeasesOf(c.r, ref)
		laneID := record.LaneID(record.Uint32At(k[1:]))
		if c.unreadable(err) || !bytes.Equal(k, record.OpenLeaseKey(nil, laneID, leases[0].Consumer, ref)) {
			c.report("%s-%d: open lease entry without a record that explains it", ref.ID, ref.Generation)
		}
	})
}
