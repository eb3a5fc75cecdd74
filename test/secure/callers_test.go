package secure

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/emptypb"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/testnode"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/replication/peer"
	"github.com/sealane/sealane/server/certificate"
	"github.com/sealane/sealane/server/secret"
)

// caller is a process that calls a peer port with whatever it has.
type caller struct {
	name    string
	replica string // that it claims to be
	cert    *tls.Certificate
	key     ed25519.PrivateKey // nil: it speaks the protocol of release 0.9
	ring    *secret.Ring
	may     []string // the calls that are admitted
}

// peerCalls lists every call of the peer port.
func peerCalls() []string {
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

var toJoin = []string{peerv1.PeerService_Hello_FullMethodName, peerv1.PeerService_Register_FullMethodName}

// proving is a caller's side of the handshake. It checks nothing of the server.
type proving struct {
	credentials.TransportCredentials
	prover trust.Prover
}

func (p proving) Clone() credentials.TransportCredentials { return p }

func (p proving) ClientHandshake(ctx context.Context, name string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := p.TransportCredentials.ClientHandshake(ctx, name, raw)
	if err == nil && p.prover.Key != nil {
		state := info.(credentials.TLSInfo).State
		_, err = p.prover.AsClient(conn, &state)
	}
	return conn, info, err
}

// connect returns a caller's connection to the peer port of a node.
func (c *cluster) connect(who caller, id string) grpc.ClientConnInterface {
	config := &tls.Config{InsecureSkipVerify: true}
	if who.cert != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return who.cert, nil }
	}
	if who.key != nil {
		config.NextProtos = []string{trust.MemberProtocol}
	}
	n, err := peer.New(peer.Options{
		Node: catalog.NodeOf(who.replica), Replica: who.replica, Boot: 1, Listener: c.t.Listen(), Dial: c.t.Dial, Logger: c.t.Logger("caller"),
		Resolve:       func(string) (string, bool) { return c.Machines[id].Config.PeerAddr, true },
		ApplyVersions: func() peer.ApplyVersions { return peer.ApplyVersions{Supported: uint32(rules.Newest)} },
		Credentials:   proving{credentials.NewTLS(config), trust.Prover{Key: who.key, Ring: who.ring}},
	})
	c.t.Must(err)
	c.t.Cleanup(func() { c.t.Must(n.Close()) })
	conn, err := n.Conn(peer.AnyNode)
	c.t.Must(err)
	return conn
}

