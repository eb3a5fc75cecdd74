package testnode

import (
	"sync"
	"time"

	"github.com/sealane/sealane/policy"
)

// Clock simulates one machine's clocks. The monotonic clock follows the simulation's time; the wall clock has an offset
// and a drift. A Clock survives restarts of the machine's node.
type Clock struct {
	mu    sync.Mutex
	base  time.Time
	since time.Time // when the current drift began
	off   time.Duration
	drift int64 // parts per million
}

func newClock() *Clock {
	now := time.Now()
	return &Clock{base: now, since: now}
}

// Read implements stamp.Clock.
func (c *Clock) Read() (time.Duration, policy.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	return now.Sub(c.base), policy.Time(now.UnixNano()).Add(c.offsetAt(now))
}

func (c *Clock) offsetAt(now time.Time) time.Duration {
	return c.off + time.Duration(int64(now.Sub(c.since))/1000*c.drift/1000)
}

// Step moves the wall clock by d, and sets its drift in parts per million.
func (c *Clock) Step(d time.Duration, drift int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.off = c.offsetAt(now) + d
	c.since = now
	c.drift = drift
}

// Correct sets the wall clock to the right time.
func (c *Clock) Correct() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.off = 0
	c.drift = 0
}
