package webhook

import (
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testwait"
)

// distantServer closes idle connections on simulated time. A request that is sent in the last round trip before the
// client sees the close is lost.
type distantServer struct {
	clock   *clock
	timeout time.Duration
	header  string
	last    sync.Map // net.Conn to the time of its last response
}

func (s *distantServer) respond(c net.Conn) bool {
	const roundTrip = 160 * time.Millisecond
	if last, ok := s.last.Swap(c, s.clock.now()); ok && s.clock.now().Sub(last.(time.Time)) >= s.timeout-roundTrip {
		return false
	}
	return deliverytest.Answer("200 OK", s.header)(c)
}

func (s *distantServer) pass(t *testing.T, d time.Duration, target *Target) {
	for ; d > 0; d -= reapEvery {
		s.clock.add(min(d, reapEvery))
		for c, last := range s.last.Range {
			if s.clock.now().Sub(last.(time.Time)) >= s.timeout {
				c.(net.Conn).Close()
				s.last.Delete(c)
			}
		}
		testwait.Until(t, "a close does not arrive", func() bool {
			target.mu.Lock()
			defer target.mu.Unlock()
			for _, c := range target.idle {
				if s.clock.now().Sub(c.idle.since) >= s.timeout && !c.gone() {
					return false
				}
			}
			return true
		})
		if d >= reapEvery {
			target.reap()
		}
	}
}

func TestIdleCloseMakesNoUncertainty(t *testing.T) {
	const second = time.Second
	for name, c := range map[string]struct {
		header                        string
		timeout, every                time.Duration
		messages, mostLost, mostConns int
	}{
		"Node's default":     {"Keep-Alive: timeout=5", 5 * second, 5 * second, 2388, 0, 2388},
		"not announced":      {"A: b", 5 * second, 5 * second, 200, 0, 200},
		"short, announced":   {"Keep-Alive: max=9, Timeout=1", second, second, 200, 0, 200},
		"short, learned":     {"A: b", 800 * time.Millisecond, 800 * time.Millisecond, 200, 1, 200},
		"announced too long": {"Keep-Alive: timeout=60", 5 * second, 5 * second, 200, 1, 200},
		"long, announced":    {"Keep-Alive: timeout=75", 75 * second, 5 * second, 100, 0, 1},
		"long, learned":      {"A: b", 75 * second, 5 * second, 100, 0, 4},
	} {
		t.Run(name, func(t *testing.T) {
			s := &distantServer{clock: newClock(), timeout: c.timeout, header: c.header}
			r := deliverytest.NewReceiver(t, s.respond)
			target := openWith(t, Options{AllowLoopback: true, Now: s.clock.now}, Spec{URL: r.URL()})
			target.reaper = time.AfterFunc(time.Hour, func() {}) // pass runs the reaper, on simulated time
			random, lost := rand.New(rand.NewPCG(1, 2)), 0
			for range c.messages {
				if send(t, target, message(), time.Minute).SideEffect != policy.Published {
					lost++
				}
				s.pass(t, c.every*9/10+time.Duration(random.Int64N(int64(c.every/5))), target)
			}
			if lost > c.mostLost || r.Conns() > c.mostConns {
				t.Errorf("%d of %d lost, over %d connections", lost, c.messages, r.Conns())
			}
		})
	}
}

// singleUseServer answers one request on a connection. While it is closing, it ends the connection when a second
// request arrives, after its clean-up has passed on simulated time.
type singleUseServer struct {
	clock    *clock
	cleanUp  time.Duration
	closing  atomic.Bool
	answered sync.Map // of net.Conn
}

func (s *singleUseServer) respond(c net.Conn) bool {
	if _, again := s.answered.Swap(c, true); again && s.closing.Load() {
		s.clock.add(s.cleanUp)
		return false
	}
	return deliverytest.Answer("200 OK")(c)
}

func startSingleUse(t *testing.T, cleanUp time.Duration) (*singleUseServer, *deliverytest.Receiver, *Target) {
	s := &singleUseServer{clock: newClock(), cleanUp: cleanUp}
	s.closing.Store(true)
	r := deliverytest.NewReceiver(t, s.respond)
	target := openWith(t, Options{AllowLoopback: true, Now: s.clock.now}, Spec{URL: r.URL()})
	target.reaper = time.AfterFunc(time.Hour, func() {}) // the tests run the reaper, on simulated time
	return s, r, target
}

