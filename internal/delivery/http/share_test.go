package webhook

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testwait"
)

// claimAll reserves n places before any is used, as a lane does whose admissions are in the log.
func claimAll(t *testing.T, target *Target, n int) []delivery.Conn {
	conns := make([]delivery.Conn, n)
	for i := range conns {
		conns[i] = deliverytest.Claim(t, target)
	}
	return conns
}

// begin sends in the background, and releases the connection.
func begin(ctx context.Context, c delivery.Conn, m *delivery.Request) <-chan delivery.Outcome {
	done := make(chan delivery.Outcome, 1)
	go func() {
		o := c.Send(ctx, m, openGate)
		c.Release()
		done <- o
	}()
	return done
}

func sendAll(t *testing.T, conns []delivery.Conn) (out []delivery.Outcome) {
	var running []<-chan delivery.Outcome
	for _, c := range conns {
		running = append(running, begin(t.Context(), c, message()))
	}
	for _, done := range running {
		out = append(out, <-done)
		deliverytest.CheckOutcome(t, out[len(out)-1])
	}
	return out
}

func counting(conns *atomic.Int32) func(*httptest.Server) {
	return func(s *httptest.Server) {
		s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				conns.Add(1)
			}
		}
	}
}

func TestRequestsShareAConnection(t *testing.T) {
	for _, c := range []struct {
		share          bool
		streams, conns int
	}{{true, 250, 1}, {true, 5, 4}, {false, 250, 20}} {
		var conns atomic.Int32
		var together sync.WaitGroup
		together.Add(20)
		s := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
			accept(w, r)
			together.Done()
			together.Wait()
		}, counting(&conns), func(s *httptest.Server) { s.Config.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: c.streams} })
		target := openWith(t, trusting(s), Spec{URL: s.URL, ShareConns: c.share})
		for _, o := range sendAll(t, claimAll(t, target, 20)) {
			if o.SideEffect != policy.Published {
				t.Errorf("%+v: %+v", c, o)
			}
		}
		if want := (delivery.Stats{Open: c.conns, Idle: c.conns}); int(conns.Load()) != c.conns || target.Stats() != want {
			t.Errorf("%+v: %d connections, %+v", c, conns.Load(), target.Stats())
		}
	}
}

func TestConcurrentDialsMakeOneConnection(t *testing.T) {
	var conns atomic.Int32
	s := serveTLS(t, accept, counting(&conns))
	target := openWith(t, trusting(s), Spec{URL: s.URL, ShareConns: true})
	first := deliverytest.Claim(t, target)
	first.(*reservedConn).discard()
	first.Release()
	made := make(chan delivery.Conn)
	for range 8 {
		go func() {
			c, err := target.Connect(t.Context())
			if err != nil {
				t.Error(err)
			}
			made <- c
		}()
	}
	for range 8 {
		defer (<-made).Release()
	}
	if n := conns.Load(); n != 2 {
		t.Errorf("%d connections, want the first and one more", n)
	}
}

// TestOneRequestFailsAlone: neither a timeout nor a closed gate disturbs the other requests of a connection.
func TestOneRequestFailsAlone(t *testing.T) {
	var conns, requests atomic.Int32
	arrived, reset := make(chan bool), make(chan bool)
	s := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		accept(w, r)
		if requests.Add(1) == 1 {
			close(arrived)
			<-r.Context().Done()
			close(reset)
		}
		<-reset
	}, counting(&conns))
	target := openWith(t, trusting(s), Spec{URL: s.URL, ShareConns: true})
	held := claimAll(t, target, 4)
	ctx, cancel := context.WithCancel(t.Context())
	hanging := begin(ctx, held[0], message())
	<-arrived
	neighbour := begin(t.Context(), held[1], message())
	if o := held[2].Send(t.Context(), message(), func() error { return errors.New("no") }); o.Evidence.Rule != "HTTP_GATE" {
		t.Errorf("closed gate: %+v", o)
	}
	held[2].Release()
	cancel()
	if o := <-hanging; !is(o, "HTTP_H3", policy.Unknown, policy.MessageRetriable, egress.ClassCancelled) {
		t.Errorf("the hanging request: %+v", o)
	}
	for _, o := range []delivery.Outcome{<-neighbour, <-begin(t.Context(), held[3], message()), send(t, target, message(), time.Minute)} {
		if o.SideEffect != policy.Published {
			t.Errorf("another request: %+v", o)
		}
	}
	if conns.Load() != 1 || requests.Load() != 4 {
		t.Errorf("%d connections, %d requests", conns.Load(), requests.Load())
	}
}

