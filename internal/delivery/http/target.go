package webhook

import (
	"container/ring"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/delivery/http/h2"
	"github.com/sealane/sealane/internal/delivery/oauth"
	"github.com/sealane/sealane/internal/secrecy/redact"
)

// Target keeps the connections to one URL.
type Target struct {
	delivery.SendOnly // for Inspect

	a        *Adapter
	spec     Spec
	url      *url.URL
	address  string // host:port to dial
	fixed    http.Header
	first    []byte   // HTTP/1: the request line and the Host header
	path     string   // HTTP/2: the path and query
	common   []Header // the headers of every request, if there are no secret headers
	pin      []byte   // SHA-256 of the pinned public key, or nil
	standard signatureNames
	prefixed *signatureNames // under Spec.HeaderPrefix; nil without a prefix
	secrets  atomic.Pointer[secrets]
	chat     chat.Service // empty if every payload is sent as it is
	// tokensInClear returns the patterns of the tokens in the URL and the plain headers. An idle target has none yet.
	tokensInClear func() redact.Patterns

	tokens        *oauth.Cache // nil without OAuth2
	releaseTokens func()

	http1Only atomic.Bool // set by Spec.HTTP1Only, or when the receiver demands HTTP/1.1
	answering atomic.Bool // new connections get responses, so the client certificate is accepted
	warned    atomic.Bool // the warning about a short signing secret has been logged

	mu     sync.Mutex
	idle   []*conn // idle connections, with the most recently used one last
	open   int
	closed bool
	reaper *time.Timer // runs reap, which closes expired idle connections
	armed  bool        // reaper is scheduled

	keepAlive keepAlive
	sharing   sharing
}

// conn is one connection to the target's peer.
type conn struct {
	t            *Target
	h2           *h2.Conn // nil over HTTP/1, where Send itself writes and reads
	wire         *wire
	link         *egress.Link
	remote       string
	created      time.Time
	used         time.Time   // when the connection last became idle
	hasResponded atomic.Bool // the peer has answered at least one request on this connection
	order        ring.Ring   // the connection's element in the adapter's idleOrder
	idle         idleState

	// These fields are used only with Spec.ShareConns, and are guarded by the target's mutex.
	extraUsers   int  // attempts that use the connection in addition to the first
	taken        int  // reservations so far, used or not; compared with the receiver's request limit
	limitLearned bool // this connection's GOAWAY has already set the target's request limit

	// HTTP/1 only.
	broken  bool
	answers uint64
}

// peekAfter is how long an HTTP/2 connection must have been idle for TryConn to check its socket too. On one that was
// used more recently, a close is noticed by the connection's own reader or by the check before the first byte.
const peekAfter = time.Second

// TryConn skips the socket check for an HTTP/1 connection that has carried busyAnswers requests, the last of them
// within busyPause. This saves a system call. The check right before the first byte is still made.
const (
	busyAnswers = 8
	busyPause   = 20 * time.Millisecond
)

// close closes the connection without blocking. An HTTP/2 connection stays open until the requests of other attempts on
// it have ended.
func (c *conn) close() {
	if c.h2 == nil {
		c.wire.Close()
		return
	}
	if c.h2.WantsHTTP1() {
		c.t.http1Only.Store(true)
	}
	c.h2.Retire()
}

// discard makes sure that the connection is not used again.
func (c *conn) discard() {
	if c.h2 == nil {
		c.broken = true
	}
	c.close()
}

// gone reports whether an idle connection is known to be unusable. An HTTP/2 connection's reader goroutine notices that
// by itself. Nothing reads an idle HTTP/1 connection, so its socket is checked, which costs a system call.
func (c *conn) gone() bool {
	if c.h2 != nil {
		return c.h2.Retired()
	}
	return c.wire.unusable()
}

// expired reports whether an idle connection must be closed even if its peer keeps it open.
func (c *conn) expired(now time.Time) bool {
	return now.Sub(c.idle.since) >= IdleTime || now.Sub(c.created) >= LifeTime || c.h2 != nil && c.t.http1Only.Load()
}