// open makes a call with an empty request. A node sends its identity exactly when it admits the call.
func open(ctx context.Context, conn grpc.ClientConnInterface, method string) (s grpc.ClientStream, refusal error) {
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

// try makes every call as each caller, at n1.
func (c *cluster) try(callers ...caller) {
	c.t.Helper()
	for _, who := range callers {
		conn := c.connect(who, "n1")
		for _, method := range peerCalls() {
			ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
			_, refusal := open(ctx, conn, method)
			cancel()
			if want := slices.Contains(who.may, method); want != (refusal == nil) {
				c.t.Errorf("%s calls %s: the refusal is %v, want admitted %t", who.name, method, refusal, want)
			}
			if refusal != nil && (strings.Contains(refusal.Error(), "n1") || strings.Contains(refusal.Error(), "n2")) {
				c.t.Errorf("%s calls %s, and learns a member's name: %v", who.name, method, refusal)
			}
		}
	}
}

const strangerReplica = "stranger@0123456789abcdef"

// as returns a caller with all that a node has or had.
func (c *cluster) as(id, name string) caller {
	if c.Machines[id].Config.CredentialsDir != "" && c.Node(id) == nil {
		_, err := c.dirs[id].Renew([]string{"127.0.0.1"}, time.Hour, time.Now()) // as its first start would
		c.t.Must(err)
	}
	cert, err := tls.X509KeyPair(c.read(id, trust.CertificateFile), c.read(id, trust.TLSKeyFile))
	c.t.Must(err)
	ring, err := secret.Parse(c.read(id, trust.ClusterKeysFile))
	c.t.Must(err)
	who := caller{name: name, cert: &cert, ring: ring, replica: id + "@0123456789abcdef"}
	if m := c.Machines[id]; m.Config.CredentialsDir != "" {
		who.key, err = c.dirs[id].MemberKey()
		c.t.Must(err)
	} else {
		who.key = readDisk(c.t, m, "MEMBERKEY")
	}
	if m := c.Machines[id]; m.Node() != nil {
		_, store, _ := strings.Cut(string(readDisk(c.t, m, "IDENTITY")), "\nstore-id ")
		who.replica = id + "@" + store[:16]
	}
	return who
}

func (who caller) but(name string, change func(*caller)) caller {
	who.name, who.may = name, nil
	change(&who)
	return who
}

func readDisk(t *testnode.T, m *testnode.Machine, name string) []byte {
	f, err := m.Disk.Open(m.Disk.PathJoin(testnode.DataDir, name))
	t.Must(err)
	defer f.Close()
	b, err := io.ReadAll(f)
	t.Must(err)
	return b
}

func keyPair(t *testnode.T, p certificate.Pair, err error) *tls.Certificate {
	t.Must(err)
	cert, err := tls.X509KeyPair(p.Cert, p.Key)
	t.Must(err)
	return &cert
}

// impostors are the callers that have only a part of what a member has.
func impostors(member caller) []caller {
	fresh := trust.NewMemberKey()
	return []caller{
		member.but("a member's keys without a certificate", func(c *caller) { c.cert = nil }),
		member.but("a certificate alone", func(c *caller) { c.replica, c.key, c.ring = strangerReplica, fresh, nil }),
		member.but("a certificate and the old protocol", func(c *caller) { c.replica, c.key, c.ring = strangerReplica, nil, nil }),
		member.but("a member's name and the old protocol", func(c *caller) { c.key, c.ring = nil, nil }),
		member.but("a member's name and the cluster key", func(c *caller) { c.key = fresh }),
		member.but("a member's key under another name", func(c *caller) { c.replica, c.ring = strangerReplica, nil }),
	}
}

func TestCallersOfACompanysCluster(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCompany(t, 3)
		c.StartAll()
		c.joiner("n4").Start()
		c.awaitFindings("n1")
		removed, member := c.as("n4", "a removed node"), c.as("n3", "a member")
		c.remove("n1", "n4", false)
		c.Stop("n4")
		c.Stop("n3") // the caller takes its place
		pause(10 * time.Second)

		member.may = peerCalls()
		ofClient, err := c.company.Client("n3")
		client := member.but("a client's certificate", func(c *caller) { c.cert = keyPair(t, ofClient, err) })
		keyHolder := member.but("a new node with the cluster key", func(c *caller) {
			c.replica, c.key, c.may = strangerReplica, trust.NewMemberKey(), toJoin
		})
		c.try(append(impostors(member), client, removed, keyHolder, member)...)
	})
}

func TestCallersOfAClusterFromInit(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 4, 0)
		removed, member := c.as("n4", "a removed node"), c.as("n3", "a member")

		held, refusal := open(t.Context(), c.connect(removed, "n1"), peerv1.PeerService_Propose_FullMethodName)
		t.Must(refusal)
		c.remove("n1", "n4", false)
		if err := held.RecvMsg(&emptypb.Empty{}); err == nil { // it would wait until the simulation fails
			t.Error("the stream of a removed node goes on")
		}
		c.Stop("n4")
		c.Stop("n3")

		expired := c.invite("n1", "late")
		c.enroll(c.invite("n1", "slow"))
		pause(10 * time.Second)
		for _, id := range []string{"n1", "n2"} {
			c.Machines[id].Clock.Step(catalog.JoinWithin, 0)
		}
		pause(2 * time.Minute)
		used, replaced := c.invite("n1", "new"), c.invite("n1", "twice")
		c.invite("n1", "twice")
		c.enroll(used)
		for why, token := range map[string]trust.Token{"it was used": used, "expired": expired, "replaced": replaced} {
			if e, _, err := token.Enroll(t.Context(), t.Dial, trust.NewMemberKey()); err == nil || !strings.Contains(err.Error(), why) || e.ClusterKeys != nil {
				t.Errorf("a token is answered with %v, want %q", err, why)
			}
		}

		member.may = peerCalls()
		invited := c.as("new", "an invited node")
		invited.may = toJoin
		c.try(append(impostors(member), removed, invited, c.as("slow", "a node whose invitation has expired"), member,
			removed.but("a removed node with an empty directory", func(c *caller) { c.replica = "n4@0123456789abcdef" }),
			removed.but("a removed node with a new key", func(c *caller) { c.replica, c.key = strangerReplica, trust.NewMemberKey() }),
			invited.but("a used token", func(c *caller) { c.key = used.Key() }),
			invited.but("an expired token", func(c *caller) { c.replica, c.key = "late@0123456789abcdef", expired.Key() }),
			invited.but("an invited node under another name", func(c *caller) { c.replica = strangerReplica }),
		)...)
	})
}
