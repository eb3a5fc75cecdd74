package whole

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/audit"
)

// What a receiver does with a request that reached it.
type reaction uint8

const (
	takes     reaction = iota // accepts it and responds with success
	mute                      // accepts it, and the answer is lost
	swallows                  // drops it without a response
	lies                      // accepts it but responds with 500
	liesBusy                  // accepts it but responds with 503 and Retry-After
	redirects                 // accepts it and responds with 303
	retryable                 // refuses it for now (500)
	throttles                 // asks the sender to slow down (429 with Retry-After)
	refuses                   // refuses it permanently (400)
)

func (r reaction) took() bool { return r <= mute || r == lies || r == liesBusy || r == redirects }

// temper is how one receiver behaves: the per-mille share of each reaction. The remaining requests are accepted.
type temper struct {
	shares  map[reaction]int
	latency time.Duration // responses take between 10% and 100% of this
	down    int           // per mille of attempts to connect that fail
}

var order = []reaction{mute, swallows, lies, liesBusy, redirects, retryable, throttles, refuses}

// tempers maps the first word of a destination's name to its receiver's behaviour.
var tempers = map[string]temper{
	"good":  {latency: 10 * time.Millisecond},
	"quick": {latency: time.Millisecond},
	"slow":  {latency: 2500 * time.Millisecond}, // some beyond the timeout of 2 s
	"drop":  {latency: 50 * time.Millisecond, shares: map[reaction]int{mute: 200, swallows: 200}},
	"lying": {latency: 20 * time.Millisecond, shares: map[reaction]int{lies: 190, liesBusy: 30, redirects: 30, retryable: 100}},
	"sour":  {latency: 20 * time.Millisecond, shares: map[reaction]int{retryable: 250, throttles: 30, refuses: 150}, down: 200},
}

// request is what a receiver saw.
type request struct {
	message    string
	event      string
	generation uint32
	stableID   bool
	attempt    uint32
	dest       string
	payload    [32]byte
	hash       [32]byte
	node       string
	boot       int
	at         time.Time
	reaction   reaction
}

func (r *request) name() string {
	return fmt.Sprintf("%s-%d attempt %d", r.message, r.generation, r.attempt)
}

// statuses maps each reaction that sends a response to its HTTP status.
var statuses = map[reaction]int{takes: 200, lies: 500, liesBusy: 503, redirects: 303, retryable: 500, throttles: 429, refuses: 400}

func (r *request) forAudit() audit.Request {
	id := r.message
	if !r.stableID {
		id = fmt.Sprint(id, "-", r.generation)
	}
	return audit.Request{
		ID: id, Generation: r.generation, Attempt: r.attempt, Payload: r.payload, At: r.at,
		Took: r.reaction.took(), Status: statuses[r.reaction],
		Sender: &audit.Sender{Node: r.node, EventID: r.event, RequestHash: r.hash},
	}
}

// receivers simulate the endpoints of all destinations. They are outside the cluster and survive every fault.
type receivers struct {
	mu     sync.Mutex
	random *rand.Rand
	calm   bool
	broken bool // the receivers named "flaky" refuse connections
	seen   []request
	flying int           // requests that were sent and have not arrived
	stalls time.Duration // how long a send may stall before its gate
	run    *Run

	failedConnects map[string]uint64 // by destination
	open           map[string]uint32 // by destination, the requests whose senders wait for an answer

	throttleThrough uint32 // the first message that a good receiver sees is throttled through this attempt
	throttled       string // that message

	undecided atomic.Bool // no answer to a probe is conclusive
}

func newReceivers(run *Run, seed uint64) *receivers {
	return &receivers{
		random: rand.New(rand.NewPCG(seed, 0xde57)), run: run,
		failedConnects: map[string]uint64{}, open: map[string]uint32{},
	}
}

// settle makes every receiver healthy from now on.
func (r *receivers) settle() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calm, r.stalls = true, 0
}

func (r *receivers) setBroken(broken bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broken = broken
}

func (r *receivers) requests() []request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]request(nil), r.seen...)
}

func (r *receivers) failedDials() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.failedConnects)
}

func (r *receivers) temper(dest string) temper {
	if strings.HasPrefix(dest, "flaky") {
		if r.broken {
			return temper{latency: time.Millisecond, down: 1000}
		}
		return tempers["good"]
	}
	if r.calm {
		return tempers["good"]
	}
	word, _, _ := strings.Cut(dest, "-")
	return tempers[word]
}

