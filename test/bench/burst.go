package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
)

const (
	busyCustomer   = "busy"
	burstBatches   = 3
	burstBatchSize = 1000
	burstEndpoints = 20
	burstMessages  = burstBatches * burstBatchSize * burstEndpoints
	quietCustomers = 4
	quietEvery     = 10 * time.Millisecond // between two events, which go to the quiet customers in turn
)

// burst measures the latency of quiet customers for -run, while a busy customer's burst is delivered, and while recovers
// send that burst again.
func (b *bench) burst(ctx context.Context, t trial) ([]fact, error) {
	if err := t.signUpForBurst(ctx); err != nil {
		return nil, err
	}
	var before, during quietLags
	var err error
	for _, d := range []time.Duration{b.o.warmup, b.o.run} {
		before, err = t.quietWhile(ctx, func() error {
			pause(ctx, d)
			return ctx.Err()
		})
		if err != nil {
			return nil, err
		}
	}
	batches := burstBodies()
	err = b.profiledAs(ctx, t.name, t.e, func() (err error) {
		during, err = t.quietWhile(ctx, func() error { return t.deliverBurst(ctx, batches) })
		return err
	})
	if err != nil {
		return nil, err
	}
	var recovering quietLags
	err = b.profiledAs(ctx, t.name+"-recover", t.e, func() (err error) {
		recovering, err = t.quietWhile(ctx, func() error { return t.recoverBurst(ctx) })
		return err
	})
	if err != nil {
		return nil, err
	}
	return []fact{
		factOf(before.all.P95, "ms", "p95 of four quiet customers before a burst"),
		factOf(during.all.P95, "ms", "p95 of four quiet customers during a burst").atMost(50),
		factOf(during.neighbour.P95, "ms", "p95 of one of them on the busy customer's shard").atMost(50),
		factOf(during.took.Seconds(), "s", "delivery of the burst"),
		factOf(recovering.all.P95, "ms", "p95 of four quiet customers during recovers").atMost(50),
		factOf(recovering.neighbour.P95, "ms", "p95 of one of them on the recovering customer's shard").atMost(50),
		factOf(recovering.took.Seconds(), "s", "delivery of what was recovered"),
	}, nil
}

// signUpForBurst creates the busy customer and directs the load to the quiet ones. The first of those has its stream on
// the busy customer's shard. No call chooses a shard, so customers are created until one is placed there.
func (t trial) signUpForBurst(ctx context.Context) error {
	busy, err := t.signUpAndLocate(ctx, busyCustomer, burstEndpoints)
	if err != nil {
		return err
	}
	for i := range 1000 {
		name := fmt.Sprint("quiet-", i)
		shard, err := t.signUpAndLocate(ctx, name, 1)
		if err != nil {
			return err
		}
		if shard == busy || len(t.e.names) > 0 {
			t.e.names = append(t.e.names, name)
		}
		if len(t.e.names) == quietCustomers {
			return t.finish(ctx)
		}
	}
	return fmt.Errorf("no other customer's stream was placed on shard %d", busy)
}

// signUpAndLocate creates a customer whose name is its path at the receiver, and publishes an event to learn its shard.
func (t trial) signUpAndLocate(ctx context.Context, name string, endpoints int) (shard int, err error) {
	if err := t.e.signUp(ctx, name, t.receiver.target.URL+"/"+name, newSecret(), endpoints); err != nil {
		return 0, err
	}
	body, err := t.e.postEvent(ctx, t.e.http[0], publishPath, name, event(0))
	if err != nil {
		return 0, err
	}
	t.total += uint64(endpoints)
	var published struct{ Position string }
	if err := json.Unmarshal(body, &published); err != nil {
		return 0, err
	}
	shard, _, err = parsePosition(published.Position)
	return shard, err
}

