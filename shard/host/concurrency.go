package host

import "github.com/sealane/sealane/policy"

const (
	// overloadTimeouts is how many requests must time out, with no answer between them, before the limit is lowered.
	overloadTimeouts = 4
	// quickCredit is how much more a quick answer counts towards raising the limit than a slow one. Slow answers count
	// too, because some receivers are slow at any concurrency.
	quickCredit = 4
)

// concurrency adapts the limit on a target's requests in flight to what the receiver can answer within the timeout. A
// receiver with few workers queues the other requests. Once the wait in that queue exceeds the timeout, every request
// times out although the receiver still handles it, and each retry makes the queue longer.
//
// The limit is not in the log, so a new leader starts over.
type concurrency struct {
	answerMark
	limit    int  // 0 unless it is below the lane's max_in_flight
	credit   int  // progress towards the next raise of the limit
	timeouts int  // requests that have timed out since the last answer
	slow     bool // the last answer is recent, and took at least half of the timeout
}

// answerMark counts a target's answers, and how often its limit was lowered. Each request keeps a copy from its start.
type answerMark struct {
	answers   int // requests that have returned before their timeout
	lowerings int
}

// reached reports whether another request must wait. After a slow answer, a timeout also holds new requests back until
// the next answer or until the limit is lowered, because they would join the same queue at the receiver.
func (c *concurrency) reached(inFlight int) bool {
	return c.limit > 0 && inFlight >= c.limit || c.slow && c.timeouts > 0 && inFlight >= overloadTimeouts
}

// adjustConcurrency updates the limit with the outcome of a returned request, which t.inFlight must still count.
func (t *target) adjustConcurrency(c *claim) {
	s, timeout := &t.concurrency, c.timeout()
	switch side := c.outcome.SideEffect; {
	case side != policy.Unknown && c.outcome.Disposition != policy.Fenced:
		s.answered(c.took >= timeout/2, t.inFlight)
	case c.unknownBefore:
		// Ignore the timeout. Messages that make the receiver hang are retried together, and would look like overload.
	case c.took >= timeout-timeout/10:
		s.timedOut(c.began)
	}
	if s.limit >= t.lane.maxInFlight {
		s.limit = 0
	}
}

// timedOut counts a timeout. After overloadTimeouts of them, it lowers the limit to half the number of answers that
// arrived while this request waited, so that later requests wait for about half of the timeout.
func (c *concurrency) timedOut(began answerMark) {
	if began.lowerings != c.lowerings {
		return // the request was sent under the earlier limit
	}
	c.timeouts++
	inTime := c.answers - began.answers
	// If there was no answer at all, the receiver is down, which the circuit handles. If the answers are quick, the
	// receiver has no queue, so the timeouts are due to these particular messages.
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

// answered counts an answer, and raises the limit by one after as many quick answers as the limit. An answer counts
// towards that only while the limit is reached, because otherwise it does not show that the receiver can take more.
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
