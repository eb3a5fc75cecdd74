package streamload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
)

// nackEvery is the distance between entries whose first attempt fails in every group.
const nackEvery = 19

var (
	errNack   = errors.New("the first attempt fails")
	errKilled = errors.New("the consumer was killed")
)

// supervise starts a consumer under a new name whenever the previous one was killed.
func (l *Load) supervise(ctx context.Context, subscription string, number int) {
	lastKill := 0
	for life := 0; ctx.Err() == nil; life++ {
		name := fmt.Sprintf("%s-%d-%d", subscription, number, life)
		if err := l.consume(ctx, subscription, name, &lastKill); err != nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.problems = append(l.problems, fmt.Sprintf("consumer %s stopped: %v", name, err))
			return
		}
	}
}

// consume runs one consumer. A kill closes its connections from inside a handler, so that the nodes see what they would
// of a killed process: leases that are never settled or given back, and a position that is not committed.
func (l *Load) consume(ctx context.Context, subscription, name string, lastKill *int) error {
	c, err := l.dial()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	handler := func(_ context.Context, d *client.Delivery) error {
		err := l.handle(subscription, name, d, lastKill)
		if err == errKilled {
			c.Close()
			cancel(errKilled)
		}
		return err
	}
	options := []client.ConsumeOption{
		client.WithConsumerName(name), client.WithBatchSize(50), client.WithLogger(slog.New(slog.DiscardHandler)),
	}
	if subscription == follower {
		err = c.Follow(ctx, subscription, handler, append(options, client.WithStandby())...)
	} else {
		err = c.Consume(ctx, subscription, handler, options...)
	}
	if context.Cause(ctx) == errKilled {
		return nil
	}
	return err
}

func (l *Load) handle(subscription, consumer string, d *client.Delivery, lastKill *int) (err error) {
	call := audit.Call{
		Subscription: subscription, Consumer: consumer, EntryID: d.GetEntryId(), Payload: string(d.GetPayload()),
		MessageID: d.GetMessageId(), Attempt: d.GetAttempt(), Unmarked: !d.GetRedelivered(),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch n, _ := strconv.Atoi(call.Payload); { // the audit reports a wrong payload
	case n%l.o.KillEvery == 0 && n > *lastKill && call.Attempt <= 1 && l.publishing.Err() == nil:
		*lastKill = n
		l.record.Killed[consumer] = time.Now()
		call.Result, err = audit.Killed, errKilled
	case n%nackEvery == 0 && call.Attempt == 1:
		call.Result, err = audit.Failed, errNack
	case subscription != follower:
		l.consumed.Add(1)
	}
	l.record.Handled = append(l.record.Handled, call)
	return err
}
