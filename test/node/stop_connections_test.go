package node

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"golang.org/x/net/http2"
	reflection "google.golang.org/grpc/reflection/grpc_reflection_v1"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

// These tests measure simulated time.

func withDefaultDrain(cfg *server.Config) { cfg.DrainTimeout = config.DefaultDrain }

func wantStopAtOnce(t *testnode.T, m *testnode.Machine) {
	t.Helper()
	began := time.Now()
	t.Must(m.Close())
	if took := time.Since(began); took > time.Second {
		t.Errorf("the node took %s to stop", took)
	}
}

// leaveConnections opens a connection for each stage at which a client can fall silent.
func leaveConnections(t *testnode.T, address string, secure *tls.Config) {
	dial := func() net.Conn {
		conn, err := t.Dial(t.Context(), address)
		t.Must(err)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	dial()
	const emptySettings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	for said, protocol := range map[string]string{
		"": "h2", "GET /readyz HTTP/1.1\r\n": "http/1.1", http2.ClientPreface + emptySettings: "h2",
	} {
		conn := dial()
		if secure != nil {
			own := secure.Clone()
			own.NextProtos = []string{protocol}
			conn = tls.Client(conn, own)
		}
		_, _ = io.WriteString(conn, said) // a port may refuse the protocol, or a client without a certificate
	}
}

func TestIdleNodeStopsAtOnceWithSilentConnections(t *testing.T) {
	for _, withTLS := range []bool{false, true} {
		testnode.Simulate(t, func(t *testnode.T) {
			changes := []func(*server.Config){withDefaultDrain, func(cfg *server.Config) {
				cfg.MonitorAddr = t.FreeAddress()
			}}
			var secure *tls.Config
			if withTLS {
				credentials := t.NewCredentials(testnode.Admin)
				changes = append(changes, credentials.Configure)
				secure = credentials.TLS()
				secure.ServerName = "localhost"
			}
			c := t.StartCluster(3, changes...)
			node := c.Node("n3")
			for _, address := range []string{node.GRPCAddr(), node.HTTPAddr(), c.Machines["n3"].Config.PeerAddr} {
				leaveConnections(t, address, secure)
			}
			leaveConnections(t, node.MonitorAddr(), nil)
			wantStopAtOnce(t, c.Machines["n3"])
		})
	}
}

func TestIdleNodeStopsAtOnceWithAStreamOfReflection(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		m := t.NewMachine("n1", withDefaultDrain)
		stream, err := reflection.NewServerReflectionClient(t.Conn(m.Start().GRPCAddr())).ServerReflectionInfo(t.Context())
		t.Must(err)
		list := &reflection.ServerReflectionRequest_ListServices{}
		t.Must(stream.Send(&reflection.ServerReflectionRequest{MessageRequest: list}))
		_, err = stream.Recv()
		t.Must(err)
		wantStopAtOnce(t, m)
	})
}

func TestStopAwaitsASlowCallBesideASilentConnection(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		m := t.NewMachine("n1", withDefaultDrain)
		address := m.Start().HTTPAddr()
		leaveConnections(t, address, nil)
		body, upload := io.Pipe()
		stopped := make(chan error, 1)
		time.AfterFunc(time.Second, func() { stopped <- m.Close() })
		time.AfterFunc(10*time.Second, func() {
			_, err := io.Copy(upload, bytes.NewBufferString("{}"))
			upload.CloseWithError(err)
		})
		request, err := http.NewRequest(http.MethodPut, "http://"+address+"/v1/streams/a", body)
		t.Must(err)
		response, err := t.Transport().RoundTrip(request) // any response shows that the connection was left alone
		t.Must(err)
		t.Must(response.Body.Close())
		t.Must(<-stopped)
	})
}