// carrier connects one process to the receivers. Once the process is killed, it sends nothing.
type carrier struct {
	r      *receivers
	node   string
	boot   int
	killed chan struct{}
	once   sync.Once
}

func (r *receivers) carrier(node string, boot int) *carrier {
	return &carrier{r: r, node: node, boot: boot, killed: make(chan struct{})}
}

// kill stops the process from sending.
func (c *carrier) kill() {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	c.once.Do(func() { close(c.killed) })
}

func (c *carrier) dead() bool {
	select {
	case <-c.killed:
		return true
	default:
		return false
	}
}

// Target implements host.Carrier.
func (c *carrier) Target(d *record.Destination, _ []byte) (delivery.Target, error) {
	return &target{c: c, dest: d.Name, timeout: d.Timeout, limit: cmp.Or(d.Limits.MaxInFlight, host.DefaultMaxInFlight)}, nil
}

type target struct {
	delivery.SendOnly
	c       *carrier
	dest    string
	timeout time.Duration
	limit   uint32 // max_in_flight
}

// TryConn mostly has an idle connection to a receiver that is up. A message is then admitted as it is made.
func (t *target) TryConn() (delivery.Conn, bool) {
	r := t.c.r
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.random.IntN(4) == 0 || r.random.IntN(1000) < r.temper(t.dest).down {
		return nil, false
	}
	return &hand{t: t}, true
}

func (t *target) Close() {}

func (t *target) Stats() delivery.Stats { return delivery.Stats{} }

func (t *target) RequestHash(d *delivery.Request) [32]byte { return requestHash(t.dest, d) }

func requestHash(dest string, d *delivery.Request) [32]byte {
	b := append([]byte(dest+"\x00"+d.MessageID), 0)
	b = binary.BigEndian.AppendUint32(b, d.Generation)
	return sha256.Sum256(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(d.Payload))) // payloads may be large
}

// Connect takes a moment, and fails where the receiver is down.
func (t *target) Connect(ctx context.Context) (delivery.Conn, error) {
	conn, err := t.connect(ctx)
	if err != nil {
		t.c.r.mu.Lock()
		defer t.c.r.mu.Unlock()
		t.c.r.failedConnects[t.dest]++
	}
	return conn, err
}

func (t *target) connect(ctx context.Context) (delivery.Conn, error) {
	r := t.c.r
	r.mu.Lock()
	wait := time.Duration(r.random.IntN(5_000)) * time.Microsecond
	down := r.random.IntN(1000) < r.temper(t.dest).down
	r.mu.Unlock()
	if err := rest(ctx, wait); err != nil || t.c.dead() {
		return nil, &delivery.ConnectError{Class: "CANCELLED", Detail: "the process ends"}
	}
	if down {
		return nil, &delivery.ConnectError{Class: "DIAL_REFUSED", Detail: "the receiver is down"}
	}
	return &hand{t: t}, nil
}

