package testnode

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/peertest"
)

// anyPort lets the network choose the port of a listener.
const anyPort = "127.0.0.1:0"

// FreeAddress returns an address on which nothing listens.
func (t *T) FreeAddress() string {
	t.Helper()
	if t.Network != nil {
		return t.Network.FreeAddress()
	}
	address, err := peertest.FreeAddress()
	t.Must(err)
	return address
}

// Listen opens a listener on a free port. The caller closes it.
func (t *T) Listen() net.Listener {
	t.Helper()
	listen := func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	if t.Network != nil {
		listen = t.own.Listen
	}
	listener, err := listen(anyPort)
	t.Must(err)
	return listener
}

// Dial opens a connection to a node or a listener.
func (t *T) Dial(ctx context.Context, address string) (net.Conn, error) {
	if t.Network != nil {
		return t.own.Dial(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// NewServer starts an HTTP server that nodes can reach. It ends with the test.
func (t *T) NewServer(handler http.Handler) *httptest.Server {
	server := t.NewUnstartedServer(handler)
	server.Start()
	return server
}

// NewUnstartedServer is NewServer for a test that configures the server, or starts it with TLS.
func (t *T) NewUnstartedServer(handler http.Handler) *httptest.Server {
	server := &httptest.Server{Listener: t.Listen(), Config: &http.Server{Handler: handler}}
	t.Cleanup(server.Close)
	return server
}

// Transport returns a new HTTP transport, whose idle connections are closed with the test.
func (t *T) Transport() *http.Transport {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return t.Dial(ctx, address)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// Conn returns a gRPC connection that ends with the test. It has no TLS unless an option says so.
func (t *T) Conn(address string, options ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	defaults := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(t.Dial),
	}
	conn, err := grpc.NewClient("passthrough:///"+address, append(defaults, options...)...)
	t.Must(err)
	t.Cleanup(func() { _ = conn.Close() }) // fails only if the test has already closed the connection
	return conn
}

// Client returns a Go client that ends with the test. The addresses are separated by commas.
func (t *T) Client(addresses string, options client.Options) *client.Client {
	t.Helper()
	options.DialOptions = append(options.DialOptions, grpc.WithContextDialer(t.Dial))
	c, err := client.Dial(addresses, options)
	t.Must(err)
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Errorf("close the client: %v", err)
		}
	})
	return c
}
