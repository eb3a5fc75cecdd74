package client

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestRetryHintIsHonored(t *testing.T) {
	const hint = 5 * time.Second
	full, err := status.Convert(refusal(codes.Unavailable, ReasonQueueFull, no, "")).
		WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(hint)})
	must(t, err)
	for _, streaming := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode()
			n.verdict = func(_ *sealanev1.SubmitRequest, nth int) (bool, error) {
				if nth == 1 {
					return false, full.Err()
				}
				return true, nil
			}
			c, m, began := testClient(Options{}, n), Message{Destination: "d"}, time.Now()
			check := func(_ Accepted, err error) {
				if waited := time.Since(began); err != nil || waited < hint || waited > 2*hint {
					t.Errorf("streaming %v: answered after %v with a hint of %v: %v", streaming, waited, hint, err)
				}
			}
			if !streaming {
				check(c.Submit(t.Context(), m))
				return
			}
			s := c.Stream(t.Context())
			defer s.Close()
			must(t, s.Submit(m, check))
		})
	}
}
