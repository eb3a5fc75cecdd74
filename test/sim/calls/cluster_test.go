package calls

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/testnode"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server/access"
)

// nodeIDs has four nodes, so that each shard has a node without a replica. A minimal request names the first, which is
// therefore the one that is removed at the end.
var nodeIDs = []string{"n4", "n3", "n2", founder}

const founder = "n1"

// cluster is set up as by sealane init, because invitations, secrets and portal links need its keys.
type cluster struct {
	*testnode.Cluster
	t     *testnode.T
	admin access.Key // has every role
	roots *x509.CertPool
	conns map[string]*grpc.ClientConn
}

func (r *run) startCluster() {
	t := r.t
	c := &cluster{
		Cluster: t.NewCluster(1),
		t:       t,
		admin:   access.NewKey(),
		roots:   x509.NewCertPool(),
		conns:   map[string]*grpc.ClientConn{},
	}
	r.cluster = c
	shared, err := trust.NewShared(nil, nil, time.Now())
	t.Must(err)
	c.roots.AppendCertsFromPEM(shared.Trusted)
	c.Machines[founder].Config.Shards = 2
	c.start(founder, shared, trust.NewMemberKey())
	for _, id := range nodeIDs[:len(nodeIDs)-1] {
		invitation, err := ask[*sealanev1.CreateInvitationResponse](r, "default", `{"node_id": %q}`, id)
		t.Must(err)
		token, err := trust.ParseToken(invitation.GetToken())
		t.Must(err)
		member := trust.NewMemberKey()
		enrolled, address, err := token.Enroll(t.Context(), t.Dial, member)
		t.Must(err)
		c.Add(id).Config.Join = address
		c.start(id, enrolled.Shared, member)
	}
}

func (c *cluster) start(id string, shared trust.Shared, member ed25519.PrivateKey) {
	dir := trust.Dir(c.t.TempDir())
	c.t.Must(dir.Create(shared, member))
	principals := fmt.Appendf(nil, "principals: [{name: admin, roles: [%s], keys: [{id: %q, sha256: %q}]}]",
		strings.Join(access.RoleNames(), ","), c.admin.ID, c.admin.SHA256)
	c.t.Must(os.WriteFile(dir.Path("auth.yaml"), principals, 0o600))

	m := c.Machines[id]
	m.Config.CredentialsDir = string(dir)
	m.Config.AuthConfig = dir.Path("auth.yaml")
	m.Config.AuditLog = dir.Path("audit.log")
	m.Config.Seams.CleanupEvery = 2 * time.Second // so that deleted definitions are erased within a run
	m.Start()
	transport := credentials.NewTLS(&tls.Config{RootCAs: c.roots})
	c.conns[id] = c.t.Conn(m.Config.GRPCAddr, grpc.WithTransportCredentials(transport))
}

// status returns the cluster's status, or fails the run and returns nil.
func (r *run) status() *sealanev1.Cluster {
	response, err := ask[*sealanev1.GetClusterResponse](r, "default", `{}`)
	if err != nil {
		r.fail("GetCluster: %v", err)
	}
	return response.GetCluster()
}
