package host

import "github.com/sealane/sealane/policy"

const (
	// overloadTimeouts is how many requests must time out, with no answer between them, before the limit is lowered.
	overloadTimeouts = 4
	// quickCredit is how much more a quick answer counts towards raising the limit than a slow one. Slow answers count
	// too, because some receivers are slow at any concurrency.
	quickCredit = 4
)

// concurrency searches for the number of requests that a receiver can answer within the timeout. A receiver with few
// workers queues the others. Once that queue is longer than the timeout, every request times out although the receiver
// still handles it, and each retry makes the queue longer.
//
// The limit is not in the log, so a new leader starts over.
type concurrency struct {
	answerMark
	limit    int  // 0 unless it is below the lane's max_in_flight
	credit   int  // progress towards the next raise of the limit
	timeouts int  // requests that have timed out since the last answer
	slow     bool // the last answer is recent, and took at least half of the timeout
}

// answerMark is a point in the history of a target's answers.
type answerMark struct {
	answers   int // requests that have returned before their timeout
	lowerings int
}

// reached reports whether another request must wait. A request that has timed out after a slow answer is not replaced
// until the next answer or the lowering, because its replacement would join the same queue.
func (c *concurrency) reached(inFlight int) bool {
	return c.limit > 0 && inFlight >= c.limit || c.slow && c.timeouts > 0 && inFlight >= overloadTimeouts
}

// adjustConcurrency applies a request that has returned, and that t.inFlight still counts.
func (t *target) adjustConcurrency(c *claim) {
	s, timeout := &t.concurrency, c.timeout()
	switch side := c.outcome.SideEffect; {
	case side != policy.Unknown && c.outcome.Disposition != policy.Fenced:
		s.answered(c.took >= timeout/2, t.inFlight)
	case c.unknownBefore:
		// Payloads that hang are retried together, so their timeouts would look like a queue.
	case c.took >= timeout-timeout/10:
		s.timedOut(c.began)
	}
	if s.limit >= t.lane.maxInFlight {
		s.limit = 0
	}
}

// timedOut lowers the limit to half of what the receiver answered while a request waited in vain, so that the next
// requests wait for about half of the timeout.
func (c *concurrency) timedOut(began answerMark) {
	if began.lowerings != c.lowerings {
		return // the request was sent under the earlier limit
	}
	c.timeouts++
	inTime := c.answers - began.answers
	// Without any answer the receiver is down, which the circuit handles. If answers are quick, no queue has held up
	// these requests, so their payloads hang.
	c.slow = c.slow && inTime > 0
	if c.timeouts < overloadTimeouts || !c.slow {
		return
	}
	if lower := max(inTime/2, 1); c.limit == 0 || lower < c.limit {
		c.limit = lower
	}
	c.lowerings++
	c.timeouts = 0
	c.credit = 0
}

// answered raises the limit by one for each round of quick answers. Only answers at the limit count, because others do
// not show that the receiver can take more.
func (c *concurrency) answered(slow bool, inFlight int) {
	c.answers++
	c.timeouts = 0
	c.slow = slow
	if !c.reached(inFlight) {
		return
	}
	if slow {
		c.credit++
	} else {
		c.credit += quickCredit
	}
	if c.credit >= quickCredit*c.limit {
		c.limit++
		c.credit = 0
	}
}
