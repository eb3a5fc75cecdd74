package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// What depends on time is tested here, on a fake clock against two scripted nodes.

const fakeLease = 3 * time.Second

var quiet = WithLogger(slog.New(slog.DiscardHandler))

// fakeSubscription is the state that the nodes share. Every call takes a millisecond.
type fakeSubscription struct {
	kind    string
	source  string // of messages_per_tick
	entries int
	payload []byte
	noBlock bool                       // reads return at once
	refuse  func(receipt string) error // of acks
	silent  [2]atomic.Bool

	mu                       sync.Mutex
	taken, reads, acks, late int
	deadlines                map[string]time.Time // by receipt or owner token
	settled                  map[string]int       // by verb
	commits                  []string
	sent                     []*sealanev1.ReadRequest // answered or not
}

func (s *fakeSubscription) client(t *testing.T) *Client {
	s.deadlines, s.settled = map[string]time.Time{}, map[string]int{}
	c := newClient(Options{}.withDefaults(), []string{"0", "1"}, func(addr string) (link, error) {
		return &subscriptionLink{nodeLink{newNode()}, s, &s.silent[addr[0]-'0']}, nil
	})
	c.nodes.start = 0
	t.Cleanup(func() { settle(t, c) })
	return c
}

type subscriptionLink struct {
	nodeLink
	s      *fakeSubscription
	silent *atomic.Bool
}

func (l *subscriptionLink) Invoke(ctx context.Context, _ string, args, reply any, _ ...grpc.CallOption) error {
	if r, ok := args.(*sealanev1.ReadRequest); ok {
		l.s.mu.Lock()
		l.s.sent = append(l.s.sent, r)
		l.s.mu.Unlock()
	}
	took := 24 * time.Hour
	if !l.silent.Load() && ctx.Err() == nil {
		took = time.Millisecond + l.s.answer(args, reply)
	}
	select {
	case <-time.After(took):
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

func (s *fakeSubscription) answer(args, reply any) (blocks time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r := args.(type) {
	case *sealanev1.GetSubscriptionRequest:
		reply.(*sealanev1.GetSubscriptionResponse).Subscription = &sealanev1.Subscription{
			Type: s.kind, MessagesPerTick: proto.Uint32(10), PositionUpdateInterval: proto.Uint32(10),
			Lease: durationpb.New(fakeLease), Sources: map[string]string{"messages_per_tick": s.source},
		}
	case *sealanev1.ReadRequest:
		s.reads++
		resp := reply.(*sealanev1.ReadResponse)
		for range min(int(r.GetCount()), s.entries-s.taken) {
			s.taken++
			id := fmt.Sprint("0-", s.taken)
			left := fakeLease
			if s.taken == 5 { // as after a failover during the read
				left /= 10
			}
			s.deadlines[id] = time.Now().Add(left)
			d := &Delivery{EntryId: id, Receipt: id, Payload: s.payload, Lease: durationpb.New(left)}
			resp.Deliveries = append(resp.Deliveries, d)
		}
		if s.kind == typeEventStore {
			resp.OwnerToken, resp.ScannedThrough = "owner", []string{fmt.Sprint("0-", s.taken)}
			s.deadlines["owner"] = time.Now().Add(fakeLease)
		}
		if len(resp.Deliveries) == 0 && !s.noBlock {
			return time.Duration(r.GetTimeoutMs()) * time.Millisecond
		}
	case *sealanev1.AckRequest:
		s.acks++
		reply.(*sealanev1.AckResponse).Results = s.use("ack", r.GetReceipts()...)
	case *sealanev1.NackRequest:
		reply.(*sealanev1.NackResponse).Results = s.use("nack", r.GetReceipts()...)
	case *sealanev1.ExtendRequest:
		results := s.use("extend", r.GetReceipts()...)
		for i, receipt := range r.GetReceipts() {
			if results[i].GetOk() {
				s.deadlines[receipt] = time.Now().Add(r.GetLease().AsDuration())
			}
		}
		reply.(*sealanev1.ExtendResponse).Results = results
	case *sealanev1.CommitRequest:
		s.use("commit", r.GetOwnerToken())
		s.commits = append(s.commits, r.GetEntryIds()...)
	}
	return 0
}

// use renews leases that have not ended, and counts those that have.
func (s *fakeSubscription) use(verb string, receipts ...string) (results []*sealanev1.ReceiptResult) {
	for _, receipt := range receipts {
		var err error
		if time.Now().After(s.deadlines[receipt]) {
			s.late++
			err = refusal(codes.FailedPrecondition, ReasonLeaseEnded, no, "")
		} else if verb == "ack" && s.refuse != nil {
			err = s.refuse(receipt)
		}
		if err == nil {
			s.deadlines[receipt] = time.Now().Add(fakeLease)
			s.settled[verb]++
		}
		results = append(results, &sealanev1.ReceiptResult{Ok: err == nil, Error: status.Convert(err).Proto()})
	}
	return results
}

// runFor consumes or follows for a while, and then stops.
func (s *fakeSubscription) runFor(t *testing.T, d time.Duration, h Handler, options ...ConsumeOption) error {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if s.kind == typeEventStore {
		return s.client(t).Follow(ctx, "s", h, append([]ConsumeOption{quiet}, options...)...)
	}
	return s.client(t).Consume(ctx, "s", h, append([]ConsumeOption{quiet}, options...)...)
}

func succeed(context.Context, *Delivery) error { return nil }

func TestLeasesOutlastSlowHandlersAndASilentNode(t *testing.T) {
	for _, kind := range []string{typeGroup, typeEventStore} {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeSubscription{kind: kind, entries: 25}
			handled := 0
			ahead := map[string][]ConsumeOption{typeGroup: {WithPrefetch(20)}}[kind]
			err := s.runFor(t, time.Hour, func(ctx context.Context, _ *Delivery) error {
				handled++
				s.silent[0].Store(handled > 2)
				time.Sleep(3 * fakeLease)
				return ctx.Err()
			}, append([]ConsumeOption{WithLimit(25)}, ahead...)...)
			if err != nil || handled != 25 || s.late+s.settled["nack"] != 0 {
				t.Errorf("%s: %v after %d entries; %d leases ended, settled %v", kind, err, handled, s.late, s.settled)
			}
		})
	}
}

