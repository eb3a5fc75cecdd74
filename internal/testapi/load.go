package testapi

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
)

// Load submits messages in the background, each of which must be accepted. It is for a cluster that must stay
// available. Under faults that may fail a submit, use the Load of test/robustness.
type Load struct {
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