// rest waits for a while or the end of the context.
func rest(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

type hand struct {
	delivery.NoResource
	t *target
	// reserved says that the connection was taken before the attempt's admission, which records its checkpoint.
	reserved bool
}

func (h *hand) Release() {}

func (h *hand) Checkpoint(*delivery.Request) string {
	h.reserved = true
	return ""
}

// sentAhead counts the requests whose attempts were committed early.
const sentAhead = "sent ahead"

// begin checks a new request against max_in_flight. It counts until end is called.
func (t *target) begin() (end func()) {
	r := t.c.r
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open[t.dest]++; r.open[t.dest] > t.limit {
		r.run.problem("%s has %d requests at once, the last from %s", t.dest, r.open[t.dest], t.c.node)
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.open[t.dest]--
	}
}

// Send checks the send gate and sends the request. The request arrives later, even if the process dies meanwhile.
func (h *hand) Send(ctx context.Context, d *delivery.Request, gate delivery.Gate) delivery.Outcome {
	t, r := h.t, h.t.c.r
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	if rest(ctx, r.stallOf()) != nil {
		return outcome(policy.NotPublished, policy.LaneUnavailable, "HTTP_H1", "BEFORE_OWNERSHIP", "TIMEOUT", 0)
	}
	if err := gate(); err != nil {
		return outcome(policy.NotPublished, policy.Fenced, "HTTP_GATE", "BEFORE_OWNERSHIP", "SEND_GATE", 0)
	}
	answer := make(chan delivery.Outcome, 1)
	r.mu.Lock()
	if t.c.dead() {
		r.mu.Unlock()
		return outcome(policy.Unknown, policy.MessageRetriable, "HTTP_H3", "NONE", "CANCELLED", 0)
	}
	r.flying++
	travel := time.Duration(r.random.IntN(3_000)) * time.Microsecond
	if r.random.IntN(20) == 0 {
		travel *= 300 // late bytes, up to 0.9 s
	}
	r.mu.Unlock()
	defer t.begin()()
	if !h.reserved {
		r.run.count(sentAhead)
	}
	req := request{
		message: d.MessageID, generation: d.Generation, attempt: d.Attempt, dest: t.dest, payload: sha256.Sum256(d.Payload),
		stableID: d.StableID, event: d.EventID, hash: requestHash(t.dest, d), node: t.c.node, boot: t.c.boot,
	}
	r.run.background.Go(func() { r.arrive(req, travel, answer) })
	select {
	case o := <-answer:
		return o
	case <-ctx.Done():
		return outcome(policy.Unknown, policy.MessageRetriable, "HTTP_H3", "NONE", "TIMEOUT", 0)
	case <-t.c.killed:
		return outcome(policy.Unknown, policy.MessageRetriable, "HTTP_H3", "NONE", "CANCELLED", 0)
	}
}

// arrive records a request and answers it.
func (r *receivers) arrive(req request, travel time.Duration, answer chan<- delivery.Outcome) {
	time.Sleep(travel)
	r.mu.Lock()
	m := r.temper(req.dest)
	n := r.random.IntN(1000)
	for _, kind := range order {
		if n < m.shares[kind] {
			req.reaction = kind
			break
		}
		n -= m.shares[kind]
	}
	if r.throttled == "" && strings.HasPrefix(req.dest, "good") {
		r.throttled = req.message
	}
	if req.message == r.throttled && req.attempt <= r.throttleThrough {
		req.reaction = throttles
		if req.attempt == audit.FirstKept+1 { // the ledger omits this attempt
			req.reaction = liesBusy
		}
	}
	if statuses[req.reaction] >= 300 && req.reaction.took() && r.run.held.Load() {
		req.reaction = retryable // an older apply version takes an error for proof
	}
	think := m.latency/10 + time.Duration(r.random.Int64N(int64(m.latency)))
	req.at = time.Now()
	r.seen = append(r.seen, req)
	r.flying--
	r.mu.Unlock()
	r.run.t.Note("receiver", "%s saw %s from %s/%d, reaction %d", req.dest, req.name(), req.node, req.boot, req.reaction)
	time.Sleep(think)
	switch req.reaction {
	case takes:
		answer <- outcome(policy.Published, policy.OK, "HTTP_H4", "RECEIVER_ACCEPTED", "", 200)
	case lies, retryable:
		answer <- outcome(policy.NotPublished, policy.MessageRetriable, "HTTP_H16", "RECEIVER_STATEMENT", "HTTP_500", 500)
	case redirects:
		answer <- outcome(policy.NotPublished, policy.LaneUnavailable, "HTTP_H7", "RECEIVER_STATEMENT", "HTTP_303", 303)
	case throttles, liesBusy:
		status := statuses[req.reaction]
		class := fmt.Sprint("HTTP_", status)
		o := outcome(policy.NotPublished, policy.LaneThrottled, "HTTP_H15", "RECEIVER_STATEMENT", class, status)
		o.RetryAfter, o.HasRetryAfter = 500*time.Millisecond, true
		answer <- o
	case refuses:
		answer <- outcome(policy.NotPublished, policy.MessagePermanent, "HTTP_H8", "RECEIVER_STATEMENT", "HTTP_400", 400)
	case mute, swallows:
		answer <- outcome(policy.Unknown, policy.MessageRetriable, "HTTP_H3", "NONE", "CONNECTION_LOST", 0)
	}
}

func outcome(
	side policy.SideEffect, disposition policy.Disposition, rule, statement, class string, status int,
) delivery.Outcome {
	return delivery.Outcome{SideEffect: side, Disposition: disposition, Evidence: delivery.Evidence{
		Rule: rule, Statement: statement, ErrorClass: class, Status: status, At: time.Now(),
	}}
}

// stall makes sends stall before their gates, each for up to d.
func (r *receivers) stall(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stalls = d
}

func (r *receivers) stallOf() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stalls == 0 || r.random.IntN(4) > 0 {
		return 0
	}
	return time.Duration(r.random.Int64N(int64(r.stalls)))
}