func TestLostLeasesAreNotHandled(t *testing.T) {
	for _, untilCancelled := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeSubscription{kind: typeGroup, entries: 5}
			handled := 0
			err := s.runFor(t, 5*time.Minute, func(ctx context.Context, _ *Delivery) error {
				handled++
				s.silent[0].Store(true)
				s.silent[1].Store(true)
				time.AfterFunc(2*DefaultRetryFor, func() { s.silent[1].Store(false) })
				time.Sleep(2 * fakeLease)
				if untilCancelled && (wait(ctx, time.Hour) || context.Cause(ctx) != ErrLeaseEnded) {
					t.Errorf("the handler's context has the cause %v", context.Cause(ctx))
				}
				return nil
			}, WithPrefetch(20))
			if err != nil || handled != 1 {
				t.Errorf("%v after %d entries, want only the first", err, handled)
			}
		})
	}
}

func TestRepeatedReadNamesTheLostOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, req := &fakeSubscription{kind: typeGroup}, &sealanev1.ReadRequest{TimeoutMs: proto.Uint32(0)}
		s.silent[0].Store(true)
		if _, err := s.client(t).subscriptions.Read(t.Context(), req); err != nil || len(s.sent) != 2 {
			t.Fatalf("%v after %d tries", err, len(s.sent))
		}
		first, next := s.sent[0].RequestId, s.sent[1]
		if req.RequestId != "" || first == "" || next.RequestId == first || !slices.Equal(next.Lost, []string{first}) {
			t.Errorf("the caller has %v; sent %v", req, s.sent)
		}
		for range 10 {
			next = nextRead(next, true)
		}
		if len(next.Lost) != maxLostReads || next.Lost[0] != first {
			t.Errorf("after many tries: %v", next.Lost)
		}
	})
}

