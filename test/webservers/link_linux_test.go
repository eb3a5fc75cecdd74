package webservers

import (
	"bufio"
	"bytes"
	"encoding/binary"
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

	"github.com/sealane/sealane/internal/testscale"
	"github.com/sealane/sealane/internal/testwait"
	"github.com/sealane/sealane/test/internal/programs"
	"github.com/sealane/sealane/test/internal/realnode"
)

// oneWay is how long a packet takes in each direction.
const oneWay = 40 * time.Millisecond

// link puts distance between a node and a server on one host. A TCP relay would not do, because it acknowledges bytes
// itself, and not every kernel has netem. So the link delays the packets of a TUN device.
//
// The server listens on the device's own address, near. The node dials far, which is routed into the device. The link
// swaps the source and the destination of each packet and sends it back, so each side sees the other at far. The
// checksums stay valid, because they are sums over both addresses.
type link struct {
	near, far string // host:port
	device    *os.File
	paused    sync.Mutex // locked while no packet may reach the server

	mu       sync.Mutex
	conns    map[uint16]*tcpHistory // by the node's port
	requests map[attempt]sentRequest
	closes   int // connections on which the server has sent a FIN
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

type packet struct {
	bytes []byte
	due   time.Time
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
	toServer := make(chan packet, 4096)
	toNode := make(chan packet, 4096)
	var forwarding sync.WaitGroup
	forwarding.Go(func() { l.receive(toServer, toNode) })
	forwarding.Go(func() { l.deliver(toServer, &l.paused) })
	forwarding.Go(func() { l.deliver(toNode, new(sync.Mutex)) })
	t.Cleanup(func() {
		l.device.Close()
		forwarding.Wait()
	})
	return l
}

// receive queues the device's TCP packets until the device is closed.
func (l *link) receive(toServer, toNode chan<- packet) {
	defer close(toServer)
	defer close(toNode)
	buffer := make([]byte, 1<<16)
	for {
		n, err := l.device.Read(buffer)
		if err != nil {
			return
		}
		p := slices.Clone(buffer[:n])
		if version, protocol := p[0]>>4, p[9]; version != 4 || protocol != unix.IPPROTO_TCP {
			continue
		}
		headerLength := (p[0] & 0xf) * 4
		segment := p[headerLength:]
		l.observe(segment)
		copy(p[12:16], buffer[16:20])
		copy(p[16:20], buffer[12:16])
		queue := toServer
		if isFromServer(segment) {
			queue = toNode
		}
		queue <- packet{p, time.Now().Add(oneWay)}
	}
}

func (l *link) deliver(queue <-chan packet, paused *sync.Mutex) {
	for p := range queue {
		time.Sleep(time.Until(p.due))
		paused.Lock()
		_, _ = l.device.Write(p.bytes) // it fails only after the test has closed the device
		paused.Unlock()
	}
}

// keepInTransit runs an action that makes the server close its connections. No packet reaches the server from a moment
// before the action until a moment after the first close.
func (l *link) keepInTransit(t *testing.T, action func()) {
	const moment = 200 * time.Millisecond
	l.paused.Lock()
	defer l.paused.Unlock()
	time.Sleep(moment)
	before := l.countCloses()
	action()
	testwait.Until(t, "the server closes a connection", func() bool { return l.countCloses() > before })
	time.Sleep(moment)
}

func (l *link) countCloses() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closes
}

// The flags of a TCP segment.
const (
	flagFIN = 1 << iota
	flagSYN
	flagRST
)

func isFromServer(segment []byte) bool { return binary.BigEndian.Uint16(segment) == serverPort }

// observe records a TCP segment.
func (l *link) observe(segment []byte) {
	source := binary.BigEndian.Uint16(segment)
	destination := binary.BigEndian.Uint16(segment[2:])
	flags := segment[13]
	l.mu.Lock()
	defer l.mu.Unlock()
	if isFromServer(segment) {
		switch conn := l.conns[destination]; {
		case conn == nil || conn.reset:
		case flags&flagRST != 0:
			conn.reset = true
		default:
			conn.acknowledged = binary.BigEndian.Uint32(segment[8:])
			if flags&flagFIN != 0 && !conn.fin {
				conn.fin = true
				l.closes++
			}
		}
		return
	}
	if flags&flagSYN != 0 {
		l.conns[source] = &tcpHistory{}
	}
	headerLength := (segment[12] >> 4) * 4
	payload := segment[headerLength:]
	if request, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(payload))); err == nil {
		a := attempt{request.Header.Get("Idempotency-Key"), request.Header.Get("Sealane-Attempt")}
		l.requests[a] = sentRequest{l.conns[source], binary.BigEndian.Uint32(segment[4:])}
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
