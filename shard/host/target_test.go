package host

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// request is one physical request a receiver saw.
type request struct {
	id          string
	event       string
	generation  uint32
	attempt     uint32
	payload     string
	at          time.Time
	node        string
	credentials string
}

func (r request) key() string { return fmt.Sprintf("%s-%d#%d", r.id, r.generation, r.attempt) }

// receiver is a scripted destination.
type receiver struct {
	mu       sync.Mutex
	requests []request
	inside   int // requests being answered
	most     int
	tries    int // attempts to get an idle connection
	dials    int
	dialling int // connects under way
	most2    int
	conns    int // connections held

	latency   time.Duration
	answer    func(n int, d *delivery.Request) delivery.Outcome // nil: published; n counts from 1
	hang      func(n int) bool                                  // until its context ends
	zombie    chan struct{}                                     // hang beyond the context, until closed
	connect   func(n int) error
	dialTime  time.Duration
	dialStuck bool
	idle      int // idle connections

	closedUntil time.Time // until then the receiver has no connection, and accepts none

	beforeGate time.Duration // a connection that is slow to reach its first byte
	quiet      bool
	health     func() error // nil: there is no health check
	healthKind delivery.HealthCheck

	probe  func(n int, id string) delivery.Finding // nil: it cannot be asked; n counts from 1
	rules  policy.Probe
	probes []time.Time
	asking int // probes being answered
	most3  int
}

func (r *receiver) seen() []request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]request(nil), r.requests...)
}

func (r *receiver) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.requests)
}

// peak returns the highest number of concurrent requests, and connecting that of concurrent dials.
func (r *receiver) peak() (requests, connects int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.most, r.most2
}

func (r *receiver) now() (inside int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inside
}

func (r *receiver) set(fn func(r *receiver)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn(r)
}

// receiverSet is every receiver of a rig by target key.
type receiverSet struct {
	mu sync.Mutex
	m  map[string]*receiver
}

func (s *receiverSet) get(key string) *receiver {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m[key]
}

// make returns the receiver of a key, a new one if there is none.
func (s *receiverSet) make(key string) *receiver {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.m[key] == nil {
		s.m[key] = &receiver{latency: time.Millisecond}
	}
	return s.m[key]
}

// carrierFor looks up receivers by target key.
type carrierFor struct {
	node *testNode
	of   *receiverSet
	mu   sync.Mutex
	open int
}

func (c *carrierFor) Target(d *record.Destination, credentials []byte) (delivery.Target, error) {
	r := c.of.get(d.TargetKey)
	if r == nil {
		return nil, &delivery.ConnectError{Class: "SECRET_MISSING", Detail: "no such target", Blocked: true}
	}
	c.mu.Lock()
	c.open++
	c.mu.Unlock()
	if credentials == nil {
		credentials = d.Target
	}
	return &testTarget{c: c, r: r, version: d.Version, credentials: string(credentials)}, nil
}

type testTarget struct {
	delivery.SendOnly
	c           *carrierFor
	r           *receiver
	version     uint64
	credentials string
}

func (t *testTarget) Stats() delivery.Stats { return delivery.Stats{} }

func (t *testTarget) HealthCheck() delivery.HealthCheck {
	if t.r.health == nil {
		return delivery.NoCheck
	}
	return cmp.Or(t.r.healthKind, delivery.DefinedCheck)
}

func (t *testTarget) CheckHealth(context.Context) error { return t.r.health() }

func (t *testTarget) TryConn() (delivery.Conn, bool) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	t.r.tries++
	if t.r.idle == 0 || time.Now().Before(t.r.closedUntil) {
		return nil, false
	}
	t.r.idle--
	t.r.conns++
	return &testConn{t: t}, true
}

func (t *testTarget) Connect(ctx context.Context) (delivery.Conn, error) {
	r := t.r
	r.mu.Lock()
	r.dials++
	r.dialling++
	r.most2 = max(r.most2, r.dialling)
	n, script, took, stuck := r.dials, r.connect, r.dialTime, r.dialStuck
	closed := time.Now().Before(r.closedUntil)
	r.mu.Unlock()
	defer r.set(func(r *receiver) { r.dialling-- })
	if closed {
		return nil, &delivery.ConnectError{Class: "DIAL_REFUSED"}
	}
	if stuck {
		<-ctx.Done()
		return nil, &delivery.ConnectError{Class: "DIAL_TIMEOUT", Detail: "nobody answered"}
	}
	if took > 0 {
		select {
		case <-time.After(took):
		case <-ctx.Done():
			return nil, &delivery.ConnectError{Class: "DIAL_TIMEOUT"}
		}
	}
	if script != nil {
		if err := script(n); err != nil {
			return nil, err
		}
	}
	r.set(func(r *receiver) { r.conns++ })
	return &testConn{t: t}, nil
}

