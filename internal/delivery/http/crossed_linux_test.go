package webhook

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// ending is a way in which a server ends a connection.
type ending string

const (
	endClose          ending = "close"
	endReset          ending = "reset"
	endNotifyClose    ending = "close_notify, close"
	endNotifyReset    ending = "close_notify, reset"
	endHalfCloseReset ending = "half-close, reset"
	endLinger         ending = "half-close, read on, close"
)

var endings = []ending{endClose, endReset, endNotifyClose, endNotifyReset, endHalfCloseReset, endLinger}

// moment says when a server ends a connection.
type moment string

const (
	inTransit   moment = "after the client's last check, before its first byte"
	neverComes  moment = "while the network drops the request"
	racing      moment = "at about the time of the first byte"
	unread      moment = "when the request has begun to arrive"
	partlyRead  moment = "after reading part of the request"
	afterHandle moment = "after handling the request"
	midResponse moment = "after the first bytes of the response"
)

var moments = []moment{inTransit, neverComes, racing, unread, partlyRead, afterHandle, midResponse}

// The payload sizes: one write, a few writes, and an upload that is still running when the server ends it.
var closingSizes = []int{100, 3 * firstWrite, 1 << 20}

// closing is one case of a server that ends a connection during a request.
type closing struct {
	ending  ending
	moment  moment
	size    int
	secured bool
	reused  bool
	share   float64 // from 0 to 1: how much of the request is read, or how late in the race the end comes

	strict, tunneled bool
}

func (c closing) name() string {
	return fmt.Sprintf("%s %s, %d bytes, TLS %t, reused %t", c.ending, c.moment, c.size, c.secured, c.reused)
}

// closingServer is the server's side of a closing.
type closingServer struct {
	closing
	tcp     *net.TCPConn
	top     net.Conn // TLS, or tcp
	in      *bufio.Reader
	handled bool
}

var closingCert = sync.OnceValue(func() *testcert.Certificate { return testcert.SelfSigned("receiver") })

// accept takes one connection, and answers its first request if the case is about a reused connection.
func (s *closingServer) accept(l net.Listener) error {
	c, err := l.Accept()
	if err != nil {
		return err
	}
	s.tcp = c.(*net.TCPConn)
	s.top = c
	if s.secured {
		secured := tls.Server(c, &tls.Config{Certificates: []tls.Certificate{closingCert().TLS}})
		if err := secured.Handshake(); err != nil {
			return err
		}
		s.top = secured
	}
	s.in = bufio.NewReader(s.top)
	if s.tunneled {
		if err := s.answer("HTTP/1.1 200 Connection established\r\n\r\n"); err != nil {
			return err
		}
	}
	if !s.reused {
		return nil
	}
	return s.answer("HTTP/1.1 204 OK\r\n\r\n")
}

func (s *closingServer) answer(response string) error {
	if err := s.readRequest(); err != nil {
		return err
	}
	_, err := io.WriteString(s.top, response)
	return err
}

func (s *closingServer) readRequest() error {
	request, err := http.ReadRequest(s.in)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, request.Body)
	return err
}

// prepareSocket drops all packets from the client if the case asks for that.
//
// It also makes the kernel hold back its acknowledgements, as it does on a busy connection. A server can
// then read a whole request and leave every byte of it unacknowledged.
func (s *closingServer) prepareSocket() error {
	raw, err := s.tcp.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0)
		if failed == nil && s.moment == neverComes {
			// The client's packets have a lower TTL than this. A socket filter would need root on some kernels.
			failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, 255)
		}
	})
	return errors.Join(err, failed)
}

// awaitMoment reads as much of the request as the case asks for. Errors are ignored, because handled says what matters.
func (s *closingServer) awaitMoment() {
	switch s.moment {
	case neverComes:
		<-time.After(time.Duration(s.share * float64(20*time.Millisecond)))
	case racing:
		_ = s.tcp.SetReadDeadline(time.Now().Add(time.Duration(s.share * float64(300*time.Microsecond))))
		s.handled = s.readRequest() == nil
		_ = s.tcp.SetReadDeadline(time.Time{})
	case unread:
		_, _ = s.tcp.Read(make([]byte, 1))
	case partlyRead:
		_, _ = io.CopyN(io.Discard, s.top, 1+int64(s.share*float64(s.size)))
	case afterHandle:
		s.handled = s.readRequest() == nil
	case midResponse:
		s.handled = s.readRequest() == nil
		_, _ = io.WriteString(s.top, "HTTP/1.1 200"[:1+int(s.share*11)])
	}
}

