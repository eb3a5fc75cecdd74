package webhook

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testwait"
)

// overBoth runs a test in clear and over TLS.
func overBoth(t *testing.T, test func(t *testing.T, start func(...deliverytest.Step) (*deliverytest.Receiver, *Target))) {
	for name, receiver := range map[string]func(testing.TB, ...deliverytest.Step) *deliverytest.Receiver{
		"http": deliverytest.NewReceiver, "https": deliverytest.NewTLSReceiver,
	} {
		t.Run(name, func(t *testing.T) {
			test(t, func(script ...deliverytest.Step) (*deliverytest.Receiver, *Target) {
				r := receiver(t, script...)
				return r, openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
			})
		})
	}
}

// TestEarlyAnswer: a receiver refuses a long request by its head and closes while the rest is being written. The answer is seen, not the broken write.
func TestEarlyAnswer(t *testing.T) {
	big := message()
	big.Payload = make([]byte, 16<<20)
	overBoth(t, func(t *testing.T, start func(...deliverytest.Step) (*deliverytest.Receiver, *Target)) {
		r, target := start()
		r.Early(deliverytest.Answer("413 Content Too Large"))
		for range 20 {
			o := send(t, target, big, 10*time.Second)
			if !is(o, "HTTP_H8", policy.NotPublished, policy.MessagePermanent, "HTTP_413") || o.Evidence.WroteRequest || target.Stats().Open != 0 {
				t.Fatalf("%+v, %+v", o, target.Stats())
			}
		}
	})
}

// TestAnswerAfterFailedWrite: the whole request fits one write, which fails after a part of it was taken; the answer was there before.
func TestAnswerAfterFailedWrite(t *testing.T) {
	client, server := net.Pipe()
	defer server.Close()
	w := newWire(client, client, false)
	s := armed(w, openGate)
	b := &scratch{wire: w, left: MaxResponseHeader, out: []byte("POST / HTTP/1.1\r\n\r\n")}
	b.in = bufio.NewReader(b)
	heard := make(chan error, 1)
	go func() {
		_, err := io.ReadFull(server, make([]byte, 4))
		client.SetWriteDeadline(time.Unix(1, 0)) // the write ends here
		if err == nil {
			_, err = io.WriteString(server, "HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n")
		}
		heard <- err
	}()
	rest, err := w.send(b, nil, s)
	if rest != nil || err == nil || s.whole.Load() || s.written.Load() != 4 {
		t.Errorf("%v, whole %v, %d bytes", err, s.whole.Load(), s.written.Load())
	}
	if resp, err := b.readResponse(s, err); err != nil || resp.StatusCode != 503 {
		t.Fatalf("%+v, %v", resp, err)
	}
	if err := <-heard; err != nil {
		t.Error(err)
	}
}

// TestReuse: after which answers a connection carries the next request. The head decides the outcome in every case.
func TestReuse(t *testing.T) {
	const next = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
	apart := func(c net.Conn) bool { return deliverytest.Say(next)(c) && deliverytest.Answer("200 OK")(c) }
	for _, c := range []struct {
		name   string
		step   deliverytest.Step
		reused bool
	}{
		{"nothing special", deliverytest.Say(next), true},
		{"informational heads first", deliverytest.Say(strings.Repeat("HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n", 9) + next), true},
		{"no content", deliverytest.Say("HTTP/1.1 204 No Content\r\n\r\n"), true},
		{"trailers", deliverytest.Say("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X\r\n\r\n2\r\nhi\r\n0\r\nX: y\r\n\r\n"), true},
		{"a body larger than the buffer", deliverytest.Say("HTTP/1.1 200 OK\r\nContent-Length: 30000\r\n\r\n" + strings.Repeat("x", 30000)), true},
		{"a second answer", deliverytest.Say(next + next), false},
		{"a second answer, apart", apart, false},
		{"more than the body", deliverytest.Say("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi!"), false},
		{"a body where none may be", deliverytest.Say("HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\nhi"), false},
		{"Connection: close", deliverytest.Answer("200 OK", "Connection: close"), false},
		{"HTTP/1.0", deliverytest.Say("HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n"), false},
		{"closed right after", deliverytest.SayAndClose(next), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			overBoth(t, func(t *testing.T, start func(...deliverytest.Step) (*deliverytest.Receiver, *Target)) {
				r, target := start(c.step)
				if o := send(t, target, message(), 5*time.Second); !is(o, "HTTP_H4", policy.Published, policy.OK, "") {
					t.Errorf("%+v", o)
				}
				if c.reused {
					send(t, target, message(), 5*time.Second)
					if r.Conns() != 1 || len(r.Requests()) != 2 {
						t.Errorf("%d connections for %d requests", r.Conns(), len(r.Requests()))
					}
					return
				}
				testwait.Until(t, "the connection is still handed out", func() bool {
					conn, ok := target.TryConn()
					if ok {
						conn.Release()
					}
					return !ok
				})
				if target.Stats().Open != 0 {
					t.Errorf("%+v", target.Stats())
				}
			})
		})
	}
}

