package webhook

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestFrameRows are the rows that only HTTP/2 has (H17, H18), and the common ones over it, each as the first and as the second request of a
// connection, because the library treats the first one's stream apart.
func TestFrameRows(t *testing.T) {
	informational := func(s *deliverytest.Stream) (bool, error) {
		if err := s.Head(103, false); err != nil {
			return false, err
		}
		return true, s.Framer.WriteRSTStream(s.ID, http2.ErrCodeInternal)
	}
	answerThenReset := func(s *deliverytest.Stream) (bool, error) {
		if err := s.Head(202, false); err != nil {
			return false, err
		}
		return true, s.Framer.WriteRSTStream(s.ID, http2.ErrCodeInternal)
	}
	garbage := func(s *deliverytest.Stream) (bool, error) {
		_, err := s.Conn.Write(bytes.Repeat([]byte{0xff}, 64))
		return true, err
	}
	no, lost := policy.NotPublished, policy.Unknown
	for _, c := range []struct {
		name  string
		step  deliverytest.FrameStep
		rule  string
		side  policy.SideEffect
		d     policy.Disposition
		class string
	}{
		{"200", deliverytest.AnswerFrames(200), "HTTP_H4", policy.Published, policy.OK, ""},
		{"2xx, then reset", answerThenReset, "HTTP_H4", policy.Published, policy.OK, ""},
		{"422", deliverytest.AnswerFrames(422), "HTTP_H8", no, policy.MessagePermanent, "HTTP_422"},
		{"REFUSED_STREAM", deliverytest.ResetStream(http2.ErrCodeRefusedStream), "HTTP_H17", no, policy.MessageRetriable, classRefusedStream},
		{"GOAWAY below ours", deliverytest.GoAway(-1, http2.ErrCodeNo), "HTTP_H17", no, policy.MessageRetriable, classGoAway},
		{"GOAWAY below ours, with an error", deliverytest.GoAway(-1, http2.ErrCodeEnhanceYourCalm), "HTTP_H17", no, policy.MessageRetriable, classGoAway},
		{"GOAWAY at ours", deliverytest.GoAway(0, http2.ErrCodeNo), "HTTP_H3", lost, policy.MessageRetriable, classReset},
		{"GOAWAY above ours", deliverytest.GoAway(1<<20, http2.ErrCodeNo), "HTTP_H3", lost, policy.MessageRetriable, classReset},
		{"reset: internal error", deliverytest.ResetStream(http2.ErrCodeInternal), "HTTP_H18", lost, policy.MessageRetriable, classStreamReset},
		{"reset: cancel", deliverytest.ResetStream(http2.ErrCodeCancel), "HTTP_H18", lost, policy.MessageRetriable, classStreamReset},
		{"reset: protocol error", deliverytest.ResetStream(http2.ErrCodeProtocol), "HTTP_H18", lost, policy.MessageRetriable, classStreamReset},
		{"1xx, then reset", informational, "HTTP_H18", lost, policy.MessageRetriable, classStreamReset},
		{"dropped", deliverytest.DropFrames, "HTTP_H3", lost, policy.MessageRetriable, classReset},
		{"no answer", deliverytest.IgnoreFrames, "HTTP_H3", lost, policy.MessageRetriable, classTimeout},
		{"not frames", garbage, "HTTP_H3", lost, policy.MessageRetriable, classGarbled},
	} {
		for _, second := range []bool{false, true} {
			name, script := c.name, []deliverytest.FrameStep{c.step}
			if second {
				name, script = c.name+", second request", []deliverytest.FrameStep{deliverytest.AnswerFrames(200), c.step}
			}
			for _, payload := range []string{"", "body"} {
				t.Run(name+" "+payload, func(t *testing.T) {
					r := deliverytest.NewFrameReceiver(t, false, script...)
					target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
					m := message()
					m.Payload = []byte(payload)
					if second {
						send(t, target, m, 5*time.Second)
					}
					o := send(t, target, m, patience(c.class))
					deliverytest.CheckOutcome(t, o)
					if !is(o, c.rule, c.side, c.d, c.class) || !o.Evidence.WroteRequest {
						t.Errorf("%+v", o)
					}
					if n := r.Requests(); n != int64(len(script)) {
						t.Errorf("the receiver saw %d requests, want %d", n, len(script))
					}
				})
			}
		}
	}
}

