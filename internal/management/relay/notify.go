package relay

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// notifyPage bounds how many lanes have their notifications published concurrently.
	notifyPage = 128
	// offerWithin bounds one attempt to deliver a notification to one audience, such as the notification streams of the
	// lane's namespace. An attempt that times out is repeated later.
	offerWithin = 5 * time.Second
	// keepNotificationKey is how long a stream remembers a notification's idempotency key. The shard of the notifying
	// lane can be unavailable for this long without causing a duplicate.
	keepNotificationKey = 7 * 24 * time.Hour
	// waitForFull is how long a notification is retried for a full stream. After that the full stream misses it, so
	// that later notifications can reach the audience's other streams.
	waitForFull = time.Hour
)

var audiences = [...]record.Audience{
	record.AudienceNamespace, record.AudienceCluster, record.AudienceFirstLane, record.AudienceSubscriptions,
}

// notifier publishes the pending notifications of one shard's lanes when their health timers are due. It keeps no state
// of its own: the pending notifications and their retry times are in the shard's state.
type notifier struct {
	*leadership
	runner *Runner
}

// startNotifying starts the task that publishes a shard's notifications. The caller must hold r.mu.
func (r *Runner) startNotifying(l *leadership) {
	log := func() *slog.Logger { return r.log.With("shard", l.shard.Number) }
	l.notifying = task{ctx: l.ctx, pool: &r.notifiers, step: l.whileLeading(notifier{l, r}.confinedStep), log: log}
	l.notifying.wake()
}

func (n notifier) confinedStep(ctx context.Context) (idle time.Duration, err error) {
	if n.runner.bugs.Run(bug.Relay, func() { idle, err = n.step(ctx) }) != nil {
		return 0, bug.ErrConfined
	}
	return idle, err
}

func (n notifier) step(ctx context.Context) (time.Duration, error) {
	now := n.replica.Stamper.Stamp()
	due, next, err := query.DueHealth(n.replica.Reader(), now, notifyPage)
	switch {
	case err != nil || len(due) == 0 && next == policy.MaxTime:
		return forever, err
	case len(due) == 0:
		// Check again within a minute, so that a jump of the clock delays a timer by no more than that.
		return min(next.Sub(now), time.Minute), nil
	}
	// Catch up with the control group, so that a notification stream that was just created gets these notifications. If
	// that fails, they go to the streams that this node knows.
	stale := n.runner.groups.Control.Refresh(ctx)
	errs := make([]error, len(due))
	var serving bug.Group
	for i, id := range due {
		serving.Go(func() { errs[i] = n.serve(ctx, id, now, stale) })
	}
	serving.Wait()
	return 0, cmp.Or(errs...)
}

// serve delivers a lane's oldest pending notification to each audience (see offer), and records in the shard whether
// each audience accepted it. stale is the error of the last attempt to refresh the control state.
func (n notifier) serve(ctx context.Context, id record.LaneID, now policy.Time, stale error) error {
	l, _, err := record.GetLane(n.replica.Reader(), id)
	if err != nil {
		return err
	}
	var answers []*command.AdvanceHealth
	for _, to := range audiences {
		owed := l.Owed(to, now)
		if owed == nil {
			continue
		}
		err := n.offer(ctx, &l, to, owed, now.Sub(owed.At), stale)
		if err != nil && ctx.Err() == nil {
			n.runner.log.Debug("a notification was not taken; it is offered again",
				"namespace", l.Namespace, "destination", l.Destination, "error", err)
		}
		answers = append(answers, &command.AdvanceHealth{
			Lane:         id,
			Audience:     to,
			Notification: owed.At,
			Refused:      err != nil,
		})
	}
	if len(answers) == 0 {
		answers = append(answers, &command.AdvanceHealth{Lane: id})
	}
	for _, a := range answers {
		if _, err := propose.Accepted(n.shard.Do(ctx, replication.Engine, a)); err != nil {
			return err
		}
	}
	return nil
}