// untouched is a body that nobody may read.
type untouched struct{ t *testing.T }

func (u untouched) Read([]byte) (int, error) {
	u.t.Error("the body is read")
	return 0, io.EOF
}

func (untouched) Close() error { return nil }

// TestLastAnswer: if a response makes the connection unusable, its body is not waited for.
func TestLastAnswer(t *testing.T) {
	client, server := net.Pipe()
	defer client.Close()
	defer server.Close()
	b := &scratch{wire: newWire(client, client, false)}
	b.in = bufio.NewReader(b)
	if b.finish(&http.Response{StatusCode: 200, ContentLength: -1, Close: true, Body: untouched{t}}) {
		t.Error("the connection would be used again")
	}
}

// TestContextEndsWithAnswer: the context ends after the head was read. The head has decided, and the connection, which is being closed, carries nothing more.
func TestContextEndsWithAnswer(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var w *wire
	target := openWith(t, Options{AllowLoopback: true, Now: func() time.Time { // Now is called once more while the head is read
		if w != nil && w.current.Load() != nil && w.current.Load().startLen.Load() > 0 {
			cancel()
		}
		return time.Now()
	}}, Spec{URL: r.URL()})
	conn := deliverytest.Claim(t, target)
	w = conn.(*reservedConn).wire
	o := conn.Send(ctx, message(), openGate)
	conn.Release()
	if !is(o, "HTTP_H4", policy.Published, policy.OK, "") || ctx.Err() == nil || target.Stats().Open != 0 {
		t.Errorf("%+v, %v, %+v", o, ctx.Err(), target.Stats())
	}
}

// TestPayloadSizes sends, on one connection, payloads just below and above the size that is written with the head, and
// the size of each later write.
func TestPayloadSizes(t *testing.T) {
	overBoth(t, func(t *testing.T, start func(...deliverytest.Step) (*deliverytest.Receiver, *Target)) {
		r, target := start(deliverytest.Answer("200 OK"))
		sizes := []int{0, 1, firstWrite / 2, firstWrite - 1, firstWrite, firstWrite + 1, firstWrite + pieceBytes, 3*pieceBytes + 7, 1 << 20, 3}
		for i, size := range sizes {
			m := message()
			m.Payload = bytes.Repeat([]byte{byte('a' + i)}, size)
			o := send(t, target, m, 10*time.Second)
			q := r.Requests()
			if !is(o, "HTTP_H4", policy.Published, policy.OK, "") || !o.Evidence.WroteRequest || !bytes.Equal(q[len(q)-1].Body, m.Payload) {
				t.Errorf("%d bytes: %+v, the receiver got %d", size, o, len(q[len(q)-1].Body))
			}
		}
		if r.Conns() != 1 || len(r.Requests()) != len(sizes) {
			t.Errorf("%d connections for %d requests", r.Conns(), len(r.Requests()))
		}
	})
}

// TestPeerClosesIdle: an idle connection has no reader, so the reaper must find that its peer has closed it, even if no
// connection is requested.
func TestPeerClosesIdle(t *testing.T) {
	overBoth(t, func(t *testing.T, start func(...deliverytest.Step) (*deliverytest.Receiver, *Target)) {
		r, target := start(deliverytest.Answer("200 OK"))
		a, b := deliverytest.Claim(t, target), deliverytest.Claim(t, target)
		a.Release()
		b.Release()
		target.reap()
		if s := target.Stats(); s.Idle != 2 {
			t.Errorf("good ones were dropped: %+v", s)
		}
		testwait.Until(t, "the connections do not arrive", func() bool { return r.Conns() == 2 })
		r.CloseConns()
		testwait.Until(t, "closed ones are kept", func() bool { target.reap(); return target.Stats().Open == 0 })
	})
}