func TestLostConnectionCountsOnce(t *testing.T) {
	c, ignore := newClock(), deliverytest.IgnoreFrames
	r := deliverytest.NewFrameReceiver(t, false, ignore, ignore, ignore, ignore, deliverytest.DropFrames)
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots(), Now: c.now}, Spec{URL: r.URL(), ShareConns: true})
	failures := 0
	for _, o := range sendAll(t, claimAll(t, target, 5)) {
		if o.SideEffect != policy.Unknown || o.Evidence.ErrorClass != classReset {
			t.Errorf("%+v", o)
		}
		if _, effect := policy.EffectOf(o.SideEffect, o.Disposition); effect == policy.CircuitFailure {
			failures++
		}
	}
	if failures != 1 {
		t.Errorf("%d failures for the circuit", failures)
	}
	for _, want := range []int{3, 1} { // a receiver that drops connections gets no shared one for a while
		held := claimAll(t, target, 3)
		if open := target.Stats().Open; open != want {
			t.Errorf("%d connections, want %d", open, want)
		}
		for _, conn := range held {
			conn.Release()
		}
		c.add(sharingPause)
	}
}

// TestRoutineGoAway: a server that retires a connection finishes what it has taken. The rest is sent again for free.
func TestRoutineGoAway(t *testing.T) {
	retire := func(s *deliverytest.Stream) (bool, error) {
		s.ID = 1
		return true, errors.Join(s.Framer.WriteGoAway(1, http2.ErrCodeNo, nil), s.Head(200, true))
	}
	r := deliverytest.NewFrameReceiver(t, false, deliverytest.IgnoreFrames, deliverytest.IgnoreFrames, retire)
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL(), ShareConns: true})
	held := claimAll(t, target, 4)
	words := map[string]int{}
	for _, o := range append(sendAll(t, held[:3]), sendAll(t, held[3:])...) {
		words[resultWord(o)+" "+o.Evidence.ErrorClass]++
	}
	if words["delivered "] != 1 || words["resend "+classGoAway] != 2 || words["resend "+classIdleClosed] != 1 || target.Stats().Open != 0 {
		t.Errorf("%v, %+v", words, target.Stats())
	}
	for _, c := range claimAll(t, target, 3) {
		defer c.Release()
	}
	if open := target.Stats().Open; open != 3 {
		t.Errorf("%d connections for 3 requests to a server that takes one on each", open)
	}
}

// A server that finishes what was on its way reports more than its real limit, so keeping to that is not enough.
func TestLimitHalvesWhileRequestsComeTooLate(t *testing.T) {
	retire := func(s *deliverytest.Stream) (bool, error) {
		err := s.Framer.WriteGoAway(7, http2.ErrCodeNo, nil)
		for s.ID = 1; s.ID <= 7; s.ID += 2 {
			err = errors.Join(err, s.Head(200, true))
		}
		return true, err
	}
	c, ignore := newClock(), deliverytest.IgnoreFrames
	r := deliverytest.NewFrameReceiver(t, false, ignore, ignore, ignore, ignore, retire)
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots(), Now: c.now}, Spec{URL: r.URL(), ShareConns: true})
	target.sharing.limit, target.sharing.limitUntil = 6, c.now().Add(sharingPause)
	sendAll(t, claimAll(t, target, 5))
	if got := target.sharing.maxRequests(c.now()); got != 3 {
		t.Errorf("the limit is %d after the fifth of six requests was refused, want 3", got)
	}
	if got := target.sharing.maxRequests(c.now().Add(sharingPause)); got != math.MaxInt {
		t.Errorf("the limit is still %d after %s", got, sharingPause)
	}
}

// A burst of small payloads waits for the window of its connection, which is 64 KiB in Node.js.
func TestSmallPayloadsShareASmallWindow(t *testing.T) {
	var conns atomic.Int32
	s := serveTLS(t, accept, counting(&conns), func(s *httptest.Server) {
		s.Config.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerConnection: 64 << 10}
	})
	target := openWith(t, trusting(s), Spec{URL: s.URL, ShareConns: true})
	m := message()
	m.Payload = make([]byte, 16<<10)
	var running []<-chan delivery.Outcome
	for _, conn := range claimAll(t, target, 64) {
		running = append(running, begin(t.Context(), conn, m))
	}
	for _, done := range running {
		if o := <-done; o.SideEffect != policy.Published || conns.Load() != 1 {
			t.Fatalf("%d connections, %+v", conns.Load(), o)
		}
	}
}

