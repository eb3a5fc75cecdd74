//go:build faults

package fault

import "time"

// Stall blocks the calling goroutine if the test has asked for a pause at the named point in the code; see Spec.Stalls.
func Stall(point string) { process.stall(point) }

func (c *control) stall(point string) {
	s := c.now.Load()
	p, ok := s.spec.Stalls[point]
	if !ok || p.Times > 0 && !take(s.passed[point]) {
		return
	}
	c.count("stall." + point)
	if p.For < 0 {
		<-s.changed
		return
	}
	select {
	case <-time.After(p.For):
	case <-s.changed:
	}
}
