package webhook

import (
	"errors"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/test/support/deliverytest"
)

// The targets of one node share a connection limit, so that many destinations cannot use up the node's file
// descriptors. Busy targets keep their connections, and idle ones are closed until half of the limit is free.
func TestTotalConnections(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	clock := newClock()
	a := New(Options{AllowLoopback: true, MaxConns: 4, Now: clock.now})
	var hands []delivery.Conn
	var last delivery.Target
	for i := range 5 {
		target, err := a.Open(Spec{URL: r.URL()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(target.Close)
		c, err := target.Connect(t.Context())
		if i < 4 {
			if err != nil {
				t.Fatal(err)
			}
			hands, last = append(hands, c), target
			continue
		}
		var full *delivery.ConnectError
		if !errors.As(err, &full) || full.Class != delivery.ClassNoConnection || full.Blocked {
			t.Errorf("the fifth connection: %v", err)
		}
	}
	for _, h := range hands {
		h.Release()
	}
	if n := a.open.Load(); n != 4 {
		t.Errorf("%d connections are kept of 4 at work", n)
	}
	clock.add(minIdleToEvict)
	for range 5 {
		c, ok := last.TryConn()
		if !ok {
			t.Fatal("a target at work lost its connection")
		}
		c.Release()
	}
	if n := a.open.Load(); n != 2 {
		t.Errorf("%d connections are kept after a rest, want half of 4", n)
	}
}

// TestHungTargetsLeaveRoom: targets that hold all the connections they can get do not keep another target from its
// first one. A refusal says that the peer is not at fault.
func TestHungTargetsLeaveRoom(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	a := New(Options{AllowLoopback: true, MaxConns: 16})
	var held []int
	for range 5 {
		target, err := a.Open(Spec{URL: r.URL()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(target.Close)
		for err == nil {
			var c delivery.Conn
			if c, err = target.Connect(t.Context()); err == nil {
				t.Cleanup(c.Release)
			}
		}
		var full *delivery.ConnectError
		if !errors.As(err, &full) || full.Class != delivery.ClassNoConnection || !full.Local || full.Blocked {
			t.Errorf("%+v", err)
		}
		held = append(held, target.Stats().Open)
	}
	if !slices.Equal(held, []int{8, 3, 2, 1, 1}) {
		t.Errorf("connections in the order of asking: %v", held)
	}
}

// TestNoMoreFiles: running out of file descriptors is not blamed on the peer.
func TestNoMoreFiles(t *testing.T) {
	dial := &net.OpError{Op: "dial", Err: os.NewSyscallError("socket", syscall.EMFILE)}
	for _, err := range []error{dial, &net.DNSError{UnwrapErr: dial}} {
		if got := egress.DialError(err); got.Class != delivery.ClassNoConnection || !got.Local || got.Blocked {
			t.Errorf("%v: %+v", err, got)
		}
	}
}

// TestIdleMakesRoom: idle connections of many targets are closed to make room for busy targets, which keep theirs.
func TestIdleMakesRoom(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK", "Keep-Alive: timeout=600"))
	clock := newClock()
	a := New(Options{AllowLoopback: true, MaxConns: 4, Now: clock.now})
	var targets []delivery.Target
	for range 5 {
		target, err := a.Open(Spec{URL: r.URL()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(target.Close)
		send(t, target.(*Target), message(), time.Minute)
		targets = append(targets, target)
		clock.add(minIdleToEvict)
	}
	for i, target := range targets {
		c, ok := target.TryConn()
		if ok != (i >= 3) {
			t.Errorf("target %d has a connection: %v", i, ok)
		}
		if ok {
			c.Release()
		}
	}
	targets[3].Close()
	deliverytest.Claim(t, targets[0]).Release()
	if c, ok := targets[4].TryConn(); !ok || a.open.Load() != 2 {
		t.Errorf("kept: %v, open: %d", ok, a.open.Load())
	} else {
		c.Release()
	}
}

// TestNoRoom: where every connection of the node was used a moment ago, a target that has none still gets one.
func TestNoRoom(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	a := New(Options{AllowLoopback: true, MaxConns: 2, Now: newClock().now})
	for range 4 {
		target, err := a.Open(Spec{URL: r.URL()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(target.Close)
		deliverytest.Claim(t, target).Release()
	}
	if n := a.open.Load(); n != 2 {
		t.Errorf("%d are open of 2", n)
	}
}