// end ends the connection. It calls closed once the client can see that. Errors are ignored, because the client may
// have reset the connection first.
func (s *closingServer) end(closed func()) {
	switch s.ending {
	case endNotifyClose, endNotifyReset:
		if secured, ok := s.top.(*tls.Conn); ok {
			_ = secured.CloseWrite()
		}
	case endHalfCloseReset, endLinger:
		_ = s.tcp.CloseWrite()
	}
	switch s.ending {
	case endReset, endNotifyReset, endHalfCloseReset:
		_ = s.tcp.SetLinger(0)
	case endLinger:
		closed()
		_, _ = io.Copy(io.Discard, s.tcp)
	}
	s.tcp.Close()
	closed()
}

// run plays the case over loopback, and returns the outcome and whether the server handled the request.
func (c closing) run(t *testing.T) (o delivery.Outcome, handled bool) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	server := &closingServer{closing: c}
	accepted := make(chan error, 1)
	go func() { accepted <- server.accept(l) }()

	// The adapter reads the clock between its last check of the connection and its first write. Loopback has no
	// distance, so only a close at that instant can cross the request.
	var beforeFirstByte atomic.Pointer[func()]
	frozen := time.Now()
	options := Options{AllowLoopback: true, Roots: closingCert().Pool(), Now: func() time.Time {
		if f := beforeFirstByte.Swap(nil); f != nil {
			(*f)()
		}
		return frozen
	}}
	target := c.open(t, options, l.Addr().String())
	defer target.Close()
	if c.reused {
		wantPublished(t, target)
	}
	conn := deliverytest.Claim(t, target)
	defer conn.Release()
	if err := <-accepted; err != nil {
		t.Fatal(err)
	}
	if err := server.prepareSocket(); err != nil {
		t.Fatal(err)
	}
	if c.moment == neverComes {
		// A small buffer blocks the upload, so that the reader and the writer race for the socket's error.
		if err := conn.(*reservedConn).wire.raw.(*net.TCPConn).SetWriteBuffer(firstWrite); err != nil {
			t.Fatal(err)
		}
	}

	var serving sync.WaitGroup
	serve := func() {
		closed := make(chan struct{})
		serving.Go(func() {
			server.awaitMoment()
			server.end(sync.OnceFunc(func() { close(closed) }))
		})
		if c.moment == inTransit {
			<-closed
		}
	}
	m := message()
	m.Payload = make([]byte, c.size)
	o = conn.Send(t.Context(), m, func() error {
		beforeFirstByte.Store(&serve)
		return nil
	})
	serving.Wait()
	deliverytest.CheckOutcome(t, o)
	return o, server.handled
}

func (c closing) open(t *testing.T, options Options, address string) *Target {
	spec := Spec{URL: "http://" + address, Strict: c.strict}
	if c.secured {
		spec.URL = "https://" + address
	}
	if c.tunneled {
		spec.URL = "http://example.com:81"
		options.Proxy = &url.URL{Scheme: "http", Host: address}
	}
	target := openWith(t, options, spec)
	resolveTo(target.a)
	target.armed = true // no reaper may read the clock
	return target
}

// check compares an outcome with what the server did.
func (c closing) check(o delivery.Outcome, handled bool) error {
	notPublished := o.SideEffect == policy.NotPublished
	sendsFIN := c.ending == endClose || c.ending == endNotifyClose
	switch {
	case o.SideEffect == policy.Published:
		return errors.New("delivered without a response")
	case notPublished && handled:
		return errors.New("NOT_PUBLISHED, and the server handled the request")
	case c.moment == neverComes && c.ending == endHalfCloseReset && !notPublished:
		return errors.New("a FIN and a reset came before the request, and it is not NOT_PUBLISHED")
	case c.moment == neverComes && sendsFIN && notPublished:
		return errors.New("a FIN without a reset was taken for a proof")
	case notPublished && c.moment != inTransit && c.moment != neverComes && c.moment != racing:
		return errors.New("NOT_PUBLISHED, and the request arrived before the close")
	case o.Evidence.Rule == ruleCrossedNew.id && (c.ending == endReset || c.ending == endNotifyReset):
		return errors.New("a reset without a FIN was taken for a proof")
	case !notPublished && c.moment == inTransit && (sendsFIN || c.ending == endHalfCloseReset):
		return errors.New("the request crossed the close, and is not NOT_PUBLISHED")
	case notPublished && c.moment == inTransit && c.ending == endLinger:
		return errors.New("NOT_PUBLISHED, and the server is still reading")
	case notPublished && c.reused != (resultWord(o) == "resend"), notPublished && c.reused == (resultWord(o) == "lane"):
		return errors.New("a reused connection must give a resend, and a new one a failure of the lane")
	}
	return nil
}

