package peer

import (
	"crypto/tls"
	"net"
	"testing"

	"google.golang.org/grpc/credentials"

	"github.com/sealane/sealane/test/support/testcert"
)

type authority struct{ *testcert.Certificate }

func newAuthority() authority {
	return authority{testcert.SelfSigned("test authority", testcert.Authority)}
}

// issue makes a certificate for one name or address.
func (a authority) issue(host string) tls.Certificate { return a.Issue(host, testcert.Hosts(host)).TLS }

func (a authority) mutual(certificates ...tls.Certificate) credentials.TransportCredentials {
	return credentials.NewTLS(&tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: certificates, RootCAs: a.Pool(), ClientCAs: a.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	})
}

// pair starts two nodes on loopback.
func pair(t testing.TB, first, second credentials.TransportCredentials) (n1, n2 *Network) {
	t.Helper()
	addresses := map[string]string{}
	var nodes []*Network
	for i, c := range []credentials.TransportCredentials{first, second} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		node := named("n%d", i+1)
		addresses[node] = l.Addr().String()
		n, err := New(Options{
			Node: node, Replica: rid(node), Boot: uint64(i + 1), Listener: l, Credentials: c, Logger: quiet(),
			Resolve: func(node string) (string, bool) { return addresses[node], true },
		})
		must(t, err)
		nodes = append(nodes, n)
		t.Cleanup(func() {
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	return nodes[0], nodes[1]
}

func TestMutualTLS(t *testing.T) {
	a := newAuthority()
	n1, n2 := pair(t, a.mutual(a.issue("127.0.0.1")), a.mutual(a.issue("127.0.0.1")))
	answer(n1.Transport(1), nil)
	answer(n2.Transport(1), nil)
	mustSend(t, n1.group(1), "n2", entries("n1", 1, 100))
	mustSend(t, n2.group(1), "n1", heartbeat("n2", 1))
}

// Without a certificate, with one of another authority, for another host, or without TLS at all, nothing gets through.
func TestTLSRefusals(t *testing.T) {
	a, foreign := newAuthority(), newAuthority()
	good := a.issue("127.0.0.1")
	for name, c := range map[string]struct {
		client, server credentials.TransportCredentials
	}{
		"client without a certificate":    {a.mutual(), a.mutual(good)},
		"client of another authority":     {credentials.NewTLS(&tls.Config{RootCAs: a.Pool(), Certificates: []tls.Certificate{foreign.issue("127.0.0.1")}}), a.mutual(good)},
		"client without TLS":              {nil, a.mutual(good)},
		"server without TLS":              {a.mutual(good), nil},
		"server of another authority":     {a.mutual(good), foreign.mutual(foreign.issue("127.0.0.1"))},
		"server's certificate, elsewhere": {a.mutual(good), a.mutual(a.issue("example.test"))},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n1, n2 := pair(t, c.client, c.server)
			there := answer(n2.Transport(1), nil)
			_, err := send(n1.Transport(1), "n2", entries("n1", 1, 3))
			wantErr(t, err, ErrUnreachable, "an append")
			if len(there.seen()) != 0 || statusOf(t, n1, "n2").Reachable {
				t.Fatal("something got through")
			}
		})
	}
}
