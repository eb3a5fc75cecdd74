package testapi

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// Load submits messages in the background, each of which must be accepted. It is for a cluster that must stay
// available. Under faults that may fail a submit, use the Load of test/robustness.
type Load struct {
	// MayFail lets submits fail, for a cluster that is being stopped. Set it before Add.
	MayFail bool

	t       testing.TB
	pause   time.Duration
	stopped atomic.Bool
	workers sync.WaitGroup

	mu   sync.Mutex
	sent []Sent
}

// Sent is an accepted message of a Load. Its payload is its key.
type Sent struct {
	client.Accepted
	Destination, Key string
	Began, Ended     time.Time
}

// NewLoad returns a load without workers. Each worker pauses between its submits.
func NewLoad(t testing.TB, pause time.Duration) *Load {
	l := &Load{t: t, pause: pause}
	t.Cleanup(func() { l.Stop() })
	return l
}

// Add starts a worker, which submits at least once.
func (l *Load) Add(c *client.Client, destination string) {
	l.workers.Go(func() {
		for l.submit(c, destination) && !l.stopped.Load() {
			time.Sleep(l.pause)
		}
	})
}

func (l *Load) submit(c *client.Client, destination string) (ok bool) {
	key, began := client.NewKey(), time.Now()
	message := client.Message{Destination: destination, IdempotencyKey: key, Payload: []byte(key)}
	accepted, err := c.Submit(l.t.Context(), message)
	if err != nil {
		if l.MayFail {
			return true
		}
		if l.t.Context().Err() == nil {
			l.t.Errorf("submit %s to %s: %v", key, destination, err)
		}
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, Sent{accepted, destination, key, began, time.Now()})
	return true
}

// Count returns the number of accepted messages so far.
func (l *Load) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.sent)
}

// Stop waits for the submits in progress, and returns all messages in the order of their acceptance.
func (l *Load) Stop() []Sent {
	l.stopped.Store(true)
	l.workers.Wait()
	return l.sent
}

// AwaitSettled waits until each message of a load is delivered or uncertain. It returns how many of them have had an
// UNKNOWN outcome, even if a later report has corrected it.
func (c Caller) AwaitSettled(sent []Sent) (unknown int) {
	c.t.Helper()
	settled := func(m *sealanev1.Message) bool {
		return m.State == sealanev1.GenerationState_DELIVERED || m.State == sealanev1.GenerationState_UNCERTAIN
	}
	wasUnknown := func(a *sealanev1.Attempt) bool {
		return a.GetOutcome().GetSideEffect() == sealanev1.SideEffect_UNKNOWN
	}
	for _, s := range sent {
		m := await(c.t, "the message is settled", func() *sealanev1.Message { return c.Message(s.MessageID) }, settled)
		if slices.ContainsFunc(m.Generations[0].Attempts, wasUnknown) {
			unknown++
		}
	}
	return unknown
}
