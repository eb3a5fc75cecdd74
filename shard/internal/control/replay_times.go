package control

import (
	"cmp"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// A replay renews the attempts and the lifetime, which come from the destination's policy. It keeps deliver_at and
// expire_at, which the sender chose: a reminder that comes early, or a one-time code that comes late, is worse than
// none. Both are taken from the replayed generation and not from the message, as a reschedule may have changed them.

// senderTimes are the deliver_at and expire_at of a replay's new generation. Zero means none.
type senderTimes struct{ deliverAt, expireAt policy.Time }

// timesOfReplay returns the times for the generation that follows g.
func (t *Tx) timesOfReplay(p *Page, m *record.Message, g *record.Generation) (senderTimes, error) {
	if !t.Follows(rules.ReplayKeepsTimes) {
		return senderTimes{}, nil
	}
	times := senderTimes{deliverAt: message.RequestedAt(m, g), expireAt: g.ExpireAt}
	state := g.State
	if state == record.StateCancelled {
		repeated, err := t.Generation(record.Ref{ID: m.ID, Generation: g.Repeats})
		if err != nil {
			return senderTimes{}, err
		}
		if repeated != nil {
			state = repeated.State
			// Cancelling a replay also takes back the operator's decision to lift expire_at.
			times.expireAt = cmp.Or(g.ExpireAt, repeated.ExpireAt)
		}
	}
	lifts := p.IgnoreExpireAt || times.tooLate(t.Now) && p.asksForExpired(state)
	if lifts && !p.Party.IsLink(p.Actor) { // a customer with a key of its own may be the sender
		times.expireAt = 0
	}
	return times, nil
}

// asksForExpired reports whether the selection itself shows that the operator wants an expired message sent.
func (p *Page) asksForExpired(state record.GenerationState) bool {
	// Selecting a row of a dead-letter count by its hash also sets Reason, although the operator has not named one.
	bySelector := p.Selection.ErrorHash|p.Selection.CauseHash != 0
	explicit := len(p.Selection.Messages) > 0 || p.Selection.Reason == record.ReasonExpireAt && !bySelector
	return p.Action == record.ActionReplay && state == record.StateExpired && explicit
}

// tooLate reports whether no attempt could begin before expire_at.
func (s senderTimes) tooLate(now policy.Time) bool {
	return s.expireAt != 0 && s.expireAt <= max(now, s.deliverAt)
}

// checkTimes refuses a replay that would expire before its first attempt.
func (t *Tx) checkTimes(p *Page, m *record.Message, g *record.Generation) (*record.Rejection, error) {
	times, err := t.timesOfReplay(p, m, g)
	if err != nil || !times.tooLate(t.Now) {
		return nil, err
	}
	return record.ErrExpireAtPassed.With("expire_at", "%s would be sent too late", m.ID), nil
}

// skipsLate reports whether a message that checkTimes refused counts as skipped instead of failed. That is so if a
// filter selected it, which would otherwise fail at every run. A caller who names the message must see the failure.
func (p *Page) skipsLate(why *record.Rejection) bool {
	return why.Is(record.ErrExpireAtPassed) && len(p.Selection.Messages) == 0
}

// setTimes gives a replay's new generation its times and its deadline.
func (t *Tx) setTimes(next *record.Generation, times senderTimes, lifetime time.Duration) {
	next.DeliverAt = max(times.deliverAt, t.Now)
	if times.deliverAt > 0 && times.deliverAt <= t.Now {
		next.RequestedAt = times.deliverAt // a reset of the clock may put it into the future again
	}
	next.ExpireAt = times.expireAt
	next.Deadline, next.DeadlineByLifetime = policy.GenerationDeadline(t.Now, next.DeliverAt, next.ExpireAt, lifetime)
}

// postponed reports whether a generation is due at a future time that differs from the time of its original place in
// the queue of its ordering key. Put back at that place, it would block the later messages until it is due.
func (t *Tx) postponed(g *record.Generation, place string) bool {
	return g.DeliverAt > t.Now && !strings.HasPrefix(place, string(record.KeyBuilder(nil).Time(g.DeliverAt)))
}
