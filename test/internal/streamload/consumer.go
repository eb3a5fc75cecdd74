package streamload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/sealane/sealane/client"
)

// nackEvery is the distance between entries whose first attempt fails in every group.
const nackEvery = 19

var (
	errNack   = errors.New("the first attempt fails")
	errKilled = errors.New("the consumer was killed")
)

// handling is one call of a handler.
type handling struct {
	subscription, consumer  string
	entry, payload, message string
	attempt                 uint32
	redelivered             bool
	result                  error
}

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

func (l *Load) handle(subscription, consumer string, d *client.Delivery, lastKill *int) error {
	h := handling{
		subscription: subscription, consumer: consumer, entry: d.GetEntryId(), payload: string(d.GetPayload()),
		message: d.GetMessageId(), attempt: d.GetAttempt(), redelivered: d.GetRedelivered(),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch n, _ := strconv.Atoi(h.payload); { // the audit reports a wrong payload
	case n%l.o.KillEvery == 0 && n > *lastKill && h.attempt <= 1 && l.publishing.Err() == nil:
		h.result, *lastKill, l.killed[consumer] = errKilled, n, time.Now()
	case n%nackEvery == 0 && h.attempt == 1:
		h.result = errNack
	case subscription != follower:
		l.consumed.Add(1)
	}
	l.handled = append(l.handled, h)
	return h.result
}