// offer delivers a lane's notification to one audience: the notification streams of the namespace or of the cluster,
// the destination's first lane, or the push subscriptions to the destination. It returns nil if the audience has
// accepted the notification, or has no stream to receive it.
func (n notifier) offer(
	ctx context.Context, l *record.LaneRecord, to record.Audience, owed *record.Notification,
	age time.Duration, stale error,
) error {
	ctx, cancel := context.WithTimeout(ctx, offerWithin)
	defer cancel()
	switch to {
	case record.AudienceFirstLane:
		first, err := n.runner.groups.FindSlot(ctx, l.Namespace, l.Destination, 0)
		if err != nil {
			return err
		}
		return proposeIfLed(ctx, first, replication.Engine, l.Report(owed))
	case record.AudienceSubscriptions:
		return cmp.Or(n.wakeSubscriptions(ctx, l), stale)
	}
	scope := l.Namespace
	if to == record.AudienceCluster {
		scope = ""
	}
	streams, err := catalog.Listeners(n.runner.groups.ControlState(), scope)
	if err != nil || len(streams) == 0 {
		return err
	}
	payload := laneNotification(l, owed)
	if payload.Type == "destination.disabled" {
		payload.EventsKeptUntil = utc(n.runner.keptUntil(ctx, l, owed.At))
	}
	return n.runner.publish(ctx, payload, to, streams, age)
}

// proposeIfLed proposes a command and returns a rejection as an error. It fails at once if the shard has no leader,
// because waiting for an election would hold up the notifications of the other lanes.
func proposeIfLed(ctx context.Context, sh *group.Shard, class replication.Class, c command.Command) error {
	if err := sh.RequireLeader(); err != nil {
		return err
	}
	_, err := propose.Accepted(sh.Do(ctx, class, c))
	return err
}

// wakeSubscriptions restarts the relay of every push subscription to a lane's destination, in all partitions.
func (n notifier) wakeSubscriptions(ctx context.Context, l *record.LaneRecord) (failed error) {
	state := n.runner.groups.ControlState()
	keys, err := catalog.PushesTo(state, l.Namespace, l.Destination)
	if err != nil {
		return err
	}
	for _, key := range keys {
		v, _, err := catalog.Newest(state, l.Namespace, key)
		failed = cmp.Or(failed, err)
		for partition := range v.Spec.Lane.Spread {
			wake := &command.WakeRelay{Namespace: l.Namespace, Key: key, Partition: partition}
			err := proposeIfLed(ctx, n.runner.groups.ShardOfSlot(&v, partition), replication.Engine, wake)
			if !errors.Is(err, record.ErrSubscriptionNotFound) {
				failed = cmp.Or(failed, err)
			}
		}
	}
	return failed
}

// publish appends a notification to each stream of an audience. A stream that already has the notification ignores it,
// because of its idempotency key.
func (r *Runner) publish(
	ctx context.Context, n notification, to record.Audience, streams []catalog.Name, age time.Duration,
) error {
	entry, err := n.entry(r.groups.ControlState(), to)
	if err != nil {
		return err
	}
	var taken bool
	var full, failed error
	for _, s := range streams {
		switch err := r.appendNotification(ctx, s, entry); {
		case err == nil, errors.Is(err, record.ErrIdempotencyConflict):
			// A conflict means that the stream already has this notification, with other labels or another date.
			taken = true
		case errors.Is(err, record.ErrStreamFull), errors.Is(err, record.ErrInvalidArgument):
			// ErrInvalidArgument means that the notification is larger than the stream's max_bytes.
			full = err
		default:
			failed = err
		}
	}
	if failed == nil && full != nil && taken && age >= waitForFull {
		r.log.Warn("a full stream misses a notification, so that the other streams can go on",
			"namespace", n.Namespace, "destination", n.Destination, "error", full)
		return nil
	}
	return cmp.Or(failed, full)
}

// appendNotification publishes a notification to one stream.
func (r *Runner) appendNotification(ctx context.Context, to catalog.Name, entry record.StreamEntry) error {
	v, _, err := catalog.Newest(r.groups.ControlState(), to.Namespace, to.Name)
	if err != nil {
		return err
	}
	partition := catalog.SlotOf(entry.OrderingKey, "", nil, max(v.Spec.Lane.Spread, 1))
	c := &command.Publish{
		Part:    record.Part{Namespace: to.Namespace, Key: to.Name, Partition: partition},
		Entry:   entry,
		KeepKey: keepNotificationKey,
	}
	return proposeIfLed(ctx, r.groups.ShardOfSlot(&v, partition), replication.Client, c)
}