// reserve claims an idle connection for one request. It returns false if the connection turns out to be unusable.
func (c *conn) reserve(now time.Time) bool {
	idle := now.Sub(c.used)
	busy := c.h2 == nil && c.answers >= busyAnswers && now.Sub(c.idle.since) < busyPause
	if !busy && c.gone() {
		c.t.noteClosed(c, now, 0)
		return false
	}
	if c.h2 == nil {
		return true
	}
	if idle >= peekAfter && c.wire.unusable() {
		return false
	}
	return c.h2.Reserve()
}

// reservedConn is a connection that is reserved for one attempt. It implements delivery.Conn.
type reservedConn struct {
	delivery.NoResource
	*conn
	reused   bool      // the connection came from the idle pool
	joined   bool      // another attempt was already using the connection
	sendBy   time.Time // deadline for starting the request; zero if the receiver's idle timeout is not known
	spent    bool      // a request has been started on this reservation
	released bool

	// The credentials that the request is sent with. They are redacted from its response.
	token   *oauth.Token
	secrets *secrets
	call    *APICall      // nil for a webhook
	message *chat.Message // nil unless a text was sent in place of the payload
	test    bool          // the message is a test event, so the evidence keeps more of the response
}

// TryConn joins a shared connection, or reserves the most recently used idle connection that is still usable. A
// connection that its peer has closed is discarded here, before a message is admitted, and the check is repeated right
// before the first byte. Only a close that is still in transit at that instant goes unnoticed, and makes the outcome
// UNKNOWN unless crossedClose finds a proof.
func (t *Target) TryConn() (delivery.Conn, bool) {
	now := t.a.opt.Now()
	bearer, ok := t.tokens.Usable(now)
	if !ok || t.spec.API != nil && !t.spec.API.Ready(now) {
		return nil, false // Connect will fetch the OAuth2 token or the API's credentials
	}
	if c := t.join(now); c != nil {
		return &reservedConn{conn: c, joined: true, token: bearer}, true
	}
	for {
		c := t.takeIdle(now)
		if c == nil {
			return nil, false
		}
		if c.reserve(now) { // called without the mutex, because it may make a system call
			h := &reservedConn{conn: c, reused: true, sendBy: c.idle.sendBy, token: bearer}
			t.offer(c)
			return h, true
		}
		t.drop(c)
	}
}

// takeIdle returns the most recently used idle connection if it may be reused, or nil.
func (t *Target) takeIdle(now time.Time) *conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	for last := len(t.idle) - 1; last >= 0; last-- {
		c := t.idle[last]
		expired := c.expired(now)
		reusable := t.keepAlive.reusable(c, now)
		if last == 0 && !expired && !reusable && t.keepAlive.stillOpen(c, now) {
			// The oldest connection is too old to reuse, but stays open so that reap can measure the receiver's idle
			// timeout.
			break
		}
		t.idle = slices.Delete(t.idle, last, last+1)
		if reusable && !expired {
			t.a.idle.remove(c)
			return c
		}
		t.dropLocked(c)
	}
	return nil
}

func (t *Target) drop(c *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dropLocked(c)
}

// dropLocked closes a connection, idle or not.
func (t *Target) dropLocked(c *conn) {
	t.a.idle.remove(c)
	t.open--
	t.a.open.Add(-1)
	c.close()
}