func (t *testTarget) RequestHash(d *delivery.Request) [32]byte {
	return sha256.Sum256([]byte(fmt.Sprintf("%s %d %d %q v%d", d.MessageID, d.Generation, d.Attempt, d.Payload, t.version)))
}

func (t *testTarget) Probes() (policy.Probe, bool) {
	t.r.mu.Lock()
	defer t.r.mu.Unlock()
	return t.r.rules, t.r.probe != nil
}

func (t *testTarget) Probe(ctx context.Context, d *delivery.Request, _ []delivery.UnknownAttempt) delivery.Finding {
	r := t.r
	r.mu.Lock()
	r.probes = append(r.probes, time.Now())
	r.asking++
	r.most3 = max(r.most3, r.asking)
	n, script, latency := len(r.probes), r.probe, r.latency
	r.mu.Unlock()
	defer r.set(func(r *receiver) { r.asking-- })
	select {
	case <-time.After(latency):
	case <-ctx.Done():
		return delivery.Finding{ErrorClass: "TIMEOUT"}
	}
	return script(n, fmt.Sprintf("%s-%d", d.MessageID, d.Generation))
}

func (t *testTarget) Close() {
	t.c.mu.Lock()
	t.c.open--
	t.c.mu.Unlock()
}

type testConn struct {
	delivery.NoResource
	t        *testTarget
	released bool
}

func (c *testConn) Release() {
	c.t.r.set(func(r *receiver) {
		if c.released {
			panic("released twice")
		}
		c.released = true
		r.conns--
		r.idle++
	})
}

func (c *testConn) Send(ctx context.Context, d *delivery.Request, gate delivery.Gate) (o delivery.Outcome) {
	defer func() { o.Evidence.At = time.Now() }()
	if c.t.r.beforeGate > 0 {
		<-time.After(c.t.r.beforeGate)
	}
	if err := gate(); err != nil {
		return delivery.Outcome{SideEffect: policy.NotPublished, Disposition: policy.Fenced, Evidence: delivery.Evidence{
			Rule: "TEST_GATE", Statement: delivery.StatementBefore, Detail: err.Error(),
		}}
	}
	r := c.t.r
	r.mu.Lock()
	if !r.quiet {
		r.requests = append(r.requests, request{d.MessageID, d.EventID, d.Generation, d.Attempt, string(d.Payload), time.Now(), c.t.c.node.name, c.t.credentials})
	}
	n := len(r.requests)
	r.inside++
	r.most = max(r.most, r.inside)
	latency, answer, hang, zombie := r.latency, r.answer, r.hang, r.zombie
	r.mu.Unlock()
	defer r.set(func(r *receiver) { r.inside-- })
	if zombie != nil {
		<-zombie
		return unknown()
	}
	if hang != nil && hang(n) {
		<-ctx.Done()
		return unknown()
	}
	if latency > 0 {
		select {
		case <-time.After(latency):
		case <-ctx.Done():
			return unknown()
		}
	}
	if answer != nil {
		return answer(n, d)
	}
	return published()
}

func published() delivery.Outcome {
	return delivery.Outcome{SideEffect: policy.Published, Disposition: policy.OK, Evidence: delivery.Evidence{Rule: "TEST_OK", Statement: "RECEIVER_ACCEPTED"}}
}

func unknown() delivery.Outcome {
	return delivery.Outcome{SideEffect: policy.Unknown, Disposition: policy.LaneUnavailable, Evidence: delivery.Evidence{Rule: "TEST_TIMEOUT", Statement: delivery.StatementNone}}
}

func refused(d policy.Disposition) delivery.Outcome {
	return delivery.Outcome{SideEffect: policy.NotPublished, Disposition: d, Evidence: delivery.Evidence{
		Rule: "TEST_REFUSED", Statement: "RECEIVER_STATEMENT", ErrorClass: d.String(),
	}}
}
