package secure

import (
	"context"
	"crypto/tls"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
)

// caller is a Caller in a test.
type caller struct {
	Caller
	name string
	may  []string // the calls that are admitted
}

var toJoin = []string{peerv1.PeerService_Hello_FullMethodName, peerv1.PeerService_Register_FullMethodName}

// connect returns a caller's connection to the peer port of a node.
func (c *cluster) connect(who caller, id string) grpc.ClientConnInterface {
	conn, disconnect := who.Connect(c.t, c.Machines[id].Config.PeerAddr)
	c.t.Cleanup(disconnect)
	return conn
}

// try makes every call as each caller, at n1.
func (c *cluster) try(callers ...caller) {
	c.t.Helper()
	for _, who := range callers {
		conn := c.connect(who, "n1")
		for _, method := range PeerCalls() {
			ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
			_, refusal := Open(ctx, conn, method)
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
		_, err := c.files(id).Renew([]string{"127.0.0.1"}, time.Hour, time.Now()) // as its first start would
		c.t.Must(err)
	}
	cert, err := tls.X509KeyPair(c.files(id).Read(trust.CertificateFile), c.files(id).Read(trust.TLSKeyFile))
	c.t.Must(err)
	ring, err := secret.Parse(c.files(id).Read(trust.ClusterKeysFile))
	c.t.Must(err)
	who := caller{name: name, Cert: &cert, Ring: ring, Replica: id + "@0123456789abcdef"}
	if m := c.Machines[id]; m.Config.CredentialsDir != "" {
		who.Key, err = c.files(id).MemberKey()
		c.t.Must(err)
	} else {
		who.Key = readDisk(c.t, m, "MEMBERKEY")
	}
	if m := c.Machines[id]; m.Node() != nil {
		_, store, _ := strings.Cut(string(readDisk(c.t, m, "IDENTITY")), "\nstore-id ")
		who.Replica = id + "@" + store[:16]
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

// impostors are the callers that have only a part of what a member has.
func impostors(member caller) []caller {
	fresh := trust.NewMemberKey()
	return []caller{
		member.but("a member's keys without a certificate", func(c *caller) { c.Cert = nil }),
		member.but("a certificate alone", func(c *caller) { c.Replica, c.Key, c.Ring = strangerReplica, fresh, nil }),
		member.but("a certificate and the old protocol", func(c *caller) { c.Replica, c.Key, c.Ring = strangerReplica, nil, nil }),
		member.but("a member's name and the old protocol", func(c *caller) { c.Key, c.Ring = nil, nil }),
		member.but("a member's name and the cluster key", func(c *caller) { c.Key = fresh }),
		member.but("a member's key under another name", func(c *caller) { c.Replica, c.Ring = strangerReplica, nil }),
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
		t.Pause(10 * time.Second)

		member.may = PeerCalls()
		ofClient := c.Credentials.Authority.Issue("n3", testcert.ClientOnly)
		client := member.but("a client's certificate", func(c *caller) { c.Cert = &ofClient.TLS })
		keyHolder := member.but("a new node with the cluster key", func(c *caller) {
			c.Replica, c.Key, c.may = strangerReplica, trust.NewMemberKey(), toJoin
		})
		c.try(append(impostors(member), client, removed, keyHolder, member)...)
	})
}

func TestCallersOfAClusterFromInit(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 4)
		removed, member := c.as("n4", "a removed node"), c.as("n3", "a member")

		held, refusal := Open(t.Context(), c.connect(removed, "n1"), peerv1.PeerService_Propose_FullMethodName)
		t.Must(refusal)
		c.remove("n1", "n4", false)
		if err := held.RecvMsg(&emptypb.Empty{}); err == nil { // it would wait until the simulation fails
			t.Error("the stream of a removed node goes on")
		}
		c.Stop("n4")
		c.Stop("n3")

		expired := c.Invite("n1", "late")
		c.Enroll(c.Invite("n1", "slow"))
		t.Pause(10 * time.Second)
		for _, id := range []string{"n1", "n2"} {
			c.Machines[id].Clock.Step(catalog.JoinWithin, 0)
		}
		t.Pause(2 * time.Minute)
		used, replaced := c.Invite("n1", "new"), c.Invite("n1", "twice")
		c.Invite("n1", "twice")
		c.Enroll(used)
		for why, token := range map[string]trust.Token{"it was used": used, "expired": expired, "replaced": replaced} {
			if e, _, err := token.Enroll(t.Context(), t.Dial, trust.NewMemberKey()); err == nil || !strings.Contains(err.Error(), why) || e.ClusterKeys != nil {
				t.Errorf("a token is answered with %v, want %q", err, why)
			}
		}

		member.may = PeerCalls()
		invited := c.as("new", "an invited node")
		invited.may = toJoin
		c.try(append(impostors(member), removed, invited, c.as("slow", "a node whose invitation has expired"), member,
			removed.but("a removed node with an empty directory", func(c *caller) { c.Replica = "n4@0123456789abcdef" }),
			removed.but("a removed node with a new key", func(c *caller) { c.Replica, c.Key = strangerReplica, trust.NewMemberKey() }),
			invited.but("a used token", func(c *caller) { c.Key = used.Key() }),
			invited.but("an expired token", func(c *caller) { c.Replica, c.Key = "late@0123456789abcdef", expired.Key() }),
			invited.but("an invited node under another name", func(c *caller) { c.Replica = strangerReplica }),
		)...)
	})
}
