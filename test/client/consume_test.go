package client_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	. "github.com/sealane/sealane/client"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// realStream is the stream "orders" on a real node, with the subscription "sub".
type realStream struct {
	*Client
	t    testing.TB
	ctx  context.Context
	addr string
}

var must = testcheck.NoError

func newRealStream(t testing.TB, stream *sealanev1.Stream, sub *sealanev1.Subscription) *realStream {
	t.Helper()
	sockets := testnode.OnSockets(t)
	n := sockets.StartNode(func(cfg *server.Config) { cfg.Shards = 2 })
	c := sockets.Client(n.GRPCAddr(), Options{})
	ctx := testwait.Context(t, 2*time.Minute)
	_, err := c.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Name: "orders", Stream: stream})
	must(t, err)
	sub.Stream = "orders"
	_, err = c.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Name: "sub", Subscription: sub})
	must(t, err)
	return &realStream{c, t, ctx, n.GRPCAddr()}
}

// publish appends entries whose payloads count from 0, spread over the given number of ordering keys.
func (r *realStream) publish(n, keys int) {
	r.t.Helper()
	entries := make([]Entry, n)
	for i := range entries {
		entries[i] = Entry{Stream: "orders", EventType: "order.created", Payload: []byte(strconv.Itoa(i))}
		if keys > 0 {
			entries[i].OrderingKey = strconv.Itoa(i % keys)
		}
	}
	_, err := r.PublishBatch(r.ctx, entries)
	must(r.t, err)
}

func (r *realStream) status() *sealanev1.Subscription {
	r.t.Helper()
	resp, err := r.Subscriptions().GetSubscription(r.ctx, &sealanev1.GetSubscriptionRequest{Name: "sub"})
	must(r.t, err)
	return resp.GetSubscription()
}

// start runs Consume or Follow in the background. result waits for its end.
func (r *realStream) start(
	run func(context.Context, string, Handler, ...ConsumeOption) error, h Handler, options ...ConsumeOption,
) (cancel func(), result func() error) {
	ctx, cancel := context.WithCancel(r.ctx)
	result = sync.OnceValue(func() error { return run(ctx, "sub", h, append([]ConsumeOption{quiet}, options...)...) })
	go result()
	return cancel, result
}

func TestConsumersShareEntriesInKeyOrder(t *testing.T) {
	const entries, keys = 600, 30
	r := newRealStream(t, &sealanev1.Stream{Partitions: 3}, &sealanev1.Subscription{})
	var mu sync.Mutex
	seen := map[string]int{}
	handler := func(_ context.Context, d *Delivery) error {
		mu.Lock()
		defer mu.Unlock()
		if n, _ := strconv.Atoi(string(d.Payload)); n/keys != seen[d.OrderingKey] {
			t.Errorf("got %d after %d entries of its key", n, seen[d.OrderingKey])
		}
		seen[d.OrderingKey]++
		return nil
	}
	_, first := r.start(r.Consume, handler, WithConcurrency(4), WithLimit(entries/2))
	_, second := r.start(r.Consume, handler, WithLimit(entries/2))
	r.publish(entries, keys)
	must(t, errors.Join(first(), second()))
	if s := r.status(); s.GetTotals().GetAcked() != entries || s.GetPending()+s.GetLag() != 0 {
		t.Errorf("got %v", s)
	}
}

func TestHandlerFailures(t *testing.T) {
	r := newRealStream(t, &sealanev1.Stream{}, &sealanev1.Subscription{RetryDelaySeconds: proto.Float64(0)})
	r.publish(4, 0)
	must(t, r.Consume(r.ctx, "sub", func(_ context.Context, d *Delivery) error {
		switch d.EntryId {
		case "0-1":
			return errors.New("\xff" + strings.Repeat("é", 1000))
		case "0-2":
			return fmt.Errorf("wrapped: %w", Permanent(errors.New("bad")))
		case "0-3":
			panic("boom")
		}
		return Skip(errors.New("not for us"))
	}, quiet, WithLimit(4+1+4+1)))

	name := regexp.MustCompile(fmt.Sprintf(`^sub-.+-%d-[0-9a-f]{8}$`, os.Getpid()))
	var got []string
	for d, err := range r.DeadLetters(r.ctx, &sealanev1.ListDeadLettersRequest{Subscription: "sub"}) {
		must(t, err)
		m, _, err := r.Get(r.ctx, d.GetMessageId(), ReadOptions{})
		must(t, err)
		text := m.GetGenerations()[0].GetAttempts()[0].GetOutcome().GetEvidence().GetDetail()
		got = append(got, fmt.Sprintf("%s %d %.12s", d.GetOriginalId(), d.GetRetryCount(), text))
		if !name.MatchString(d.GetConsumer()) {
			t.Errorf("consumer %q", d.GetConsumer())
		}
	}
	slices.Sort(got)
	if want := []string{"0-1 3 ?ééééééééééé", "0-2 0 wrapped: bad", "0-3 3 panic: boom"}; !slices.Equal(got, want) {
		t.Errorf("dead letters %q, want %q", got, want)
	}
}

