package check

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// orderIndex checks that each ordering key with waiting generations has exactly one head, the first in order unless it
// was admitted, and that the key's record names it.
func (c *checker) orderIndex() {
	var q orderQueue
	c.each(record.KeyOrder, func(k, v []byte) {
		const lead = 1 + 4 + 16 // kind, lane, hash of the ordering key
		if p := string(k[:min(lead, len(k))]); p != q.prefix {
			c.queue(&q)
			q = orderQueue{prefix: p}
		}
		ref, err := record.RefFromIndex(k[min(lead+8+8+4, len(k)):], v)
		if c.fail(err) {
			return
		}
		first := q.waiting == 0
		q.waiting++
		c.explained("order", ref, func(g *record.Generation) bool {
			if g.OrderHead {
				q.heads++
				q.head = ref
				q.first = first
				q.outOfTurn = !first && g.Attempts == 0
			}
			demoted := g.Place != "" && g.OpenInFlight == 0 // a recover took the key from this former head
			return g.Ordered && !g.State.Terminal() && (g.OrderHead || g.Attempts == 0 || demoted)
		})
	})
	c.queue(&q)
	c.orderHeads()
}

// orderHeads checks that the record of each ordering key names its head, or else the ended generation whose mark of an
// UNKNOWN attempt it keeps.
func (c *checker) orderHeads() {
	c.eachRecord(record.KeyOrderHead, record.DecodeOrderHead, func(_ []byte, h *record.OrderHead) {
		keepsMark := func(g *record.Generation) bool {
			return h.AfterUnknown && g.Ordered &&
				(message.GivenUp(g) || c.version.Has(rules.OrderMarkSurvivesCancel) && message.PassesMarkOn(g))
		}
		if h.CauseState == record.CauseOpen {
			c.explained("order mark", h.Cause, keepsMark)
		}
		c.explained("order head", h.Ref, func(g *record.Generation) bool {
			return g.OrderHead && !g.State.Terminal() || keepsMark(g)
		})
	})
}

// orderQueue is what waits under one ordering key.
type orderQueue struct {
	prefix    string
	waiting   int
	heads     int
	head      record.Ref
	first     bool // nothing waits before the head
	outOfTurn bool // the head is neither the first nor was it admitted
}

// queue compares what was found under one ordering key with the key's record.
func (c *checker) queue(q *orderQueue) {
	if q.prefix == "" {
		return
	}
	if q.heads != 1 || q.outOfTurn {
		c.report("ordering key %x has %d heads, out of turn=%v", q.prefix[1:], q.heads, q.outOfTurn)
	}
	key := append(record.NewKey(record.KeyOrderHead), q.prefix[1:]...)
	h := c.read(record.GetRecord(c.r, key, record.DecodeOrderHead))
	if h == nil {
		c.report("ordering key %x has %d waiting and no record of its head", q.prefix[1:], q.waiting)
		return
	}
	if h.Ref != q.head {
		c.report("ordering key %x: the record names %s-%d, the head is %s-%d",
			q.prefix[1:], h.Ref.ID, h.Ref.Generation, q.head.ID, q.head.Generation)
	}
	if h.First && !q.first {
		c.report("ordering key %x: a message waits before the place from which the next head is sought", q.prefix[1:])
	}
}