// Connect dials a new connection and reserves it, or joins one that another call has just made. The error is a
// *delivery.ConnectError.
func (t *Target) Connect(ctx context.Context) (delivery.Conn, error) {
	s, err := t.resolve(t.a.opt.Now())
	if err != nil {
		return nil, err
	}
	bearer, err := t.token(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := t.prepareAPI(ctx); err != nil {
		return nil, err
	}
	shared, done := t.lockDial(ctx)
	defer done()
	if shared {
		if c := t.join(t.a.opt.Now()); c != nil {
			return &reservedConn{conn: c, joined: true, token: bearer}, nil
		}
	}
	if err := t.takeSlot(); err != nil {
		return nil, err
	}
	dialled := false
	defer func() {
		if !dialled { // the dial has failed or panicked
			t.answering.Store(false)
			t.mu.Lock()
			t.open--
			t.mu.Unlock()
			t.a.open.Add(-1)
		}
	}()
	c, err := t.dial(ctx, s)
	if err != nil {
		return nil, err
	}
	dialled = true
	t.offer(c)
	return &reservedConn{conn: c, token: bearer}, nil
}

// takeSlot counts a connection that is about to be dialled against the node's limit. It closes an idle connection if
// that is needed to stay within it.
func (t *Target) takeSlot() error {
	t.a.evictIdleIfNeeded(true)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return egress.Failure(egress.ClassClosed, "the target was closed", nil)
	}
	if t.open >= t.a.opt.MaxConns && len(t.idle) > 0 {
		oldest := t.idle[0]
		t.idle = slices.Delete(t.idle, 0, 1)
		t.dropLocked(oldest)
	}
	if t.open >= t.a.opt.MaxConns {
		return egress.Shortage(fmt.Sprintf("all %d connections are in use", t.a.opt.MaxConns), nil)
	}
	if err := t.a.reserveCapacity(t.open - len(t.idle)); err != nil {
		return err
	}
	t.open++
	return nil
}

// Release returns the connection to the idle pool, or closes it if it cannot be reused. A second call does nothing.
func (rc *reservedConn) Release() {
	if rc.released {
		return
	}
	rc.released = true
	c, t := rc.conn, rc.t
	if !rc.spent && c.h2 != nil {
		c.h2.Release()
	}
	defer t.a.evictIdleIfNeeded(false)
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.a.opt.Now()
	if rc.spent {
		c.idle.since = now
		c.idle.survived = 0
		t.keepAlive.singleUse.clearIfKept(c)
	}
	if !t.leaveLocked(c) {
		return
	}
	if c.broken || t.closed || now.Sub(c.created) >= LifeTime || c.h2 != nil && c.h2.Retired() {
		t.dropLocked(c)
		return
	}
	c.used = now
	t.idle = append(t.idle, c)
	t.a.idle.add(c)
	t.armLocked()
}

// armLocked schedules reap, unless it is already scheduled. The timer runs only while there are idle connections.
func (t *Target) armLocked() {
	if t.armed || len(t.idle) == 0 {
		return
	}
	t.armed = true
	if t.reaper == nil {
		t.reaper = time.AfterFunc(reapEvery, t.reap)
		return
	}
	t.reaper.Reset(reapEvery)
}

// reap closes the idle connections that have expired or that their peers have closed. It also closes those that are too
// old to reuse, except the oldest, which stays open to measure the receiver's idle timeout.
func (t *Target) reap() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.armed = false
	now := t.a.opt.Now()
	kept, watching := t.idle[:0], false
	for _, c := range t.idle {
		keep := t.keepAlive.stillOpen(c, now) && !c.expired(now)
		if keep && !t.keepAlive.reusable(c, now) {
			keep = c.hasResponded.Load() && !watching
			watching = watching || keep
		}
		if keep {
			kept = append(kept, c)
			continue
		}
		t.dropLocked(c)
	}
	clear(t.idle[len(kept):])
	t.idle = kept
	t.armLocked()
}

// Close closes idle connections now, and reserved connections when they are released.
func (t *Target) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tokens != nil && !t.closed {
		t.releaseTokens()
	}
	t.closed = true
	if t.reaper != nil {
		t.reaper.Stop()
	}
	t.dropIdleLocked()
}

func (t *Target) dropIdle() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dropIdleLocked()
}

func (t *Target) dropIdleLocked() {
	for _, c := range t.idle {
		t.dropLocked(c)
	}
	t.idle = nil
}

// Stats counts the target's connections.
func (t *Target) Stats() delivery.Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return delivery.Stats{Open: t.open, Idle: len(t.idle)}
}