// TestHeadAsNetHTTP: the head that is written here is the one that net/http would write, apart from the order of its lines.
func TestHeadAsNetHTTP(t *testing.T) {
	for _, url := range []string{
		"http://example.com", "http://example.com:8080/a%20b/%2F?q=1&r=%2F", "http://example.com?x=y", "http://[::1]:80/x", "http://[fe80::1%25eth0]/x",
		"http://example.com//a:b/Content-Length: 0", "http://example.com/é?é",
	} {
		target := open(t, Spec{URL: url, Headers: []Header{{"X-Tenant", " acme "}, {"x-tenant", "b"}, {"Content-Type", "text/csv"}, {"User-Agent", ""}}})
		m := message()
		m.Attributes = append(m.Attributes, delivery.Attribute{Name: "COLOR", Value: "\tred"}, delivery.Attribute{Name: "empty"})
		fields, err := target.fields(nil, m, noSecrets, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		var theirs bytes.Buffer
		q := &http.Request{
			Method: "POST", URL: target.url, Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(m.Payload)), ContentLength: int64(len(m.Payload)),
		}
		for _, f := range fields {
			q.Header.Add(f.Name, f.Value)
		}
		if err := q.Write(&theirs); err != nil {
			t.Fatal(err)
		}
		ours := append(target.appendHead(nil, fields, len(m.Payload)), m.Payload...)
		got, want := readOne(t, ours), readOne(t, theirs.Bytes())
		if !reflect.DeepEqual(got, want) || len(ours) != theirs.Len() {
			t.Errorf("%s:\n%q\n%q", url, ours, theirs.String())
		}
	}
}

// parsed is a request as a receiver reads it.
type parsed struct {
	Method, URI, Host string
	Header            http.Header
	Length            int64
	Encoding          []string
	Body              string
}

// readOne reads the bytes of one request, and nothing may follow it.
func readOne(t testing.TB, p []byte) parsed {
	t.Helper()
	in := bufio.NewReader(bytes.NewReader(p))
	q, err := http.ReadRequest(in)
	if err != nil {
		t.Fatalf("%v: %q", err, p)
	}
	body, err := io.ReadAll(q.Body)
	if err != nil {
		t.Fatalf("%v: %q", err, p)
	}
	if _, err := in.Peek(1); err != io.EOF {
		t.Fatalf("more than one request: %q", p)
	}
	return parsed{q.Method, q.RequestURI, q.Host, q.Header, q.ContentLength, q.TransferEncoding, string(body)}
}

// FuzzHead: whatever a client chooses, the receiver reads one request with just these headers, or none is made.
func FuzzHead(f *testing.F) {
	f.Add("color", "blue", "text/plain", "00-1-2-03", "msg_1", []byte("x"))
	f.Add("a\r\nHost", "x\r\n\r\nPOST / HTTP/1.1\r\n", "a\nContent-Length: 0", "\x00", "\r", []byte("POST / HTTP/1.1\r\n\r\n"))
	f.Add("a:", " \t ", "\u2028", "\x7f", "é", []byte(nil))
	target := open(f, Spec{URL: "http://example.com/hook"})
	f.Fuzz(func(t *testing.T, name, value, contentType, trace, id string, payload []byte) {
		m := &delivery.Request{
			MessageID: id, Payload: payload, ContentType: contentType, TraceParent: trace, Attributes: []delivery.Attribute{{Name: name, Value: value}},
		}
		fields, err := target.fields(nil, m, noSecrets, time.Now())
		if err != nil {
			return
		}
		got := readOne(t, append(target.appendHead(nil, fields, len(payload)), payload...))
		want := http.Header{"Content-Length": got.Header["Content-Length"]}
		for _, field := range fields {
			want.Add(field.Name, strings.Trim(field.Value, " \t"))
		}
		if got.Body != string(payload) || got.Length != int64(len(payload)) || !reflect.DeepEqual(got.Header, want) {
			t.Errorf("got %+v, want %v", got, want)
		}
	})
}

// A receiver that does not read leaves the request in the sender's kernel, as a network outage does.
func TestAbandonedRequestIsNotSentLater(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	m := message()
	m.Payload = make([]byte, 1<<20)
	target := openWith(t, Options{AllowLoopback: true}, Spec{URL: "http://" + l.Addr().String()})
	if o := send(t, target, m, time.Second); o.SideEffect != policy.Unknown {
		t.Fatalf("%+v", o)
	}
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if n, err := io.Copy(io.Discard, c); err == nil || n >= 1<<20 {
		t.Errorf("%d bytes arrived after the timeout, then %v", n, err)
	}
}
