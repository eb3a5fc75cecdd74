package robustness

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// refusingPort is a loopback port that is bound but does not listen, so connections fail and no other program can be
// behind it.
type refusingPort struct {
	socket  *os.File
	address string
}

func newRefusingPort() (*refusingPort, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(fd)
	socket := os.NewFile(uintptr(fd), "refusing port")
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	bound, err := syscall.Getsockname(fd)
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return &refusingPort{socket, fmt.Sprintf("127.0.0.1:%d", bound.(*syscall.SockaddrInet4).Port)}, nil
}
