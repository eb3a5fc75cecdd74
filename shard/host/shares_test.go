package host

import (
	"testing"
	"time"

	"github.com/sealane/sealane/internal/algorithm/fair"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// burst delivers 300 messages to a lane with permits for all, and returns the most admissions that one entry had.
func (r *rig) burst(logDelay time.Duration) (most int) {
	r.log.mu.Lock()
	r.log.delay = func() time.Duration { return logDelay }
	r.log.applied = func(e *command.Entry, _ []command.Result) {
		admissions := 0
		for _, c := range e.Commands {
			if c.Kind() == record.KindAdmit {
				admissions++
			}
		}
		most = max(most, admissions)
	}
	r.log.mu.Unlock()
	ids := r.submit("busy", 300, nil)
	r.until("the burst is delivered", time.Minute, func() bool { return r.delivered(ids) })
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	r.log.applied = nil
	return most
}

func TestBurstIsAdmittedInSharesWhileOthersSend(t *testing.T) {
	inBubble(t, nil, func(r *rig) {
		r.destination("busy", func(d *record.Destination) { d.Limits.MaxInFlight = 300 })
		r.destination("quiet", func(d *record.Destination) { d.Namespace = "other" })
		if most := r.burst(time.Millisecond); most <= fair.Share {
			t.Errorf("alone, an entry had only %d admissions", most)
		}
		ids := r.submit("quiet", 1, func(_ int, s *command.Submit) { s.Namespace = "other" })
		r.until("the other namespace has sent", time.Second, func() bool { return r.delivered(ids) })
		if most := r.burst(time.Millisecond); most != fair.Share {
			t.Errorf("beside another namespace, an entry had %d admissions, want %d", most, fair.Share)
		}
		if most := r.burst(4 * fair.Wait); most < 3*fair.Share {
			t.Errorf("with a slow log, an entry had only %d admissions", most)
		}
		elapse(contendedFor)
		if most := r.burst(time.Millisecond); most <= fair.Share {
			t.Errorf("alone again, an entry had only %d admissions", most)
		}
	})
}
