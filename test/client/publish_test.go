package client_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	. "github.com/sealane/sealane/client"
)

// lossyClient replaces each success of a method with the code that lose returns, unless that is OK.
func (r *realStream) lossyClient(lossy string, lose func() codes.Code) *Client {
	intercept := func(
		ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		err := call(ctx, method, req, reply, cc, o...)
		if err == nil && method == lossy {
			return status.Error(lose(), "the response was lost")
		}
		return err
	}
	c, err := Dial(r.addr, Options{DialOptions: []grpc.DialOption{grpc.WithUnaryInterceptor(intercept)}})
	must(r.t, err)
	r.t.Cleanup(func() { must(r.t, c.Close()) })
	return c
}

func TestPublishAnswers(t *testing.T) {
	// The window is shorter than the default submit_by, which the client has to notice.
	r := newRealStream(t, &sealanev1.Stream{IdempotencyWindow: durationpb.New(2 * time.Minute)}, &sealanev1.Subscription{})
	var failNext atomic.Uint32 // the code that replaces the next success
	c := r.lossyClient(sealanev1.StreamService_Publish_FullMethodName, func() codes.Code { return codes.Code(failNext.Swap(0)) })

	failNext.Store(uint32(codes.Unavailable))
	if p, err := c.Publish(r.ctx, Entry{Stream: "orders"}); err != nil || p.EntryID != "0-1" || !p.Deduplicated {
		t.Fatalf("after a lost response: %+v, %v", p, err)
	}
	failNext.Store(uint32(codes.Unauthenticated))
	_, err := c.Publish(r.ctx, Entry{Stream: "orders"})
	maybe, ok := errors.AsType[*MaybeAcceptedError](err)
	if !ok {
		t.Fatalf("without a verdict: %v", err)
	}

	results, err := r.PublishBatch(r.ctx, []Entry{
		{Stream: "orders", IdempotencyKey: maybe.IdempotencyKey},
		{Stream: "orders"},
		{Stream: "unknown"},
		{Stream: "orders", IdempotencyKey: maybe.IdempotencyKey, Payload: []byte("other")},
		{Stream: "orders", OrderingKey: "\xff"},
	})
	if results[0].EntryID != "0-2" || results[1].EntryID != "0-3" || err != results[2].Err {
		t.Errorf("got %+v, %v", results, err)
	}
	cancelled, cancel := context.WithCancel(r.ctx)
	cancel()
	_, err = r.PublishBatch(cancelled, []Entry{{Stream: "orders"}})
	for reason, err := range map[string]error{
		"INVALID_REQUEST": results[4].Err, "STREAM_NOT_FOUND": results[2].Err, "IDEMPOTENCY_CONFLICT": results[3].Err, "": err,
	} {
		if _, ok := errors.AsType[*NotAcceptedError](err); !ok || reasonOf(err) != reason {
			t.Errorf("got %v, want not accepted with the reason %q", err, reason)
		}
	}
}
