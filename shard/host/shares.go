package host

import (
	"sync"
	"time"

	"github.com/sealane/sealane/internal/algorithm/fair"
	"github.com/sealane/sealane/lane"
)

// contendedFor is how long namespaces count as contending after two of them have sent.
const contendedFor = time.Minute

// Contention detects whether the Hosts of a node are sending for more than one namespace. Only then are the admissions
// of each namespace bounded. The zero value is ready to use.
type Contention struct {
	mu     sync.Mutex
	last   string        // the namespace of the newest claim
	until  time.Duration // mono time until which the node counts as sending for several namespaces
	active bool
}

// Active reports whether namespaces contended at the time of the newest claim.
func (c *Contention) Active() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active
}

// note records a claim of a namespace, and reports whether namespaces are contending now.
func (c *Contention) note(namespace string, mono time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last != "" && c.last != namespace {
		c.until = mono + contendedFor
	}
	c.last = namespace
	c.active = mono < c.until
	return c.active
}

// shares bounds the admissions that each namespace has in the log.
//
// The fair schedule decides only who is claimed first. A namespace with many lanes would still have hundreds of
// messages between claim and outcome, and another's message would wait behind them in the log, in apply and for a
// processor. So a burst is admitted in small portions. Requests at their receivers cost nothing and do not count. A
// namespace that has the node to itself is not bounded, because large log entries are cheaper.
//
// The loop goroutine owns the shares. They are dropped when a term ends.
type shares struct {
	fair  *lane.Fair
	open  map[string]*allowance // the namespaces that have admissions in the log
	spent map[string]*allowance // the namespaces that have used up their allowance and must wait
}

// allowance counts the admissions of one namespace.
type allowance struct {
	proposed int           // admissions that the log has not answered
	left     int           // how many more claims the namespace may make
	renewAt  time.Duration // mono time at which a used-up allowance is renewed even if the log has not answered
}

func newShares(fair *lane.Fair) shares {
	return shares{fair: fair, open: map[string]*allowance{}, spent: map[string]*allowance{}}
}

func (ss *shares) allows(namespace string) bool { return ss.spent[namespace] == nil }

// take counts one admission against a namespace's allowance. The caller passes the result to giveBack when the log has
// answered the admission.
func (ss *shares) take(namespace string, mono time.Duration) *allowance {
	s := ss.open[namespace]
	if s == nil {
		s = &allowance{left: fair.Share}
		ss.open[namespace] = s
	}
	s.proposed++
	s.left--
	if s.left == 0 {
		s.renewAt = mono + fair.Wait
		ss.spent[namespace] = s
	}
	return s
}

// giveBack returns one claim to its allowance, after the log has answered the admission.
func (ss *shares) giveBack(namespace string, s *allowance) {
	if s == nil || ss.open[namespace] != s {
		return // the claim was not counted, or was counted in an earlier term
	}
	s.proposed--
	ss.grant(namespace, s, fair.Share-s.proposed)
	if s.proposed == 0 {
		delete(ss.open, namespace)
	}
}

// grant raises a namespace's remaining claims to n, and returns the namespace to the fair schedule if it was waiting.
func (ss *shares) grant(namespace string, s *allowance, n int) {
	if s.left == 0 && n > 0 {
		delete(ss.spent, namespace)
		ss.fair.Resume(namespace)
	}
	s.left = max(s.left, n)
}

// renew allows another fair.Share of admissions to each namespace that used up its allowance at least fair.Wait ago.
func (ss *shares) renew(mono time.Duration) {
	for namespace, s := range ss.spent {
		if s.renewAt <= mono {
			ss.grant(namespace, s, fair.Share)
		}
	}
}

// next returns the mono time of the next renewal.
func (ss *shares) next() time.Duration {
	at := never
	for _, s := range ss.spent {
		at = min(at, s.renewAt)
	}
	return at
}
