// Package testreceiver is the webhook receiver of the tests. It records each request before it answers, and a script
// chooses the answer. It runs in the test's process, so it survives every kill of a node, and it works alike on sockets
// and on a simulated network.
//
// It judges nothing: package audit compares its record with the ledger. Read receiver.go first.
package testreceiver

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/sealane/sealane/test/support/testwait"
)

// Request is a request that arrived whole.
type Request struct {
	ID      string // the webhook ID
	Attempt int
	Method  string
	Path    string
	Query   string
	Header  http.Header
	Body    []byte
	Hash    [32]byte // SHA-256 of the body
	At      time.Time
	Answer  int // a status, or a constant such as Dropped

	Generation int // 0 for a message's first
}

// Took reports whether the request took effect, whatever the sender learned.
func (q Request) Took() bool { return q.Answer >= 200 && q.Answer <= 299 || q.Answer <= Late }

// SignedBy returns an error unless exactly these secrets have signed the request, as Standard Webhooks.
func (q Request) SignedBy(secrets ...string) error {
	if got := strings.Fields(q.Header.Get("Webhook-Signature")); len(got) != len(secrets) {
		return fmt.Errorf("%q has %d signatures, want %d", q.Body, len(got), len(secrets))
	}
	for i, secret := range secrets {
		verifier, err := standardwebhooks.NewWebhook(secret)
		if err == nil {
			err = verifier.Verify(q.Body, q.Header)
		}
		if err != nil {
			return fmt.Errorf("%q with secret %d: %w", q.Body, i, err)
		}
	}
	return nil
}

// Receiver is an http.Handler. Use Start, or serve one from New.
type Receiver struct {
	// URL is where Start serves the receiver.
	URL string

	delay atomic.Int64

	mu       sync.Mutex
	script   Script
	harmless Script        // answers the harmless requests
	changed  chan struct{} // closed when the script is replaced
	keep     func(*Request) bool
	count    int
	requests []Request
}

// New returns a receiver that answers by a script. Without a script it accepts every request.
func New(script Script) *Receiver {
	return &Receiver{script: script, harmless: Always(http.StatusMethodNotAllowed), changed: make(chan struct{})}
}

// Start serves a new receiver until the test ends: on the nodes' network for a testnode.T, and otherwise on loopback.
func Start(t testing.TB, script Script) *Receiver {
	r := New(script)
	var server *httptest.Server
	if network, ok := t.(interface {
		NewServer(http.Handler) *httptest.Server
	}); ok {
		server = network.NewServer(r)
	} else {
		server = httptest.NewServer(r)
		t.Cleanup(server.Close)
	}
	t.Cleanup(server.CloseClientConnections) // Close would wait for a request that hangs
	r.URL = server.URL
	return r
}

// Address returns the host and port of URL.
func (r *Receiver) Address() string { return strings.TrimPrefix(r.URL, "http://") }

// SetScript replaces the script, and answers the requests that wait as Late.
func (r *Receiver) SetScript(script Script) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.script = script
	close(r.changed)
	r.changed = make(chan struct{})
}

// SetHarmless replaces the script for the OPTIONS requests that precede a trial, which are otherwise refused, as most
// frameworks do. Such requests are neither recorded nor counted. One that a receiver could take for a message is.
func (r *Receiver) SetHarmless(script Script) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.harmless = script
}

// Keep limits the record of a large load to the requests for which keep is true. The function may also clear fields, as
// OnlyHashes does. Every request is still counted.
func (r *Receiver) Keep(keep func(*Request) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keep = keep
}

// Nothing is for Keep: the receiver only counts.
func Nothing(*Request) bool { return false }

// OnlyHashes is for Keep: the receiver records every request, without its header and body.
func OnlyHashes(q *Request) bool {
	q.Header = nil
	q.Body = nil
	return true
}

func (r *Receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	answer, changed := r.record(read(req))
	time.Sleep(time.Duration(r.delay.Load()))
	respond(w, req, answer, changed)
}

// Delay makes every answer from now on take this long.
func (r *Receiver) Delay(d time.Duration) { r.delay.Store(int64(d)) }

// Record records a request that another handler answers, such as with a body. That handler can read the request again.
func (r *Receiver) Record(req *http.Request) {
	q := read(req)
	r.record(q)
	req.Body = io.NopCloser(bytes.NewReader(q.Body))
}

func read(req *http.Request) Request {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // a request that is cut short has no effect, so it must not get a 200
	}
	attempt, _ := strconv.Atoi(req.Header.Get("Sealane-Attempt")) // a probe has none
	generation, _ := strconv.Atoi(req.Header.Get("Sealane-Generation"))
	return Request{
		ID: req.Header.Get("Idempotency-Key"), Attempt: attempt, Generation: generation,
		Method: req.Method, Path: req.URL.Path, Query: req.URL.RawQuery,
		Header: req.Header, Body: body, Hash: sha256.Sum256(body),
	}
}

// record chooses the answer and records the request in one step, so that the record is in the order of time.
func (r *Receiver) record(q Request) (answer int, scriptChanged <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q.At = time.Now()
	if q.Method == http.MethodOptions && len(q.Body) == 0 && q.ID == "" && q.Header.Get("Webhook-Signature") == "" {
		return r.harmless(q), r.changed
	}
	q.Answer = http.StatusOK
	if r.script != nil {
		q.Answer = r.script(q)
	}
	r.count++
	if r.keep == nil || r.keep(&q) {
		r.requests = append(r.requests, q)
	}
	return q.Answer, r.changed
}

// Count returns the number of requests so far, recorded or not.
func (r *Receiver) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.count
}

// Requests returns the record so far, oldest first. The caller must not change it.
func (r *Receiver) Requests() []Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.requests)
}

// Last returns the newest recorded request. There must be one.
func (r *Receiver) Last() Request {
	requests := r.Requests()
	return requests[len(requests)-1]
}

// Matching returns the recorded requests that meet a condition.
func (r *Receiver) Matching(condition func(Request) bool) (matching []Request) {
	for _, q := range r.Requests() {
		if condition(q) {
			matching = append(matching, q)
		}
	}
	return matching
}

// Await waits until at least n recorded requests meet a condition, and returns all that do.
func (r *Receiver) Await(t testing.TB, n int, condition func(Request) bool) (matching []Request) {
	t.Helper()
	testwait.NoError(t, "requests at the receiver", func() error {
		if matching = r.Matching(condition); len(matching) < n {
			return fmt.Errorf("%d of %d have arrived, among %d in all", len(matching), n, r.Count())
		}
		return nil
	})
	return matching
}

// Any is the condition that every request meets.
func Any(Request) bool { return true }

// Carrying is the condition that a request has a body.
func Carrying(body string) func(Request) bool {
	return func(q Request) bool { return string(q.Body) == body }
}

// Under is the condition that a request's path begins with a prefix.
func Under(prefix string) func(Request) bool {
	return func(q Request) bool { return strings.HasPrefix(q.Path, prefix) }
}
