package testapi

import (
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/sealane/sealane/test/support/testcheck"
)

// Serve runs a gRPC server, such as a fake node, on loopback until the test ends. It returns the address.
func Serve(t testing.TB, server *grpc.Server) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testcheck.NoError(t, err)
	ServeOn(t, server, listener)
	return listener.Addr().String()
}

// ServeOn is Serve with any listener, such as a simulated one.
func ServeOn(t testing.TB, server *grpc.Server, listener net.Listener) {
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() {
		server.Stop()
		// A short test can stop the server before it has begun to serve.
		if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Errorf("the gRPC server: %v", err)
		}
	})
}
