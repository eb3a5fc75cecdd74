package localuser

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testwait"
)

var check = testcheck.NoError

// connect returns both ends of a new connection. With mapped, the client has an IPv6 socket.
func connect(t testing.TB, host string, mapped bool) (client, server *net.TCPConn) {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(host)})
	if err != nil && host == "::1" {
		t.Skip("SKIPPED: this machine has no IPv6")
	}
	check(t, err)
	defer listener.Close()
	to := listener.Addr().(*net.TCPAddr)
	if mapped {
		client = dialMapped(t, to.AddrPort())
	} else {
		client, err = net.DialTCP("tcp", nil, to)
		check(t, err)
	}
	server, err = listener.AcceptTCP()
	check(t, err)
	t.Cleanup(func() {
		client.Close()
		server.Close()
	})
	return client, server
}

func dialMapped(t testing.TB, to netip.AddrPort) *net.TCPConn {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Skip("SKIPPED: this machine has no IPv6")
	}
	file := os.NewFile(uintptr(fd), "client")
	defer file.Close()
	check(t, unix.Connect(fd, &unix.SockaddrInet6{Addr: to.Addr().As16(), Port: int(to.Port())}))
	conn, err := net.FileConn(file)
	check(t, err)
	return conn.(*net.TCPConn)
}

// inEveryCase runs a test for each kind of address.
func inEveryCase(t *testing.T, test func(t *testing.T, client, server *net.TCPConn)) {
	for name, host := range map[string]string{"IPv4": "127.0.0.1", "IPv6": "::1", "mapped": "127.0.0.1"} {
		t.Run(name, func(t *testing.T) {
			client, server := connect(t, host, name == "mapped")
			test(t, client, server)
		})
	}
}

func wantRefusal(t *testing.T, conn net.Conn, words string) {
	t.Helper()
	err := (&Conn{conn: conn}).Check()
	if !errors.Is(err, apierr.ErrOtherUser) || !strings.Contains(err.Error(), words) {
		t.Errorf("got %v, want a refusal with %q", err, words)
	}
}

func TestOwnUserIsServed(t *testing.T) {
	inEveryCase(t, func(t *testing.T, client, server *net.TCPConn) {
		check(t, (&Conn{conn: client}).Check())
		first := &Conn{conn: server}
		check(t, first.Check())
		check(t, client.CloseWrite()) // as netcat does after its request
		check(t, (&Conn{conn: server}).Check())
		check(t, client.Close())
		check(t, first.Check())
	})
}

// Each way hides a fault of the other from the tests of Check.
func TestBothWaysFindTheOwner(t *testing.T) {
	inEveryCase(t, func(t *testing.T, _, server *net.TCPConn) {
		for _, way := range []func(net.Conn) (uint32, error){searchTables, lookUp} {
			uid, err := way(server)
			if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EPROTONOSUPPORT) {
				t.Skip("SKIPPED: this machine has no sock_diag")
			}
			check(t, err)
			if int(uid) != os.Geteuid() {
				t.Errorf("the owner is %d", uid)
			}
		}
	})
}

func TestOtherUserIsRefused(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("SKIPPED: giving a socket to another user needs root")
	}
	inEveryCase(t, func(t *testing.T, client, server *net.TCPConn) {
		raw, err := client.SyscallConn()
		check(t, err)
		check(t, raw.Control(func(fd uintptr) { check(t, unix.Fchown(int(fd), 4002, 4002)) }))
		wantRefusal(t, server, "not uid 4002")
	})
}

// The kernel reports a closed socket as root's.
func TestClosedSocketIsRefused(t *testing.T) {
	inEveryCase(t, func(t *testing.T, client, server *net.TCPConn) {
		check(t, client.Close())
		wantRefusal(t, server, "unknown")
	})
}

func TestAddressesOfAResetConnectionProveNothing(t *testing.T) {
	inEveryCase(t, func(t *testing.T, client, server *net.TCPConn) {
		check(t, client.SetLinger(0))
		check(t, client.Close())
		testwait.Until(t, "the reset", func() bool { return wasReset(server) })
		listener, err := net.Listen("tcp", server.LocalAddr().String())
		check(t, err)
		defer listener.Close()
		dialer := net.Dialer{LocalAddr: server.RemoteAddr()}
		successor, err := dialer.Dial("tcp", server.LocalAddr().String())
		if errors.Is(err, unix.EADDRINUSE) {
			t.Skip("another process has taken the client's port")
		}
		check(t, err)
		defer successor.Close()
		wantRefusal(t, server, "unknown")
	})
}

// elsewhere is a connection whose other end has no socket in this network namespace.
type elsewhere struct {
	net.Conn
	remote net.Addr
}

func (e elsewhere) RemoteAddr() net.Addr { return e.remote }

func TestListenerOnTheCallersPortProvesNothing(t *testing.T) {
	inEveryCase(t, func(t *testing.T, _, server *net.TCPConn) {
		listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: server.LocalAddr().(*net.TCPAddr).IP})
		check(t, err)
		defer listener.Close()
		wantRefusal(t, elsewhere{server, listener.Addr()}, "another network namespace")
		wantRefusal(t, elsewhere{server, listener.Addr()}, "WSL's mirrored mode")
	})
}

func FuzzSearchTable(f *testing.F) {
	key := []byte(": 0100007F:9C40 0100007F:1D1A ")
	f.Add("  12" + string(key) + "01 00000000:00000000 02:000005A1 00000000  1000        0 81234 2 0000000000000000\n")
	f.Add("  12" + string(key) + "06 00000000:00000000 03:000005A1")
	f.Fuzz(func(t *testing.T, table string) {
		uid, err := searchTable(strings.NewReader(table), key)
		if err == nil && !strings.Contains(table, string(key)) {
			t.Errorf("found the user %d in a table without the addresses", uid)
		}
	})
}

func BenchmarkOwnerOf(b *testing.B) {
	for range 6000 { // 12,000 sockets
		connect(b, "127.0.0.1", false)
	}
	var servers []*net.TCPConn
	for range 100 {
		_, server := connect(b, "127.0.0.1", false)
		servers = append(servers, server)
	}
	for i := 0; b.Loop(); i++ {
		_, err := ownerOf(servers[i%len(servers)])
		check(b, err)
	}
}
