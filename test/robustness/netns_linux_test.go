package robustness

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestNamespaces checks that each cut blocks exactly the intended traffic.
func TestNamespaces(t *testing.T) {
	programs.Find(t, "ip")
	n, err := NewNamespaces()
	if err != nil {
		t.Skip(err)
	}
	defer func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}()
	var conns [2]net.PacketConn // UDP, to test each direction separately
	for i := range 2 {
		s, err := n.Site(fmt.Sprint("n", i+1))
		must(t, err)
		host, _, err := net.SplitHostPort(s.Peer)
		must(t, err)
		inside, err := n.(*Namespaces).node(s.ID)
		must(t, err)
		must(t, inside.enter(func() (err error) { conns[i], err = net.ListenPacket("udp", host+":0"); return err }))
		defer conns[i].Close()
	}
	expect := func(when string, there, back bool) {
		t.Helper()
		for from, open := range []bool{there, back} {
			to := 1 - from
			route := fmt.Sprintf("%s: n%d reaches n%d", when, from+1, to+1)
			reached := func() bool { return arrives(t, conns[from], conns[to]) }
			if open {
				// A bridge forwards only some time after a link is up, and a lost ARP request is repeated a second later.
				testwait.Until(t, route, reached)
			} else if reached() {
				t.Errorf("%s, and should not", route)
			}
		}
	}
	ctx := t.Context()
	expect("at first", true, true)
	must(t, n.Block(ctx, "n1", "n2"))
	expect("n1 does not reach n2", false, true)
	must(t, n.Unblock(ctx, "n1", "n2"))
	expect("healed", true, true)
	must(t, n.Unplug(ctx, "n2"))
	expect("unplugged", false, false)
	must(t, n.Plug(ctx, "n2"))
	expect("plugged in", true, true)
	hubIsReached(ctx, t, n)
}

// arrives sends one datagram, and reports whether it arrives within 300 ms. Each has a text of its own, because the kernel
// keeps earlier ones until it has found the neighbour, and delivers them then.
func arrives(t *testing.T, from, to net.PacketConn) bool {
	t.Helper()
	text := rand.Text()
	_, _ = from.WriteTo([]byte(text), to.LocalAddr()) // a pulled cable may be an error here
	must(t, to.SetReadDeadline(time.Now().Add(300*time.Millisecond)))
	got := make([]byte, len(text))
	for string(got) != text {
		if _, _, err := to.ReadFrom(got); err != nil {
			return false
		}
	}
	return true
}

// hubIsReached dials the receiver's address from inside a namespace.
func hubIsReached(ctx context.Context, t *testing.T, n Net) {
	t.Helper()
	l, err := n.Listen()
	must(t, err)
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			fmt.Fprintln(c, "hello")
			c.Close()
		}
	}()
	inside, err := n.(*Namespaces).node("n1")
	must(t, err)
	c, err := inside.dial(ctx, l.Addr().String())
	must(t, err)
	defer c.Close()
	if line, err := bufio.NewReader(c).ReadString('\n'); line != "hello\n" {
		t.Errorf("read %q, %v", line, err)
	}
}