// TestFrameEarlyTimeout is H11 over HTTP/2: the flow-control window is smaller than the payload, so the end was never sent.
func TestFrameEarlyTimeout(t *testing.T) {
	r := deliverytest.NewFrameReceiver(t, true, deliverytest.AnswerFrames(408))
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
	m := message()
	m.Payload = make([]byte, 1<<20)
	o := send(t, target, m, 5*time.Second)
	if !is(o, "HTTP_H11", policy.NotPublished, policy.MessageRetriable, "HTTP_408") || o.Evidence.WroteRequest || o.Evidence.Statement != delivery.StatementReceiver {
		t.Errorf("%+v", o)
	}
	early := deliverytest.NewFrameReceiver(t, true, deliverytest.AnswerFrames(413))
	target = openWith(t, Options{AllowLoopback: true, Roots: early.Roots()}, Spec{URL: early.URL()})
	if o := send(t, target, m, 5*time.Second); !is(o, "HTTP_H8", policy.NotPublished, policy.MessagePermanent, "HTTP_413") || target.Stats().Open != 0 {
		t.Errorf("a connection with half a request on it was kept: %+v, %+v", o, target.Stats())
	}
	m.Payload = []byte("small")
	whole := deliverytest.NewFrameReceiver(t, false, deliverytest.AnswerFrames(408))
	target = openWith(t, Options{AllowLoopback: true, Roots: whole.Roots()}, Spec{URL: whole.URL()})
	if o := send(t, target, m, 5*time.Second); !is(o, "HTTP_H11", policy.Unknown, policy.MessageRetriable, "HTTP_408") {
		t.Errorf("%+v", o)
	}
}

// TestFrameEarlyAccept: a 2xx arrives before the end of a request that exceeds the flow-control window. Without the
// rest of the request, it counts only if it is complete and signals that the rest is not needed (RFC 9113, section
// 8.1).
func TestFrameEarlyAccept(t *testing.T) {
	accept := func(end bool, then deliverytest.FrameStep) deliverytest.FrameStep {
		return func(s *deliverytest.Stream) (bool, error) {
			if err := s.Head(202, end); err != nil {
				return false, err
			}
			return then(s)
		}
	}
	for _, c := range []struct {
		name  string
		step  deliverytest.FrameStep
		rule  string
		side  policy.SideEffect
		d     policy.Disposition
		class string
	}{
		{"the rest is not needed", accept(true, deliverytest.ResetStream(http2.ErrCodeNo)), "HTTP_H4", policy.Published, policy.OK, ""},
		{"half an answer", accept(false, deliverytest.ResetStream(http2.ErrCodeNo)), "HTTP_H18", policy.Unknown, policy.MessageRetriable, classStreamReset},
		{"reset: internal error", accept(true, deliverytest.ResetStream(http2.ErrCodeInternal)), "HTTP_H18", policy.Unknown, policy.MessageRetriable, classStreamReset},
		{"dropped", accept(true, deliverytest.DropFrames), "HTTP_H3", policy.Unknown, policy.MessageRetriable, classReset},
		{"no window", accept(true, deliverytest.IgnoreFrames), "HTTP_H3", policy.Unknown, policy.MessageRetriable, classTimeout},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := deliverytest.NewFrameReceiver(t, true, c.step)
			target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
			m := message()
			m.Payload = make([]byte, 1<<20)
			o := send(t, target, m, patience(c.class))
			answered := o.Evidence.Status == 202 || c.class == classReset // a write may fail before the answer is read
			if !is(o, c.rule, c.side, c.d, c.class) || o.Evidence.WroteRequest || !answered || target.Stats().Open != 0 {
				t.Errorf("%+v, %+v", o, target.Stats())
			}
		})
	}
}