func TestNotHandledUsesNoRetry(t *testing.T) {
	r := newRealStream(t, &sealanev1.Stream{}, &sealanev1.Subscription{MaxRetries: proto.Uint32(0)})
	r.publish(1, 0)
	runs := 0
	must(t, r.Consume(r.ctx, "sub", func(context.Context, *Delivery) error { runs++; return ErrNotHandled }, quiet, WithLimit(3)))
	if runs != 3 {
		t.Errorf("the handler ran %d times, want 3", runs)
	}
}

// Without retries and with a long lease, only a release can bring the prefetched messages to the second consumer.
func TestConsumeDrains(t *testing.T) {
	r := newRealStream(t, &sealanev1.Stream{},
		&sealanev1.Subscription{MaxRetries: proto.Uint32(0), Lease: durationpb.New(time.Hour)})
	r.publish(10, 0)
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	must(t, r.Consume(ctx, "sub", func(ctx context.Context, _ *Delivery) error {
		cancel()
		return ctx.Err()
	}))
	if s := r.status(); s.GetTotals().GetAcked() != 1 || s.GetDlqDepth() != 0 {
		t.Fatalf("after the drain: %v", s)
	}
	must(t, r.Consume(r.ctx, "sub", succeed, WithLimit(9)))
	if s := r.status(); s.GetTotals().GetAcked() != 10 {
		t.Errorf("in the end: %v", s)
	}
}

func TestLostReadsCostNoRetry(t *testing.T) {
	r := newRealStream(t, &sealanev1.Stream{},
		&sealanev1.Subscription{MaxRetries: proto.Uint32(0), Lease: durationpb.New(time.Hour)})
	r.publish(3, 0)
	// More reads are lost than one request can list in Lost. The router retries after UNAVAILABLE, and Consume after
	// INTERNAL.
	losses := []codes.Code{codes.Unavailable, codes.Internal, codes.Unavailable, codes.Internal, codes.Unavailable}
	c := r.lossyClient(sealanev1.SubscriptionService_Read_FullMethodName, func() (code codes.Code) {
		if len(losses) > 0 {
			code, losses = losses[0], losses[1:]
		}
		return code
	})
	must(t, c.Consume(r.ctx, "sub", succeed, quiet, WithLimit(3)))
	if s := r.status(); s.GetTotals().GetAcked() != 3 {
		t.Errorf("got %v", s)
	}
}

func TestConsumeReturnsWhatWaitingCannotCure(t *testing.T) {
	r := newRealStream(t, &sealanev1.Stream{}, &sealanev1.Subscription{})
	for i, err := range []error{
		r.Consume(r.ctx, "sub", nil), r.Follow(r.ctx, "sub", succeed), r.Consume(r.ctx, "sub", succeed, WithStandby()),
		r.Consume(r.ctx, "sub", succeed, WithBatchSize(1001)), r.Consume(r.ctx, "sub", succeed, WithConcurrency(0)),
		r.Consume(r.ctx, "sub", succeed, WithConsumerName("\xff")), r.Consume(r.ctx, "\xff", succeed),
	} {
		if !errors.Is(err, ErrOptions) {
			t.Errorf("case %d: %v", i, err)
		}
	}
	other, err := Dial(r.addr, Options{})
	must(t, err)
	_, closed := r.start(other.Consume, succeed)
	_, deleted := r.start(r.Consume, succeed)
	testwait.Until(t, "both read", func() bool { return r.status().GetConsumerCount() == 2 })
	must(t, other.Close())
	if closed() == nil {
		t.Error("no error after Close")
	}
	_, err = r.Subscriptions().DeleteSubscription(r.ctx, &sealanev1.DeleteSubscriptionRequest{Name: "sub"})
	must(t, err)
	for _, err := range []error{deleted(), r.Consume(r.ctx, "unknown", succeed)} {
		if reasonOf(err) != "SUBSCRIPTION_NOT_FOUND" {
			t.Errorf("got %v", err)
		}
	}
}

func BenchmarkConsume(b *testing.B) {
	r := newRealStream(b, &sealanev1.Stream{}, &sealanev1.Subscription{})
	r.publish(b.N, 0)
	b.ResetTimer()
	must(b, r.Consume(r.ctx, "sub", succeed, WithLimit(b.N), WithBatchSize(250), WithConcurrency(4)))
	b.StopTimer()
}
