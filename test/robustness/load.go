package robustness

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testwait"
)

// Stream is one kind of message that a load submits.
type Stream struct {
	Destination string
	Keys        int           // ordering keys, 0 for none
	Sequence    int           // number of messages of one key sent through a client stream at once; 0 for a single submit
	Later       time.Duration // deliver_at lies up to this far ahead, 0 for at once
	Expire      time.Duration // expire_at lies this far ahead, 0 for never
}

// Submitter submits one message. It is a client of the whole cluster, or of one node.
type Submitter interface {
	Submit(context.Context, client.Message) (client.Accepted, error)
}

// Load submits messages with unique keys and known payloads until it is stopped, and records every result.
type Load struct {
	// Pick chooses the Submitter for the next try of a message.
	Pick func(random *rand.Rand) Submitter
	// Streams are submitted in turn.
	Streams []Stream
	// PerSecond is the total rate of all workers; 0 is unlimited.
	PerSecond int
	Workers   int
	// Most is the number of messages to submit; 0 is unlimited.
	Most uint64
	Seed uint64
	// Reorders is set while a node of 0.7 or 0.8 runs. Such a node can reorder the items of one call during a leadership
	// change (docs/reference/guarantees.md), so those items are recorded as if they had been submitted separately.
	Reorders atomic.Bool

	next     atomic.Uint64
	maybe    atomic.Uint64 // submits that ended without a verdict, most of which were repeated
	failed   atomic.Uint64 // client calls that were refused or ended without a verdict
	mu       sync.Mutex
	done     []audit.Submitted
	recent   []int    // indexes into done of accepted ones, for readers
	conflict []string // violations: two IDs for one idempotency key
	failures []string // the first few of the failed calls
	wg       sync.WaitGroup
}

// Run starts the workers. They stop when ctx ends or everything is submitted. A submit in progress continues until it
// has a verdict or giveUp ends.
func (l *Load) Run(ctx, giveUp context.Context) {
	pace := make(chan struct{})
	if l.PerSecond == 0 {
		close(pace)
	} else {
		l.wg.Go(func() { l.tick(ctx, pace) })
	}
	for w := range l.Workers {
		random := rand.New(rand.NewPCG(l.Seed, uint64(w)+10))
		l.wg.Go(func() {
			for {
				select {
				case <-pace:
				case <-ctx.Done():
				}
				n := l.next.Add(1)
				if ctx.Err() != nil || l.Most > 0 && n > l.Most {
					return
				}
				l.one(giveUp, random, n)
			}
		})
	}
}

// tick paces the workers. Ticks that are missed while all workers are busy are dropped.
func (l *Load) tick(ctx context.Context, pace chan<- struct{}) {
	every := time.NewTicker(10 * time.Millisecond)
	defer every.Stop()
	owed, last := 0.0, time.Now()
	for ctx.Err() == nil {
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		owed = min(owed+now.Sub(last).Seconds()*float64(l.PerSecond), float64(l.PerSecond))
		last = now
		for ; owed >= 1; owed-- {
			select {
			case pace <- struct{}{}:
				continue
			default:
			}
			break
		}
	}
}

// Wait waits for the workers.
func (l *Load) Wait() { l.wg.Wait() }

// Submitted returns everything that has an answer, in the order of the answers.
func (l *Load) Submitted() []audit.Submitted {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]audit.Submitted(nil), l.done...)
}

// Recent picks one of the last accepted messages; ok is false while there is none.
func (l *Load) Recent(random *rand.Rand) (s audit.Submitted, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.recent)
	if n == 0 {
		return s, false
	}
	from := 0
	if random.IntN(4) > 0 {
		from = max(0, n-200)
	}
	return l.done[l.recent[from+random.IntN(n-from)]], true
}