// burstBodies returns the requests of the burst. Payloads are stamped so that the receiver records them by path.
func burstBodies() [][]byte {
	bodies := make([][]byte, burstBatches)
	for i := range bodies {
		entries := make([]map[string]any, burstBatchSize)
		for j := range entries {
			entries[j] = map[string]any{
				"stream": "events", "event_type": "invoice.paid", "idempotency_key": rand.Text(), "payload": stampedEvent(time.Now()),
			}
		}
		bodies[i], _ = json.Marshal(map[string]any{"entries": entries}) // strings and bytes cannot fail
	}
	return bodies
}

func stampedEvent(at time.Time) []byte { return marked(lifelikeBytes, markTime, uint64(at.UnixNano())) }

// deliverBurst publishes all batches at once, and waits until every endpoint has every event.
func (t trial) deliverBurst(ctx context.Context, batches [][]byte) error {
	err := parallel(len(batches), len(batches), func(i int) error {
		body, err := t.e.fetch(ctx, http.MethodPost, t.e.http[0], "/v1/entries:batch", batches[i], "Sealane-Namespace", busyCustomer)
		if err != nil {
			return err
		}
		var batch struct{ Results []struct{ Error any } }
		if err := json.Unmarshal(body, &batch); err != nil {
			return err
		}
		for _, r := range batch.Results {
			if r.Error != nil {
				return fmt.Errorf("an event of the burst was refused: %v", r.Error)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = t.awaitLags(ctx, busyCustomer, burstMessages)
	return err
}

// recoverBurst has every endpoint's delivered messages replayed at the highest rate, and waits until they have arrived.
func (t trial) recoverBurst(ctx context.Context) error {
	for i := range burstEndpoints {
		operation := fmt.Appendf(nil, `{"operation_id": %q, "reason": "benchmark",
			"recover": {"destination": "hook%d", "include_delivered": true, "rate_per_second": 100000}}`, rand.Text(), i)
		err := t.e.call(ctx, http.MethodPost, t.e.http[0], "/v1/operations", operation, "Sealane-Namespace", busyCustomer)
		if err != nil {
			return err
		}
	}
	_, err := t.awaitLags(ctx, busyCustomer, burstMessages)
	return err
}

// awaitLags waits until n more stamped events have reached a customer's endpoints.
func (t trial) awaitLags(ctx context.Context, customer string, n int) (lags []time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, drainFor)
	defer cancel()
	err = poll(ctx, watchEvery, func() (bool, error) {
		more, err := t.receiver.takeLags(ctx, "/"+customer)
		lags = append(lags, more...)
		return len(lags) >= n, err
	})
	if err != nil {
		return nil, fmt.Errorf("%d of %d messages of %s arrived: %w", len(lags), n, customer, err)
	}
	return lags, nil
}

// quietLags are the times from publish to receiver of all quiet customers, and of the one on the busy customer's shard.
type quietLags struct {
	all, neighbour *percentiles
	took           time.Duration // by the other work
}

// quietWhile publishes for the quiet customers at a fixed rate until other returns. A late publish counts from the time
// when it was due.
func (t trial) quietWhile(ctx context.Context, other func() error) (out quietLags, err error) {
	ended := make(chan error, 1)
	go func() { ended <- other() }()
	sent := &tally{permits: make(chan struct{}, unanswered)}
	began := time.Now()
	due := began
	each := 0
	for ; each == 0 || len(ended) == 0; each++ {
		for range quietCustomers {
			due = due.Add(quietEvery)
			pause(ctx, time.Until(due))
			if err := t.send(ctx, sent, stampedEvent(due), nil); err != nil {
				return out, errors.Join(err, <-ended)
			}
		}
	}
	out.took = time.Since(began)
	if err := errors.Join(<-ended, sent.wait(ctx, each*quietCustomers)); err != nil {
		return out, err
	}
	var all []time.Duration
	for i, customer := range t.e.names {
		lags, err := t.awaitLags(ctx, customer, each)
		if err != nil {
			return out, err
		}
		if i == 0 {
			out.neighbour = percentilesOf(lags)
		}
		all = append(all, lags...)
	}
	out.all = percentilesOf(all)
	return out, nil
}
