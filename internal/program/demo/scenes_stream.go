package demo

import (
	"context"
	"errors"
	"strconv"
	"sync"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

const (
	signups       = "signups"
	mailers       = "mailers"
	analytics     = "analytics"
	signupEntries = 20
	badSignup     = "7"
)

var groups = []string{mailers, analytics}

// consumed records the published entries and every call of the consumers' handlers, for the audit.
type consumed struct {
	entries []string // the IDs that publishes returned
	mu      sync.Mutex
	calls   []handlerCall
}

type handlerCall struct {
	group  string
	got    *client.Delivery
	failed bool
}

func (c *consumed) handler(group string) client.Handler {
	return func(_ context.Context, got *client.Delivery) (err error) {
		if group == mailers && string(got.GetPayload()) == badSignup {
			err = errors.New("no such mailbox")
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.calls = append(c.calls, handlerCall{group, got, err != nil})
		return err
	}
}

// streamed is the scene in which two consumer groups read the same entries, and one entry fails in one group.
func (d *demo) streamed(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*stepBound)
	defer cancel()
	if err := d.publishSignups(ctx); err != nil {
		return err
	}
	d.out.tell("%d entries are published to the stream %s. Two groups of two workers read it.", signupEntries, signups)
	for _, group := range groups {
		n, err := d.runGroup(ctx, group)
		if err != nil {
			return err
		}
		d.out.tell("Group %s: %d handled, %d given back, %d dead-lettered.", group, n.GetAcked(), n.GetNacked(),
			n.GetDeadLettered())
	}
	req := &sealanev1.ListDeadLettersRequest{Stream: signups, Consistency: sealanev1.Consistency_linearizable}
	for dead, err := range d.client.DeadLetters(ctx, req) {
		if err != nil {
			return err
		}
		d.out.tell("Entry %s is a dead letter of %s after %d retries. It delayed no other entry.",
			dead.GetOriginalId(), dead.GetConsumerGroup(), dead.GetRetryCount())
	}
	return nil
}

func (d *demo) publishSignups(ctx context.Context) error {
	stream := &sealanev1.Stream{Name: signups, Partitions: 2}
	if _, err := d.client.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: stream}); err != nil {
		return err
	}
	entries := make([]client.Entry, signupEntries)
	for i := range entries {
		entries[i] = client.Entry{Stream: signups, Payload: []byte(strconv.Itoa(i + 1))}
	}
	results, err := d.client.PublishBatch(ctx, entries)
	for _, r := range results {
		d.consumed.entries = append(d.consumed.entries, r.EntryID)
	}
	return err
}

// runGroup creates a consumer group and runs two workers until it has settled every entry.
func (d *demo) runGroup(ctx context.Context, group string) (totals *sealanev1.SubscriptionTotals, err error) {
	s := &sealanev1.Subscription{Name: group, Stream: signups, RetryDelaySeconds: new(0.05)}
	subscriptions := d.client.Subscriptions()
	apply := &sealanev1.ApplySubscriptionRequest{Subscription: s}
	if _, err := subscriptions.ApplySubscription(ctx, apply); err != nil {
		return nil, err
	}
	working, stop := context.WithCancel(ctx)
	stopped := make(chan error)
	for range 2 {
		go func() { stopped <- d.client.Consume(working, group, d.consumed.handler(group)) }()
	}
	err = d.until(ctx, func(ctx context.Context) (bool, error) {
		resp, err := subscriptions.GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: group})
		totals = resp.GetSubscription().GetTotals()
		return totals.GetAcked()+totals.GetDeadLettered() >= signupEntries, err
	})
	stop()
	return totals, errors.Join(err, <-stopped, <-stopped)
}

// judgeGroups compares the consumers' record with the ledger, and adds a row for each consumer group.
func judgeGroups(c *consumed, l *ledger, rows map[string]*row, f *findings) {
	last := map[[2]string]handlerCall{} // by group and entry
	seen := map[admission]bool{}
	for _, group := range groups {
		rows[group] = &row{}
	}
	for _, call := range c.calls {
		id, w := call.got.GetMessageId(), rows[call.group]
		at := admission{id, call.got.GetGeneration(), call.got.GetAttempt()}
		key := [2]string{call.group, call.got.GetEntryId()}
		before, repeat := last[key]
		switch t := l.attempts[at]; {
		case t == nil:
			f.unadmitted.add("%s attempt %d", id, at.attempt)
		case seen[at] || repeat && !before.failed:
			f.twice.add("%s got entry %s again without a nack", call.group, key[1])
		case call.failed == (t.GetSideEffect() == sealanev1.SideEffect_PUBLISHED):
			f.contradicted.add("%s attempt %d is %s; its handler said otherwise", id, at.attempt, t.GetSideEffect())
		case repeat:
			w.afterRefusal++
		}
		w.requests++
		seen[at] = true
		last[key] = call
	}
	for _, group := range groups {
		w := rows[group]
		for _, entry := range c.entries {
			w.acknowledged++
			switch l.messages[last[[2]string{group, entry}].got.GetMessageId()].GetState() {
			case sealanev1.GenerationState_DELIVERED:
				w.delivered++
			case sealanev1.GenerationState_DEAD_LETTERED:
				w.deadLettered++
			default:
				f.lost.add("group %s did not settle entry %s", group, entry)
			}
		}
	}
}
