package host

import "time"

// A claim holds its connection while its admission is in the log. On an overloaded node that takes long, so every lane
// with a second message would dial another connection. The handshakes would add load, here and at the receivers, and no
// message would be sent sooner. So while the log is busy, messages wait for the connections that are in use.
const (
	// slowAdmission is how long an admission must take for the log to count as busy.
	slowAdmission = 100 * time.Millisecond
	// busyFor, plus the time that the slow admission took, is how long the log then counts as busy. The same sum is the
	// longest time for which messages wait for the connection of a running request.
	busyFor = time.Second
	// queuePerConn is how many messages may wait for each connection in use while the log is busy.
	queuePerConn = 8
)

// busyLog tracks whether the log counts as busy, from the latest slow admission.
type busyLog struct {
	duration time.Duration // the length of the current busy period
	until    time.Duration // mono time at which the period ends
}

// note records how long a claim has waited for its admission.
func (b *busyLog) note(wait, now time.Duration) {
	if wait >= slowAdmission {
		b.duration = busyFor + wait
		b.until = now + b.duration
	}
}

// queueUntil returns the mono time until which a target without an idle connection waits for a connection that is in
// use. After that time the target dials.
func (b *busyLog) queueUntil(t *target) time.Duration {
	switch {
	case len(t.win.heap)+t.lane.early > queuePerConn*t.inFlight || t.took > b.duration:
		return 0 // a long backlog or a slow receiver does gain from more connections
	case t.claimed > 0:
		return b.until
	}
	return min(b.until, t.sentAt+b.duration)
}
