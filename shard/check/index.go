package check

import (
	"bytes"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The checks of this file go from an index to the records: every index entry must have a record that explains it.
// generations.go checks the other direction.

func (c *checker) dueIndex() {
	c.each(record.KeyDue, func(k, v []byte) {
		const lead = 1 + 4 + 4 + 8 + 8 + 4 // what precedes the generation in a record.DueKey
		ref, err := record.RefFromIndex(k[min(lead, len(k)):], v[:min(11, len(v))])
		if c.fail(err) {
			return
		}
		hasWork := len(v) == 12 // the kind of work follows the tail of the ID
		if hasWork && record.Work(v[11]) == record.WorkExport {
			c.exportExplains("due", ref, func(x *record.Export) bool {
				return x.Waiting && string(record.ExportDueKey(x)) == string(k)
			})
			return
		}
		fits := func(g *record.Generation) bool {
			workFits := hasWork && record.Work(v[11]) == g.Work
			return workFits && message.IsWaiting(g) && string(record.DueKey(nil, g, ref.ID.Local())) == string(k)
		}
		lookUp := func() { c.explained("due", ref, fits) }
		if !hasWork {
			lookUp()
			return
		}
		c.expect(generationHas(k, record.Work(v[11])), lookUp)
	})
}

// deadlineIndex checks the three kinds of deadline: that of a lease record, of a single lease, and of a waiting
// generation.
func (c *checker) deadlineIndex() {
	c.each(record.KeyDeadline, func(k, v []byte) {
		ref, err := record.RefFromIndex(k[min(9, len(k)):], v)
		if c.fail(err) {
			return
		}
		if ref.Generation == 0 {
			c.recordDeadline(ref, k, v)
			return
		}
		c.explained("deadline", ref, func(g *record.Generation) bool {
			if a := query.OpenAttemptOf(g); a != nil {
				_, laneID, hash, _ := record.DecodeLeaseDeadline(k, v)
				return bytes.Equal(message.OpenKeyOf(a, nil, ref), k) && laneID == g.Lane &&
					bytes.HasPrefix(a.RequestHash[:], hash)
			}
			return g.DeadlineArmed && !g.State.Terminal() &&
				g.Deadline == record.TimeFromOrdered(record.Uint64At(k[1:]))
		})
	})
}

func (c *checker) openIndex() {
	c.each(record.KeyOpenAttempt, func(k, v []byte) {
		o, err := record.DecodeOpenAttempt(k, v)
		if c.fail(err) {
			return
		}
		if o.Export {
			c.exportExplains("open attempt", o.Ref, func(x *record.Export) bool {
				return x.InFlight() && x.Last.Number == o.Attempt && x.Last.Owner == o.Owner &&
					x.Last.Deadline == o.Deadline
			})
			return
		}
		a := c.attempt(o.Ref, o.Attempt)
		if a == nil || a.Settled || a.Owner != o.Owner || a.Deadline != o.Deadline {
			c.report("%s-%d: open attempt %d without a record that explains it", o.Ref.ID, o.Ref.Generation, o.Attempt)
		}
	})
}

func (c *checker) uncertainIndex() {
	var from []byte
	for {
		items := c.read(query.ScanUncertain(c.r, from, 1000))
		if len(items) == 0 {
			return
		}
		for _, it := range items {
			from = it.Cursor
			a := c.attempt(it.Ref, it.Attempt)
			if a == nil || a.SideEffect != policy.Unknown || a.OutcomeAt != it.Since || a.Cause() != it.Cause {
				c.report("%s-%d: uncertain attempt %d without a record that explains it", it.Ref.ID, it.Ref.Generation,
					it.Attempt)
			}
			c.explained("uncertain", it.Ref, func(g *record.Generation) bool {
				return g.State == record.StateUncertain && g.Lane == it.Lane
			})
		}
	}
}

func (c *checker) terminalIndex() {
	c.each(record.KeyTerminal, func(k, v []byte) {
		const lead = 1 + 4 + 1 + 8 // kind, lane, state, time
		ref, err := record.RefFromIndex(k[min(lead, len(k)):], v)
		if c.fail(err) {
			return
		}
		fits := func(g *record.Generation) bool {
			return string(record.TerminalKey(nil, g, ref.ID.Local())) == string(k)
		}
		c.expect(generationHas(k, record.WorkNone), func() { c.explained("terminal", ref, fits) })
	})
}

// attempt loads an attempt that an index names. It returns nil if the attempt or its generation is missing.
func (c *checker) attempt(ref record.Ref, number uint32) *record.Attempt {
	g := c.read(query.GetGeneration(c.r, ref))
	if g == nil {
		return nil
	}
	return c.read(record.LoadAttempt(c.r, nil, ref.ID.Local(), g, number))
}
