package webservers

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// oneWay is how long a packet takes in each direction.
const oneWay = 40 * time.Millisecond

// link puts distance between a node and a server on one host. A TCP relay would not do, because it acknowledges bytes
// itself, and not every kernel has netem. So the link delays the packets of a TUN device.
//
// The server listens on the device's own address, near. The node dials far, which is routed into the device. The link
// swaps the source and the destination of each packet and sends it back, so each side sees the other at far.
type link struct {
	near, far string // host:port
	device    *os.File

	mu       sync.Mutex
	conns    map[uint16]*tcpHistory // by the node's port
	requests map[attempt]sentRequest
	closes   int // connections on which the server has sent a FIN
	paused   bool
	kept     []packet // for the server, while the link is paused
}

// attempt identifies a request, in the ledger and on the wire.
type attempt struct{ webhookID, number string }

// tcpHistory is what a server has sent on one connection, up to its first reset.
type tcpHistory struct {
	acknowledged uint32 // the sequence number of the first byte that it has not acknowledged
	fin, reset   bool
}

// sentRequest is a request that the link could read, because it had no TLS.
type sentRequest struct {
	conn  *tcpHistory
	start uint32 // the sequence number of its first byte
}

type delayed struct {
	packet packet
	due    time.Time
}

const serverPort = 8080

// links numbers the links, so that each test has a device and a subnet of its own.
var links atomic.Int32

func newLink(t *testing.T) *link {
	testscale.Check(t)
	if errNotIsolated != nil {
		t.Skipf("SKIPPED: the tests with real web servers: %v", errNotIsolated)
	}
	ip := programs.Find(t, "ip")
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Skipf("SKIPPED: the tests with real web servers, which need /dev/net/tun: %v", err)
	}
	number := links.Add(1)
	name := fmt.Sprint("link", number)
	request, err := unix.NewIfreq(name)
	check(t, err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	check(t, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))

	subnet := fmt.Sprintf("10.%d.%d.", number/256, number%256)
	for _, command := range []string{
		"link set lo up", "address add " + subnet + "1/24 dev " + name, "link set " + name + " txqueuelen 4096 up",
	} {
		realnode.Run(t, exec.Command(ip, strings.Fields(command)...))
	}
	l := &link{
		near:     fmt.Sprintf("%s1:%d", subnet, serverPort),
		far:      fmt.Sprintf("%s2:%d", subnet, serverPort),
		device:   os.NewFile(uintptr(fd), name),
		conns:    map[uint16]*tcpHistory{},
		requests: map[attempt]sentRequest{},
	}
	queue := make(chan delayed, 4096)
	var forwarding sync.WaitGroup
	forwarding.Go(func() { l.receive(queue) })
	forwarding.Go(func() { l.deliver(queue) })
	t.Cleanup(func() {
		l.device.Close()
		forwarding.Wait()
	})
	return l
}

// receive queues the device's TCP packets until the device is closed.
func (l *link) receive(queue chan<- delayed) {
	defer close(queue)
	buffer := make([]byte, 1<<16)
	for {
		n, err := l.device.Read(buffer)
		if err != nil {
			return
		}
		if p := packet(slices.Clone(buffer[:n])); p.isTCP() {
			l.observe(p)
			p.swapAddresses()
			queue <- delayed{p, time.Now().Add(oneWay)}
		}
	}
}

func (l *link) deliver(queue <-chan delayed) {
	for d := range queue {
		<-time.After(time.Until(d.due))
		l.forward(d.packet)
	}
}

func (l *link) forward(p packet) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.paused || p.isFromServer() {
		l.write(p)
		return
	}
	l.kept = append(l.kept, p)
	// A server whose last response stays unacknowledged takes it for lost, and then holds back its FIN.
	if p.flags()&(flagFIN|flagSYN|flagRST) == 0 && !l.conns[p.nodePort()].fin {
		l.write(p.withoutPayload())
	}
}

// write ignores its error, because it fails only after the test has closed the device.
func (l *link) write(p packet) { _, _ = l.device.Write(p) }

// setPaused starts or ends the keeping back of packets to the server.
func (l *link) setPaused(paused bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.paused = paused
	for _, p := range l.kept {
		l.write(p)
	}
	l.kept = nil
}

// keepInTransit runs an action that makes the server close its connections. No request reaches the server from a
// moment before the action until a moment after the first close.
func (l *link) keepInTransit(t *testing.T, action func()) {
	const moment = 200 * time.Millisecond
	l.setPaused(true)
	defer l.setPaused(false)
	<-time.After(moment)
	before := l.countCloses()
	action()
	testwait.Until(t, "the server closes a connection", func() bool { return l.countCloses() > before })
	<-time.After(moment)
}

func (l *link) countCloses() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closes
}

// observe records what a packet says about its connection.
func (l *link) observe(p packet) {
	l.mu.Lock()
	defer l.mu.Unlock()
	conn := l.conns[p.nodePort()]
	if conn == nil || !p.isFromServer() && p.flags()&flagSYN != 0 {
		conn = &tcpHistory{}
		l.conns[p.nodePort()] = conn
	}
	switch {
	case !p.isFromServer():
		if request, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(p.payload()))); err == nil {
			a := attempt{request.Header.Get("Idempotency-Key"), request.Header.Get("Sealane-Attempt")}
			l.requests[a] = sentRequest{conn, p.sequence()}
		}
	case conn.reset:
	case p.flags()&flagRST != 0:
		conn.reset = true
	default:
		conn.acknowledged = p.acknowledged()
		if p.flags()&flagFIN != 0 && !conn.fin {
			conn.fin = true
			l.closes++
		}
	}
}

// crossedClose reports whether the packets prove that a request came after the server's close. seen is false if the
// link has not read the request.
func (l *link) crossedClose(a attempt) (crossed, seen bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	request, seen := l.requests[a]
	if !seen {
		return false, false
	}
	conn := request.conn
	return conn.fin && conn.reset && int32(conn.acknowledged-request.start) <= 0, true
}
