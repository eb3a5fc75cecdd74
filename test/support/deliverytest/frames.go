package deliverytest

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/sealane/sealane/test/support/testcert"
)

// Stream is one HTTP/2 request, as passed to a FrameStep.
type Stream struct {
	ID     uint32
	Framer *http2.Framer
	Conn   net.Conn
}

// Head writes response headers. With end, a status of 200 or above finishes the stream.
func (s *Stream) Head(status int, end bool) error {
	var b bytes.Buffer
	field := hpack.HeaderField{Name: ":status", Value: strconv.Itoa(status)}
	if err := hpack.NewEncoder(&b).WriteField(field); err != nil {
		return err
	}
	return s.Framer.WriteHeaders(http2.HeadersFrameParam{
		StreamID:      s.ID,
		BlockFragment: b.Bytes(),
		EndStream:     end,
		EndHeaders:    true,
	})
}

// FrameStep handles one request for a FrameReceiver. Returning false or an error closes the connection.
type FrameStep func(s *Stream) (keep bool, err error)

// FrameReceiver is an HTTP/2 server over TLS that writes raw frames. Each request is handled by the next step of a
// script, and the last step repeats.
type FrameReceiver struct {
	listener net.Listener
	config   *tls.Config
	roots    *x509.CertPool
	early    bool
	headers  atomic.Int64
	mu       sync.Mutex
	script   []FrameStep
	open     map[net.Conn]bool
	wg       sync.WaitGroup
}

// NewFrameReceiver starts a FrameReceiver on loopback. A step runs when its request has ended (END_STREAM) or, if early
// is set, as soon as the request's HEADERS frame arrives.
func NewFrameReceiver(t testing.TB, early bool, script ...FrameStep) *FrameReceiver {
	t.Helper()
	own := testcert.SelfSigned("receiver", testcert.Hosts("127.0.0.1"))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &FrameReceiver{
		listener: l, roots: own.Pool(), early: early, script: script, open: map[net.Conn]bool{},
		config: &tls.Config{Certificates: []tls.Certificate{own.TLS}, NextProtos: []string{"h2"}},
	}
	r.wg.Go(r.accept)
	t.Cleanup(r.Close)
	return r
}

// URL returns the URL at which the receiver listens.
func (r *FrameReceiver) URL() string { return "https://" + r.listener.Addr().String() + "/hook" }

// Roots returns a certificate pool that trusts the receiver's certificate.
func (r *FrameReceiver) Roots() *x509.CertPool { return r.roots }

// Requests returns the number of HEADERS frames received.
func (r *FrameReceiver) Requests() int64 { return r.headers.Load() }

// Close stops listening and closes every connection.
func (r *FrameReceiver) Close() {
	r.listener.Close()
	r.CloseConns()
	r.wg.Wait()
}

// CloseConns closes the connections that are open now.
func (r *FrameReceiver) CloseConns() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c := range r.open {
		c.Close()
	}
}

func (r *FrameReceiver) accept() {
	for {
		raw, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.mu.Lock()
		r.open[raw] = true
		r.mu.Unlock()
		r.wg.Go(func() {
			_ = r.serve(tls.Server(raw, r.config)) // tests observe connection errors at the client
			raw.Close()
			r.mu.Lock()
			delete(r.open, raw)
			r.mu.Unlock()
		})
	}
}

var errPreface = errors.New("not the HTTP/2 client preface")

func (r *FrameReceiver) serve(c net.Conn) error {
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(c, preface); err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		return errPreface
	}
	f := http2.NewFramer(c, c)
	if err := f.WriteSettings(); err != nil {
		return err
	}
	for {
		frame, err := f.ReadFrame()
		if err != nil {
			return err
		}
		ended := false
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				err = f.WriteSettingsAck()
			}
		case *http2.PingFrame:
			if !frame.IsAck() {
				err = f.WritePing(true, frame.Data)
			}
		case *http2.HeadersFrame:
			r.headers.Add(1)
			ended = frame.StreamEnded() || r.early
		case *http2.DataFrame:
			ended = frame.StreamEnded() && !r.early
		}
		if err != nil {
			return err
		}
		if ended {
			keep, err := r.step()(&Stream{ID: frame.Header().StreamID, Framer: f, Conn: c})
			if err != nil || !keep {
				return err
			}
		}
	}
}

func (r *FrameReceiver) step() FrameStep {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.script[min(int(r.headers.Load()), len(r.script))-1]
}

// AnswerFrames returns a step that sends a complete response without a body.
func AnswerFrames(status int) FrameStep {
	return func(s *Stream) (bool, error) { return true, s.Head(status, true) }
}

// ResetStream resets the request's stream and keeps the connection.
func ResetStream(code http2.ErrCode) FrameStep {
	return func(s *Stream) (bool, error) { return true, s.Framer.WriteRSTStream(s.ID, code) }
}

// GoAway sends GOAWAY and closes the connection. The frame's last stream ID is the request's stream ID plus fromOwn, so
// a negative fromOwn tells the client that the request was not processed.
func GoAway(fromOwn int, code http2.ErrCode) FrameStep {
	return func(s *Stream) (bool, error) {
		return false, s.Framer.WriteGoAway(uint32(int(s.ID)+fromOwn), code, nil)
	}
}

// DropFrames closes the connection without an answer.
func DropFrames(*Stream) (bool, error) { return false, nil }

// IgnoreFrames never answers and keeps the connection.
func IgnoreFrames(*Stream) (bool, error) { return true, nil }
