package localuser

import (
	"encoding/binary"
	"math"
	"net"

	"golang.org/x/sys/unix"
)

// The messages of sock_diag(7): inet_diag_sockid, inet_diag_req_v2 and inet_diag_msg.
type (
	socketID struct {
		LocalPort, RemotePort [2]byte
		Local, Remote         [16]byte
		Interface             uint32
		Cookie                uint64
	}
	diagRequest struct {
		Header           unix.NlMsghdr
		Family, Protocol uint8
		_                [6]byte // a query for one socket needs no extensions or states
		ID               socketID
	}
	diagResponse struct {
		Header     unix.NlMsghdr
		_, State   uint8
		_          [2]byte
		ID         socketID
		_          [3]uint32
		UID, Inode uint32
	}
)

// lookUp asks the kernel for the one socket at the other end of a connection, and returns its owner.
func lookUp(conn net.Conn) (uid uint32, err error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	request, err := binary.Append(nil, binary.NativeEndian, requestFor(conn))
	if err != nil {
		return 0, err
	}
	if _, err := unix.Write(fd, request); err != nil {
		return 0, err
	}
	var response diagResponse
	buffer := make([]byte, binary.Size(response))
	n, _, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT) // the kernel has responded during the write
	if err != nil {
		return 0, err
	}
	_, err = binary.Decode(buffer[:n], binary.NativeEndian, &response)
	if err != nil || response.Header.Type != unix.SOCK_DIAG_BY_FAMILY ||
		!isConnected(response.State, uint64(response.Inode)) {
		return 0, errNoSocket
	}
	return response.UID, nil
}

func requestFor(conn net.Conn) *diagRequest {
	theirs, ours := conn.RemoteAddr().(*net.TCPAddr).AddrPort(), conn.LocalAddr().(*net.TCPAddr).AddrPort()
	const anyCookie = math.MaxUint64
	r := &diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, ID: socketID{Cookie: anyCookie}}
	r.Header = unix.NlMsghdr{Len: uint32(binary.Size(r)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	// The kernel takes IPv4 addresses in their mapped form, and then finds sockets of both families.
	r.ID.Local = theirs.Addr().As16()
	r.ID.Remote = ours.Addr().As16()
	binary.BigEndian.PutUint16(r.ID.LocalPort[:], theirs.Port())
	binary.BigEndian.PutUint16(r.ID.RemotePort[:], ours.Port())
	return r
}
