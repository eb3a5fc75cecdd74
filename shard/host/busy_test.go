package host

import (
	"testing"
	"time"
)

// Connections are added only where they get messages out sooner.
func TestBusyLogSparesConnections(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		log, receiver time.Duration
		messages      int
		hangs         bool
		dials         bool
	}{
		"a busy log":        {log: 200 * ms, receiver: 50 * ms, messages: 4},
		"a quick log":       {log: 5 * ms, receiver: 2 * ms, messages: 4, dials: true},
		"a slow receiver":   {log: 200 * ms, receiver: 1500 * ms, messages: 4, dials: true},
		"a large backlog":   {log: 200 * ms, receiver: 50 * ms, messages: 40, dials: true},
		"a hanging request": {log: 200 * ms, receiver: 50 * ms, messages: 4, hangs: true, dials: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, nil, func(r *rig) {
				rc := r.destination("d", nil)
				rc.set(func(rc *receiver) {
					rc.latency, rc.dialTime = c.receiver, ms
					rc.hang = func(n int) bool { return c.hangs && n == 2 }
				})
				r.log.mu.Lock()
				r.log.delay = func() time.Duration { return c.log }
				r.log.mu.Unlock()
				first := r.submit("d", 1, nil)
				r.until("the first is delivered", 5*time.Second, func() bool { return r.delivered(first) })
				r.submit("d", c.messages, nil)
				r.until("all are sent", 10*time.Second, func() bool { return rc.count() == 1+c.messages })
				rc.set(func(rc *receiver) {
					if rc.dials > 1 != c.dials {
						t.Errorf("%d connections were made", rc.dials)
					}
				})
			})
		})
	}
}
