package peertest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// reservations holds a UDP socket for each reserved port. Without a reference, the garbage
// collector would close it.
var reservations sync.Map

// Reserved ports lie between firstPort and lastPort, below the ephemeral ports that the system gives to outgoing
// connections.
const (
	firstPort = 10_000
	lastPort  = 31_999
)

// FreeAddress reserves a real loopback TCP address for a program that must know it before it listens.
func FreeAddress() (string, error) {
	var err error
	for range 100 {
		port := firstPort + rand.IntN(lastPort-firstPort+1)
		if err = Reserve(port); err == nil {
			return fmt.Sprint("127.0.0.1:", port), nil
		}
	}
	return "", err
}

// Reserve keeps other tests from being given a free loopback TCP port, even while the program that listens on it
// restarts. As a lock it binds the UDP port of the same number until this process ends, so a second Reserve of the port
// fails in any process.
func Reserve(port int) error {
	if port < firstPort || port > lastPort {
		return fmt.Errorf("port %d is not from %d to %d", port, firstPort, lastPort)
	}
	address := fmt.Sprint("127.0.0.1:", port)
	reservation, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	reservations.Store(address, reservation)
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return listener.Close()
}
