package client

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Nodes refuse items, lose answers and break calls at random. Each key is still accepted whole and in order.
func TestRetriesKeepTheOrderOfAKey(t *testing.T) {
	const messages = 600
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			nodes := newNodes(1 + int(seed%3))
			for i, n := range nodes {
				random := rand.New(rand.NewPCG(seed, uint64(i)))
				n.breakOff = func(int) bool { return random.IntN(200) == 0 }
				n.verdict = func(*sealanev1.SubmitRequest, int) (bool, error) {
					switch random.IntN(60) {
					case 0:
						return false, refusal(codes.Unavailable, "QUEUE_FULL", no, "")
					case 1:
						return random.IntN(2) == 0, refusal(codes.Unavailable, "MAYBE_ACCEPTED", sealanev1.Acceptance_MAYBE_ACCEPTED, "")
					}
					return true, nil
				}
			}
			cl := testClient(Options{Static: true, StreamWindow: 64, RetryFor: 10 * time.Minute}, nodes...)
			defer settle(t, cl)
			s := cl.Stream(t.Context())
			for i := range messages {
				m := Message{Destination: "d", OrderingKey: fmt.Sprint(i % 3), IdempotencyKey: fmt.Sprintf("%d/%06d", i%3, i)}
				err := s.Submit(m, func(_ Accepted, err error) {
					if err != nil {
						t.Errorf("seed %d: %s: %v", seed, m.IdempotencyKey, err)
					}
				})
				must(t, err)
			}
			s.Close()
			last := map[string]string{}
			for _, name := range nodes[0].log {
				key, _, _ := strings.Cut(name, "/")
				if name < last[key] {
					t.Fatalf("seed %d: %s was accepted after %s", seed, name, last[key])
				}
				last[key] = name
			}
			if len(nodes[0].log) != messages || len(s.orders) != 0 {
				t.Errorf("seed %d: %d accepted, %d keys left", seed, len(nodes[0].log), len(s.orders))
			}
		})
	}
}

// Messages that wait behind the first of their key end with it, and not one retry period after another.
func TestWaitingMessagesOfAKeyGiveUpTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.down = true
		cl := testClient(Options{RetryFor: time.Minute}, n)
		defer settle(t, cl)
		s := cl.Stream(t.Context())
		began, failed := time.Now(), 0
		for range 100 {
			err := s.Submit(Message{Destination: "d", OrderingKey: "k"}, func(_ Accepted, err error) {
				if err != nil {
					failed++
				}
			})
			must(t, err)
		}
		s.Close()
		if took := time.Since(began); failed != 100 || took > 2*time.Minute {
			t.Errorf("%d failed after %s", failed, took)
		}
	})
}
