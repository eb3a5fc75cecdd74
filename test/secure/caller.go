package secure

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/replication/peer"
	"github.com/sealane/sealane/test/support/testnode"
)

// Caller is a process that calls a peer port with whatever it has.
type Caller struct {
	Replica  string // that it claims to be
	Cert     *tls.Certificate
	Key      ed25519.PrivateKey // nil: it proves nothing
	Ring     *secret.Ring
	Vouchers trust.Vouchers
}

// PeerCalls lists every call of the peer port.
func PeerCalls() []string {
	calls := []string{"/sealane.raft.Frames/Control", "/sealane.raft.Frames/Data", "/sealane.raft.Frames/Snapshot"}
	service := peerv1.PeerService_ServiceDesc
	for _, m := range service.Methods {
		calls = append(calls, "/"+service.ServiceName+"/"+m.MethodName)
	}
	for _, s := range service.Streams {
		calls = append(calls, "/"+service.ServiceName+"/"+s.StreamName)
	}
	return calls
}

// proving is a caller's side of the handshake. It checks nothing of the server.
type proving struct {
	credentials.TransportCredentials
	who Caller
}

func (p proving) Clone() credentials.TransportCredentials { return p }

func (p proving) ClientHandshake(ctx context.Context, name string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := p.TransportCredentials.ClientHandshake(ctx, name, raw)
	if err != nil || p.who.Key == nil {
		return conn, info, err
	}
	state := info.(credentials.TLSInfo).State
	_, err = trust.Prover{Key: p.who.Key, Ring: p.who.Ring}.AsClient(conn, &state)
	if err != nil {
		return conn, info, err
	}
	if _, err := trust.ReceiveVouchers(conn); err != nil {
		return nil, nil, err
	}
	return conn, info, p.who.Vouchers.Send(conn)
}

// Connect returns the caller's connection to a peer address, and the function that closes it.
func (who Caller) Connect(t *testnode.T, address string) (grpc.ClientConnInterface, func()) {
	config := &tls.Config{InsecureSkipVerify: true}
	if who.Cert != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return who.Cert, nil }
	}
	if who.Key != nil {
		config.NextProtos = []string{trust.MemberProtocol}
	}
	n, err := peer.New(peer.Options{
		Node: catalog.NodeOf(who.Replica), Replica: who.Replica, Boot: 1, Listener: t.Listen(), Dial: t.Dial, Logger: t.Logger("caller"),
		Resolve:       func(string) (string, bool) { return address, true },
		ApplyVersions: func() peer.ApplyVersions { return peer.ApplyVersions{Supported: uint32(rules.Newest)} },
		Credentials:   proving{credentials.NewTLS(config), who},
	})
	t.Must(err)
	conn, err := n.Conn(peer.AnyNode)
	t.Must(err)
	return conn, func() { t.Must(n.Close()) }
}

// Open makes a call with an empty request. A node sends its identity exactly when it admits the call.
func Open(ctx context.Context, conn grpc.ClientConnInterface, method string) (s grpc.ClientStream, refusal error) {
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return nil, err
	}
	if !strings.HasSuffix(method, "/Propose") {
		_ = s.SendMsg(&emptypb.Empty{}) // RecvMsg has the error
		_ = s.CloseSend()
	}
	if header, _ := s.Header(); len(header.Get("sealane-peer-bin")) > 0 {
		return s, nil
	}
	return nil, s.RecvMsg(&emptypb.Empty{})
}