// sendEvery sends some messages, with a pause before each, and returns how many were not delivered.
func (s *singleUseServer) sendEvery(t *testing.T, target *Target, pause time.Duration, messages int) (lost int) {
	for range messages {
		s.clock.add(pause)
		if send(t, target, message(), time.Minute).SideEffect != policy.Published {
			lost++
		}
	}
	return lost
}

func TestSingleUseServerGetsNoSecondRequest(t *testing.T) {
	for _, cleanUp := range []time.Duration{20 * time.Millisecond, 2 * time.Second} {
		s, r, target := startSingleUse(t, cleanUp)
		if lost := s.sendEvery(t, target, cleanUp/40, 20); lost != singleUseCloses {
			t.Errorf("clean-up of %s: %d requests were lost", cleanUp, lost)
		}

		// The server is replaced by one that keeps connections.
		s.closing.Store(false)
		s.clock.add(max(singleUseDelay, 2*cleanUp))
		s.sendEvery(t, target, 0, 2)
		before := r.Conns()
		s.sendEvery(t, target, 0, 10)
		if r.Conns() != before {
			t.Errorf("clean-up of %s: %d new connections after one has stayed open", cleanUp, r.Conns()-before)
		}
	}
}

// TestSingleUseIsLearnedWithoutLosses: closes of idle connections count too, and keep the knowledge from expiring.
func TestSingleUseIsLearnedWithoutLosses(t *testing.T) {
	s, r, target := startSingleUse(t, 0)
	for range 10 {
		wantPublished(t, target)
		r.CloseConns()
		testwait.Until(t, "the close arrives", target.idle[0].gone)
		s.clock.add(reapEvery)
		target.reap()
		s.clock.add(closeMemory / 2)
	}
	if lost := s.sendEvery(t, target, time.Millisecond, 20); lost != 0 {
		t.Errorf("%d requests were lost", lost)
	}
}

func TestOccasionalClosesDoNotEndReuse(t *testing.T) {
	s, r, target := startSingleUse(t, 0)
	const rounds = 10
	for range rounds {
		s.closing.Store(true)
		s.sendEvery(t, target, 0, 3)
		s.closing.Store(false)
		s.sendEvery(t, target, 0, 10)
	}
	if r.Conns() > 2*rounds+1 {
		t.Errorf("%d connections", r.Conns())
	}
}

func TestConnectionAgesInHand(t *testing.T) {
	c := newClock()
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK", "Keep-Alive: timeout=5"))
	target := openWith(t, Options{AllowLoopback: true, Now: c.now}, Spec{URL: r.URL()})
	wantPublished(t, target)
	c.add(2 * time.Second)
	deliverytest.Claim(t, target).Release() // the receiver's timer runs on
	conn := deliverytest.Claim(t, target)
	defer conn.Release()
	c.add(2 * time.Second)
	if o := conn.Send(t.Context(), message(), openGate); resultWord(o) != "resend" || len(r.Requests()) != 1 {
		t.Errorf("%+v", o)
	}
}

func TestHTTP2ConnectionIsReusedForLonger(t *testing.T) {
	c := newClock()
	r := deliverytest.NewFrameReceiver(t, false, deliverytest.AnswerFrames(200))
	target := openWith(t, Options{AllowLoopback: true, Now: c.now, Roots: r.Roots()}, Spec{URL: r.URL()})
	wantPublished(t, target)
	for _, want := range []bool{true, false} {
		c.add(20 * time.Second)
		conn, ok := target.TryConn()
		if ok {
			conn.Release()
		}
		if ok != want {
			t.Errorf("reused: %v, want %v", ok, want)
		}
	}
}

func FuzzKeepAlive(f *testing.F) {
	for _, seed := range []string{"timeout=0", `timeout = "3"; max=1`, "timeout=-1", "timeout=99999999999999999999", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if d := announcedTimeout(http.Header{"Keep-Alive": {value + ",timeout=5"}}); d <= 0 || d > 5*time.Second {
			t.Error(d)
		}
	})
}