// allClosings returns every combination, each with a random share.
func allClosings(random *rand.Rand) (all []closing) {
	for _, e := range endings {
		for _, m := range moments {
			if e == endLinger && m == neverComes {
				continue // the server would never see the client's end
			}
			for _, size := range closingSizes {
				for variant := range 4 {
					all = append(all, closing{
						ending: e, moment: m, size: size, share: random.Float64(),
						secured: variant&1 != 0, reused: variant&2 != 0,
					})
				}
			}
		}
	}
	return all
}

// TestClosesAtEveryMoment: a request is NOT_PUBLISHED if it crossed the server's close, and never if it was handled.
func TestClosesAtEveryMoment(t *testing.T) {
	for _, seed := range testscale.Seeds(t, 1, 50) {
		var cases sync.WaitGroup
		var handledCount, proved atomic.Int32
		running := make(chan struct{}, 64) // a close without a reset takes resetWait, so the cases overlap
		all := allClosings(rand.New(rand.NewPCG(seed, 0)))
		repeat := testscale.Repeat(t, seed)
		for _, c := range all {
			running <- struct{}{}
			cases.Go(func() {
				defer func() { <-running }()
				t.Run(c.name(), func(t *testing.T) {
					o, handled := c.run(t)
					if err := c.check(o, handled); err != nil {
						t.Errorf("%v: %+v\n%s", err, o, repeat)
					}
					if handled {
						handledCount.Add(1)
					}
					if o.Evidence.Rule == ruleCrossedNew.id {
						proved.Add(1)
					}
				})
			})
		}
		cases.Wait()
		t.Logf("seed %d: %d cases, %d handled, %d with the proof", seed, len(all), handledCount.Load(), proved.Load())
	}
}

func TestCrossedCloseHasTheCounts(t *testing.T) {
	for secured, overhead := range map[bool]int64{false: 0, true: 22} { // the overhead of one record of TLS 1.3
		o, _ := closing{ending: endClose, moment: inTransit, size: 100, secured: secured, reused: true}.run(t)
		sent := o.Evidence.BytesWritten + overhead
		if !strings.HasSuffix(o.Evidence.Detail, fmt.Sprintf(" %d bytes sent, %d unacknowledged", sent, sent)) {
			t.Errorf("TLS %t: %+v", secured, o)
		}
	}
}

func TestCrossedCloseStaysUnknown(t *testing.T) {
	for _, c := range []closing{{strict: true}, {tunneled: true}} {
		c.ending = endClose
		c.moment = inTransit
		c.reused = true
		if o, _ := c.run(t); !is(o, "HTTP_H3", policy.Unknown, policy.MessageRetriable, classReset) {
			t.Errorf("%+v: %+v", c, o)
		}
	}
}

// TestBareResetIsReportedOnce: after the first call has taken the error of a bare reset, a read gets EOF and a write
// gets EPIPE, just as after a FIN. No order of the calls may make a proof of that.
func TestBareResetIsReportedOnce(t *testing.T) {
	for _, calls := range []string{"read write", "read read write", "write read", "write write read"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		rc := deliverytest.Claim(t, open(t, Spec{URL: "http://" + l.Addr().String()})).(*reservedConn)
		defer rc.Release()
		server := &closingServer{ending: endReset, moment: neverComes}
		if err := server.accept(l); err != nil {
			t.Fatal(err)
		}
		if err := server.prepareSocket(); err != nil {
			t.Fatal(err)
		}
		s := armed(rc.wire, openGate)
		if _, err := rc.wire.Write([]byte("POST")); err != nil {
			t.Fatal(err)
		}
		server.end(func() {})
		for call := range strings.FieldsSeq(calls) {
			use := map[string]func([]byte) (int, error){"read": rc.wire.Read, "write": rc.wire.Write}[call]
			testwait.Until(t, "a "+call+" fails", func() bool {
				_, err := use([]byte{0})
				return err != nil
			})
		}
		if proof, ok := rc.crossedClose(s, nil); ok {
			t.Errorf("%s: %+v", calls, proof)
		}
	}
}
