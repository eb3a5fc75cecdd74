package client_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	. "github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testwait"
)

// The lease is so long that only a release or a seek lets another owner in.
func newRealProjection(t *testing.T, partitions uint32) *realStream {
	return newRealStream(t, &sealanev1.Stream{Partitions: partitions}, &sealanev1.Subscription{
		Type: "event_store", TickInterval: new(0.05), Lease: durationpb.New(time.Hour),
		EventTypes: []string{"order.*"},
	})
}

func TestFollowStopsAtAFailingEntry(t *testing.T) {
	r := newRealProjection(t, 1)
	r.publish(5, 0)
	broken := refusal(t, codes.FailedPrecondition, "NOT_OWNER") // as if from a call that the handler made itself
	answers := map[string]error{"0-2": Skip(broken), "0-4": broken}
	var got []string
	handler := func(_ context.Context, d *Delivery) error {
		got = append(got, d.EntryId)
		return answers[d.EntryId]
	}
	err := r.Follow(r.ctx, "sub", handler, quiet)
	if at, ok := errors.AsType[*HandlerError](err); !ok || at.EntryID != "0-4" || !errors.Is(err, broken) {
		t.Fatalf("got %v", err)
	}
	clear(answers)
	must(t, r.Follow(r.ctx, "sub", handler, WithLimit(2)))
	if want := []string{"0-1", "0-2", "0-3", "0-4", "0-4", "0-5"}; !slices.Equal(got, want) {
		t.Errorf("handled %v, want %v", got, want)
	}
}

func TestFollowOwnership(t *testing.T) {
	r := newRealProjection(t, 3)
	var handled atomic.Int64
	count := func(context.Context, *Delivery) error {
		handled.Add(1)
		return nil
	}
	caughtUp := func(n int64) func() bool {
		return func() bool { return handled.Load() == n && r.status().GetStatus() == "ok" }
	}
	r.publish(25, 0)
	_, err := r.Publish(r.ctx, Entry{Stream: "orders", EventType: "filtered"})
	must(t, err)
	stop, first := r.start(r.Follow, count)
	testwait.Until(t, "an idle owner commits the filtered tail", caughtUp(25))

	testapi.New(t, r.Client).Begin(NewKey(), `"seek": {"subscription": "sub", "to": "beginning"}`)
	// The partitions move one after another, and each move may repeat what was not committed.
	testwait.Until(t, "the owner follows the seek", func() bool { return handled.Load() >= 50 && r.status().GetStatus() == "ok" })

	if err := r.Follow(r.ctx, "sub", count); reasonOf(err) != "ALREADY_OWNED" {
		t.Fatalf("a second owner got %v", err)
	}
	stopSecond, second := r.start(r.Follow, count, WithStandby())
	stop()
	must(t, first())
	handled.Store(0)
	r.publish(1, 0)
	testwait.Until(t, "the standby takes over", caughtUp(1))
	stopSecond()
	must(t, second())
}
