package localuser

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

var errNoSocket = errors.New("its socket is closed, is in another network namespace, " +
	"or is in Windows, like that of a browser that calls a node in WSL's mirrored mode")

// ownerOf returns the user who owns the other end of a TCP connection within this machine.
func ownerOf(conn net.Conn) (uid uint32, err error) {
	uid, err = lookUp(conn)
	if err != nil {
		// A kernel or a sandbox may lack netlink. Its error may be that for a missing socket.
		uid, err = searchTables(conn)
	}
	switch {
	case wasReset(conn):
		return 0, errNoSocket
	case fmt.Sprint(uid) == overflowUID():
		return 0, errors.New("it may be outside the node's user namespace")
	}
	return uid, err
}

// searching lets one search run at a time, so that searches use at most one core and one descriptor.
var searching sync.Mutex

// searchTables finds the owner in /proc, which takes longer the more sockets the machine has.
func searchTables(conn net.Conn) (uid uint32, err error) {
	searching.Lock()
	defer searching.Unlock()
	// A table is no snapshot: a read can skip a socket when another one closes meanwhile.
	for range 3 {
		uid, err = search("/proc/self/net/tcp", tableKey(conn, net.IP.To4))
		if errors.Is(err, errNoSocket) { // an IPv6 socket, such as Java's, can also connect to an IPv4 address
			uid, err = search("/proc/self/net/tcp6", tableKey(conn, net.IP.To16))
		}
		if err == nil {
			break
		}
	}
	return uid, err
}

// tableKey returns the addresses of a connection's other end as a table prints them, after the number of the line.
func tableKey(conn net.Conn, form func(net.IP) net.IP) []byte {
	key := []byte(": ")
	for _, end := range []*net.TCPAddr{conn.RemoteAddr().(*net.TCPAddr), conn.LocalAddr().(*net.TCPAddr)} {
		for word := range slices.Chunk(form(end.IP), 4) {
			key = fmt.Appendf(key, "%08X", binary.NativeEndian.Uint32(word))
		}
		key = fmt.Appendf(key, ":%04X ", end.Port)
	}
	return key
}

func search(path string, key []byte) (uid uint32, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return searchTable(f, key)
}

func searchTable(table io.Reader, key []byte) (uid uint32, err error) {
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		if _, rest, found := bytes.Cut(lines.Bytes(), key); found {
			var state uint8
			var inode uint64
			var skip string
			_, err := fmt.Sscanf(string(rest), "%x %s %s %s %d %s %d", &state, &skip, &skip, &skip, &uid, &skip, &inode)
			if err == nil && isConnected(state, inode) {
				return uid, nil
			}
		}
	}
	return 0, cmp.Or(lines.Err(), errNoSocket)
}

// isConnected reports whether a socket can be the other end of a connection. A closed socket has no inode, and the
// kernel may report it as root's.
func isConnected(state uint8, inode uint64) bool {
	return inode != 0 && state != unix.BPF_TCP_SYN_SENT && state != unix.BPF_TCP_LISTEN
}

// wasReset reports whether an accepted connection has ended. Its requests can still be read then, while its addresses
// may already belong to a new connection of another user.
func wasReset(conn net.Conn) bool {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return false // the wrapper of an outgoing connection, which takes no calls
	}
	var notConnected error
	raw, err := tcp.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { _, notConnected = syscall.Getpeername(int(fd)) })
	}
	return err != nil || notConnected != nil
}

// overflowUID returns the ID that the kernel reports for all users outside this process's user namespace, or "" if the
// namespace maps every user. A node that runs under that ID must not take them all for its own user.
var overflowUID = sync.OnceValue(func() string {
	mapping, err := os.ReadFile("/proc/self/uid_map")
	if errors.Is(err, os.ErrNotExist) || strings.Contains(string(mapping), " 4294967295") {
		return ""
	}
	configured, _ := os.ReadFile("/proc/sys/kernel/overflowuid") // a sandbox may hide the file
	return cmp.Or(strings.TrimSpace(string(configured)), "65534")
})
