package webhook

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/test/support/deliverytest"
)

// buggyNetwork makes one connection, which panics at a place.
type buggyNetwork struct {
	*net.Resolver
	net.Conn
	place   string
	closed  atomic.Bool
	written atomic.Int64
}

func (n *buggyNetwork) Dial(ctx context.Context, address string) (_ net.Conn, err error) {
	n.Conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
	return n, err
}

func (n *buggyNetwork) pass(place string) {
	if n.place == place {
		panic(bug.ErrPlanted)
	}
}

func (n *buggyNetwork) Read(p []byte) (int, error) {
	size, err := n.Conn.Read(p)
	if n.written.Load() >= firstWrite { // more than any handshake
		n.pass("read")
	}
	return size, err
}

func (n *buggyNetwork) Write(p []byte) (int, error) {
	if n.written.Add(int64(len(p))) > firstWrite {
		n.pass("upload")
	}
	return n.Conn.Write(p)
}

func (n *buggyNetwork) Close() error {
	n.closed.Store(true)
	return n.Conn.Close()
}

// The upload of HTTP/1 and the read of HTTP/2 run on goroutines of their own.
func TestPanicReachesTheSenderAndDropsTheConnection(t *testing.T) {
	for _, place := range []string{"gate", "upload", "read"} {
		t.Run("http1 "+place, func(t *testing.T) {
			r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
			sendWithPanic(t, place, Options{}, r.URL())
		})
		t.Run("http2 "+place, func(t *testing.T) {
			r := deliverytest.NewFrameReceiver(t, false, deliverytest.AnswerFrames(200))
			sendWithPanic(t, place, Options{Roots: r.Roots()}, r.URL())
		})
	}
}

func sendWithPanic(t *testing.T, place string, o Options, url string) {
	network := &buggyNetwork{place: place}
	o.AllowLoopback = true
	o.Network = network
	target := openWith(t, o, Spec{URL: url})
	bugs := bug.Handler(func(string, error, ...any) {})
	conn, err := target.Connect(bug.WithHandler(t.Context(), bugs))
	if err != nil {
		t.Fatal(err)
	}
	message := deliverytest.Message()
	message.Payload = make([]byte, 2*firstWrite)
	gate := func() error {
		network.pass("gate")
		return nil
	}
	if bugs.Run(bug.Send, func() { conn.Send(t.Context(), message, gate) }) == nil {
		t.Error("Send has returned")
	}
	if !network.closed.Load() {
		t.Error("the socket is open")
	}
	conn.Release()
	if open := target.Stats().Open; open != 0 {
		t.Errorf("the target keeps %d connections", open)
	}
}
