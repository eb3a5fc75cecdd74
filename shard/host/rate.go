package host

import "time"

// rateBurst is how far a lane may run ahead of its even spacing. It lets one turn of the loop claim the messages whose
// tokens became available since the last turn. A lane whose spacing is at least this long gets no burst.
const rateBurst = 50 * time.Millisecond

// rateLimit spaces claims evenly, in integer time. The zero value does not limit.
type rateLimit struct {
	interval time.Duration
	next     time.Duration // mono time at which the next claim would be exactly on pace
}

// set changes the spacing. A shorter spacing also shortens the current wait, which can be long under a rate per minute.
func (r *rateLimit) set(interval time.Duration) {
	if interval < r.interval {
		r.next -= r.interval - interval
	}
	r.interval = interval
}

// ready returns the mono time from which the next claim may be made.
func (r *rateLimit) ready() time.Duration {
	if r.interval == 0 {
		return 0
	}
	if r.interval >= rateBurst {
		return r.next
	}
	return r.next - rateBurst
}

func (r *rateLimit) take(now time.Duration) {
	if r.interval > 0 {
		r.next = max(r.next, now) + r.interval
	}
}

// giveBack returns the token of a claim that was not used.
func (r *rateLimit) giveBack() {
	if r.interval > 0 {
		r.next -= r.interval
	}
}

// Bounds of the spacing with which a lane resumes after a throttle that named no time.
const (
	firstPace   = 20 * time.Millisecond
	slowestPace = time.Second
	fastestPace = 100 * time.Microsecond // once requests may be closer together than this, the learned limit is dropped
)

// pace searches for the rate that a receiver allows but does not state. A throttle widens the spacing of requests by
// half, and each delivery narrows it by a 32nd. The pace is not in the log, so a new leader starts over.
type pace struct {
	rateLimit
	widened bool // a throttle has lowered the rate since the last delivery, so further throttles do not
}

// throttled widens the spacing, but only once between two deliveries, so that a burst of throttles counts as one. While
// nothing is delivered, the circuit's pause grows instead.
func (p *pace) throttled() {
	if !p.widened {
		p.interval = min(max(p.interval*3/2, firstPace), slowestPace)
		p.widened = true
	}
}

func (p *pace) delivered() {
	p.widened = false
	p.interval -= p.interval / 32
	if p.interval < fastestPace {
		p.interval = 0
	}
}