func (l *Load) one(giveUp context.Context, random *rand.Rand, n uint64) {
	stream := l.Streams[n%uint64(len(l.Streams))]
	if stream.Sequence > 0 {
		if s, ok := l.Pick(random).(streamer); ok {
			l.sequence(giveUp, s, random, stream, n)
			return
		}
	}
	m, s := l.message(random, stream, n)
	l.submit(giveUp, random, m, &s)
	l.keep(s)
	if s.Verdict == audit.WasAccepted && random.IntN(50) == 0 {
		l.again(giveUp, random, m, s)
	}
}

// message makes the load's nth message and its record.
func (l *Load) message(random *rand.Rand, stream Stream, n uint64) (client.Message, audit.Submitted) {
	payload := []byte(fmt.Sprintf(`{"n": %d,  "n": "again & <again>"}`, n))
	m := client.Message{
		Destination: stream.Destination, Payload: payload, ContentType: "application/json", IdempotencyKey: fmt.Sprintf("key-%d-%d", l.Seed, n),
	}
	s := audit.Submitted{Key: m.IdempotencyKey, Destination: m.Destination, Payload: sha256.Sum256(payload), Began: time.Now()}
	m.SubmitBy = s.Began.Add(10 * time.Minute)
	if stream.Keys > 0 {
		m.OrderingKey = fmt.Sprintf("order-%d", random.IntN(stream.Keys))
		s.OrderingKey = m.OrderingKey
	}
	if stream.Later > 0 {
		m.DeliverAt = s.Began.Add(rand.N(stream.Later))
		s.DeliverAt = m.DeliverAt
	}
	if stream.Expire > 0 {
		m.ExpireAt = s.Began.Add(stream.Expire)
	}
	return m, s
}

// submit retries until there is a verdict. It abandons some submits without one, as a client that crashes would.
func (l *Load) submit(giveUp context.Context, random *rand.Rand, m client.Message, s *audit.Submitted) {
	maybe := false
	for {
		a, err := l.Pick(random).Submit(giveUp, m)
		s.Ended = time.Now()
		if err == nil {
			s.Verdict, s.MessageID, s.Position = audit.WasAccepted, a.MessageID, a.Position
			return
		}
		if !expiredOnTheWay(m, err) {
			l.fail(err)
		}
		s.Why = err.Error()
		var unknown *client.MaybeAcceptedError
		if !errors.As(err, &unknown) && !maybe {
			s.Verdict = audit.WasNotAccepted
			return
		}
		// A later refusal says nothing about the earlier try, so the verdict stays open until a try is accepted.
		maybe, s.Verdict = true, audit.MaybeAccepted
		l.maybe.Add(1)
		if random.IntN(3) == 0 || !testwait.Sleep(giveUp, 10*time.Millisecond) {
			return
		}
	}
}

// expiredOnTheWay reports whether a message was refused because its own short life ended before it reached a leader. That
// is the right answer on a slow machine, and the audit still requires that such a message is not in the ledger.
func expiredOnTheWay(m client.Message, err error) bool {
	refused, ok := errors.AsType[*client.NotAcceptedError](err)
	return ok && refused.Refusal.Reason == client.ReasonInvalidDeliveryWindow &&
		!m.ExpireAt.IsZero() && time.Now().After(m.ExpireAt)
}

func (l *Load) fail(err error) {
	l.failed.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.failures) < 10 {
		l.failures = append(l.failures, fmt.Sprintf("%s %v", time.Now().Format("15:04:05.000"), err))
	}
}

// Failures are the first few calls that did not end in acceptance.
func (l *Load) Failures() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.failures...)
}

// again resubmits an accepted message. The response must name the same message.
func (l *Load) again(giveUp context.Context, random *rand.Rand, m client.Message, s audit.Submitted) {
	a, err := l.Pick(random).Submit(giveUp, m)
	if err != nil || a.MessageID == s.MessageID {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conflict = append(l.conflict, fmt.Sprintf("%s: %s and %s", s.Key, s.MessageID, a.MessageID))
}

func (l *Load) keep(s audit.Submitted) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.Verdict == audit.WasAccepted {
		l.recent = append(l.recent, len(l.done))
	}
	l.done = append(l.done, s)
}