func TestConsumeBoundsWhatItHolds(t *testing.T) {
	for _, c := range []struct {
		payload, most int
		option        ConsumeOption
	}{{0, 1, quiet}, {0, 21, WithPrefetch(20)}, {0, 1, WithPrefetch(0)}, {0, 3, WithLimit(3)}, {1 << 20, 70, WithPrefetch(maxLeases)}} {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeSubscription{kind: typeGroup, entries: 1000, payload: make([]byte, c.payload)}
			err := s.runFor(t, time.Second, func(ctx context.Context, _ *Delivery) error {
				time.Sleep(2 * DefaultRetryFor)
				return ctx.Err()
			}, c.option, WithStopTimeout(time.Hour))
			if err != nil || s.taken > c.most || s.settled["ack"] != 1 || s.settled["nack"] != s.taken-1 {
				t.Errorf("%v; took %d of at most %d, settled %v", err, s.taken, c.most, s.settled)
			}
		})
	}
}

func TestAcksAreBatchedAndRetriedSingly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		s := &fakeSubscription{kind: typeGroup, entries: 5000, refuse: func(receipt string) error {
			if receipt == "0-1" || receipt == "0-2" && time.Since(begun) < 3*fakeLease {
				return refusal(codes.Unavailable, ReasonNoLeader, no, "")
			}
			return nil
		}}
		err := s.runFor(t, time.Second, succeed, WithBatchSize(100), WithConcurrency(4))
		if err == nil || !strings.Contains(err.Error(), "not confirmed") {
			t.Errorf("got %v, although one ack never succeeded", err)
		}
		if s.settled["ack"] != 4999 || s.acks > 250 || s.late != 0 {
			t.Errorf("settled %v in %d calls; %d leases ended", s.settled, s.acks, s.late)
		}
	})
}

func TestNoBusyLoop(t *testing.T) {
	for _, kind := range []string{typeGroup, typeEventStore} {
		for noBlock, most := range map[bool]int{false: 12, true: 1000} {
			synctest.Test(t, func(t *testing.T) {
				s := &fakeSubscription{kind: kind, noBlock: noBlock}
				if err := s.runFor(t, 10*time.Second, succeed); err != nil || s.reads > most || s.reads < 5 {
					t.Errorf("%s: %v; %d reads, want 5 to %d", kind, err, s.reads, most)
				}
			})
		}
	}
}

func TestFollowCommitsAtItsInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeSubscription{kind: typeEventStore, entries: 25}
		err := s.runFor(t, time.Minute, succeed, WithBatchSize(7))
		if want := []string{"0-10", "0-20", "0-25"}; err != nil || !slices.Equal(s.commits, want) {
			t.Errorf("%v; committed %v, want %v", err, s.commits, want)
		}
	})
}

func TestProductionWarning(t *testing.T) {
	names := []string{"SEALANE_ENV", "GO_ENV", "ENV", "ENVIRONMENT"}
	for _, name := range names {
		t.Setenv(name, "")
	}
	for _, name := range names {
		for value, want := range map[string]int{"production": 1, "PROD": 1, "prd": 1, "staging": 0} {
			t.Setenv(name, value)
			productionWarning = sync.Once{}
			var log strings.Builder
			logger := WithLogger(slog.New(slog.NewTextHandler(&log, nil)))
			synctest.Test(t, func(t *testing.T) {
				s := &fakeSubscription{kind: typeEventStore}
				err := errors.Join(s.runFor(t, time.Second, succeed, logger), s.runFor(t, time.Second, succeed, logger))
				if got := strings.Count(log.String(), "in production"); err != nil || got != want {
					t.Errorf("%s=%s: %v; %d warnings, want %d", name, value, err, got, want)
				}
			})
		}
		t.Setenv(name, "")
	}
}