func TestLossNamesTheGoAway(t *testing.T) {
	r := deliverytest.NewFrameReceiver(t, false, deliverytest.GoAway(0, http2.ErrCodeEnhanceYourCalm))
	o := send(t, openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()}), message(), time.Minute)
	if !is(o, "HTTP_H3", policy.Unknown, policy.MessageRetriable, classReset) || !strings.Contains(o.Evidence.Detail, "ENHANCE_YOUR_CALM") {
		t.Errorf("%+v", o)
	}
}

// TestQuietConnection: a slow receiver answers pings and keeps its connection. A dead one gets no further request.
func TestQuietConnection(t *testing.T) {
	for _, dead := range []bool{false, true} {
		c := newClock()
		r := deliverytest.NewFrameReceiver(t, false, deliverytest.AnswerFrames(200), func(*deliverytest.Stream) (bool, error) {
			if dead {
				<-t.Context().Done()
			}
			return true, nil
		})
		target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots(), Now: c.now}, Spec{URL: r.URL(), ShareConns: true})
		send(t, target, message(), time.Minute) // a late acknowledgement of the settings would count as a sign of life
		ctx, cancel := context.WithCancel(t.Context())
		waiting := begin(ctx, deliverytest.Claim(t, target), message())
		testwait.Until(t, "no request", func() bool { return r.Requests() == 2 })
		joins := func() bool {
			conn, ok := target.TryConn()
			if ok {
				conn.Release()
			}
			return ok
		}
		c.add(2 * time.Second)
		if !joins() {
			t.Errorf("dead %v: refused before a ping", dead)
		}
		c.add(2 * time.Second)
		testwait.Until(t, "the ping does not decide", func() bool { return joins() != dead })
		cancel()
		<-waiting
	}
}

// TestUploadsDoNotQueue: behind a small window, uploads that share a connection would all run into their timeouts.
func TestUploadsDoNotQueue(t *testing.T) {
	r := deliverytest.NewFrameReceiver(t, true, func(s *deliverytest.Stream) (bool, error) { return true, s.Head(103, false) })
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL(), ShareConns: true})
	large := message()
	large.Payload = make([]byte, 1<<20)
	held := claimAll(t, target, 2)
	ctx, cancel := context.WithCancel(t.Context())
	stuck := begin(ctx, held[0], large)
	testwait.Until(t, "no request", func() bool { return r.Requests() == 1 })
	if o := <-begin(ctx, held[1], large); !is(o, "HTTP_H1", policy.NotPublished, policy.Fenced, classCrowded) || r.Requests() != 1 {
		t.Errorf("%+v", o)
	}
	if _, ok := target.TryConn(); ok {
		t.Error("the connection is still shared")
	}
	cancel()
	<-stuck
}

// TestSharedRequestsArriveWhole has headers and payloads of many frames, and a peer with small tables and windows.
func TestSharedRequestsArriveWhole(t *testing.T) {
	long := strings.Repeat("x", 20_000)
	s := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if len(body) != int(r.ContentLength) || len(body) > 0 && bytes.Count(body, body[:1]) != len(body) || r.Header.Get("Sealane-Attr-Long") != long {
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = w.Write(body[:len(body)/2])
	}, func(s *httptest.Server) {
		s.Config.HTTP2 = &http.HTTP2Config{MaxDecoderHeaderTableSize: 100, MaxReceiveBufferPerStream: 10_000}
	})
	target := openWith(t, trusting(s), Spec{URL: s.URL, ShareConns: true})
	for round := range 5 {
		var running []<-chan delivery.Outcome
		for i, conn := range claimAll(t, target, 8) {
			m := message()
			m.Payload, m.Attributes = bytes.Repeat([]byte{byte(i)}, i*round*4000), []delivery.Attribute{{Name: "long", Value: long}}
			running = append(running, begin(t.Context(), conn, m))
		}
		for _, done := range running {
			if o := <-done; o.SideEffect != policy.Published || !o.Evidence.WroteRequest {
				t.Errorf("%+v", o)
			}
		}
	}
}