// TestFrameIdleGoAway: a GOAWAY on an idle connection takes effect before anything is admitted.
func TestFrameIdleGoAway(t *testing.T) {
	step := func(s *deliverytest.Stream) (bool, error) {
		if err := s.Head(200, true); err != nil {
			return false, err
		}
		return true, s.Framer.WriteGoAway(s.ID, http2.ErrCodeNo, nil)
	}
	r := deliverytest.NewFrameReceiver(t, false, step)
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
	if o := send(t, target, message(), 5*time.Second); o.SideEffect != policy.Published {
		t.Fatalf("%+v", o)
	}
	testwait.Until(t, "the connection is still handed out", func() bool {
		conn, ok := target.TryConn()
		if ok {
			conn.Release()
		}
		return !ok
	})
	if o := send(t, target, message(), 5*time.Second); o.SideEffect != policy.Published {
		t.Errorf("a new connection: %+v", o)
	}
}

// TestFrameNoSlot: a connection on which the server permits no further stream is not handed out.
func TestFrameNoSlot(t *testing.T) {
	step := func(s *deliverytest.Stream) (bool, error) {
		if err := s.Framer.WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 0}); err != nil {
			return false, err
		}
		return true, s.Head(200, true)
	}
	r := deliverytest.NewFrameReceiver(t, false, step)
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
	if o := send(t, target, message(), 5*time.Second); o.SideEffect != policy.Published {
		t.Fatalf("%+v", o)
	}
	if _, ok := target.TryConn(); ok || target.Stats().Open != 0 {
		t.Errorf("a connection without a slot is handed out or kept: %+v", target.Stats())
	}
	if n := r.Requests(); n != 1 {
		t.Errorf("%d requests", n)
	}
}

// TestHeadersTooLarge: a header list larger than the receiver's announced limit is not sent. That is the message's
// fault, since another connection would have the same limit.
func TestHeadersTooLarge(t *testing.T) {
	r := deliverytest.NewFrameReceiver(t, false, func(s *deliverytest.Stream) (bool, error) {
		if err := s.Framer.WriteSettings(http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: 4096}); err != nil {
			return false, err
		}
		return true, s.Head(200, true)
	})
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
	if o := send(t, target, message(), 5*time.Second); o.SideEffect != policy.Published {
		t.Fatalf("%+v", o)
	}
	large := message()
	large.Attributes = append(large.Attributes, delivery.Attribute{Name: "large", Value: strings.Repeat("x", 7000)})
	o := send(t, target, large, 5*time.Second)
	if !is(o, "HTTP_H2", policy.NotPublished, policy.MessagePermanent, classBuild) || o.Evidence.Statement != delivery.StatementBefore || r.Requests() != 1 {
		t.Errorf("%+v", o)
	}
}

// TestFrameNoStream: the server takes back its permission for streams after a connection was claimed. Nothing is written,
// and that is not the message's fault.
func TestFrameNoStream(t *testing.T) {
	streams := make(chan *deliverytest.Stream, 1)
	r := deliverytest.NewFrameReceiver(t, false, func(s *deliverytest.Stream) (bool, error) {
		err := s.Head(200, true)
		streams <- s
		return true, err
	})
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
	send(t, target, message(), 5*time.Second)
	conn := deliverytest.Claim(t, target)
	defer conn.Release()
	if err := (<-streams).Framer.WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 0}); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "the settings do not arrive", func() bool {
		free := conn.(*reservedConn).h2.Reserve()
		if free {
			conn.(*reservedConn).h2.Release()
		}
		return !free
	})
	o := conn.Send(t.Context(), message(), openGate)
	if !is(o, "HTTP_H1", policy.NotPublished, policy.Fenced, classIdleClosed) || o.Evidence.Statement != delivery.StatementBefore || r.Requests() != 1 {
		t.Errorf("%+v", o)
	}
}

func TestBodyOfASuccessIsKeptOnlyForATestEvent(t *testing.T) {
	answer := func(s *deliverytest.Stream) (bool, error) {
		if err := s.Head(200, false); err != nil {
			return false, err
		}
		return true, s.Framer.WriteData(s.ID, true, []byte("thanks"))
	}
	r := deliverytest.NewFrameReceiver(t, false, answer)
	target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
	test := message()
	test.Attributes = []delivery.Attribute{testAttribute}
	if o := send(t, target, test, 5*time.Second); string(o.Evidence.Body) != "thanks" {
		t.Errorf("a test event: %+v", o)
	}
	if o := send(t, target, message(), 5*time.Second); o.SideEffect != policy.Published || len(o.Evidence.Body) > 0 {
		t.Errorf("a message: %+v", o)
	}
}
