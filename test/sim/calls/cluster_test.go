package calls

import (
	"time"

	"google.golang.org/grpc"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

// nodeIDs has four nodes, so that each shard has a node without a replica. A minimal request names the first, which is
// therefore the one that is removed at the end.
var nodeIDs = []string{"n4", "n3", "n2", founder}

const founder = "n1"

// cluster is set up as by sealane init, because invitations, secrets and portal links need its keys.
type cluster struct {
	*testnode.Cluster
	admin access.Key // has every role
	conns map[string]*grpc.ClientConn
}

func (r *run) startCluster() {
	c := r.t.InitCluster(1, func(cfg *server.Config) {
		cfg.Shards = 2
		cfg.Seams.CleanupEvery = 2 * time.Second // so that deleted definitions are erased within a run
	})
	r.cluster = &cluster{c, c.Credentials.Keys[testnode.Admin.Name], map[string]*grpc.ClientConn{}}
	r.cluster.conns[founder] = c.Conn(founder)
	for _, id := range nodeIDs[:len(nodeIDs)-1] {
		// The invitation is one of the run's calls, so that it counts towards their coverage.
		invitation, err := ask[*sealanev1.CreateInvitationResponse](r, "default", `{"node_id": %q}`, id)
		r.t.Must(err)
		token, err := trust.ParseToken(invitation.GetToken())
		r.t.Must(err)
		c.Enroll(token).Start()
		r.cluster.conns[id] = c.Conn(id)
	}
}

// status returns the cluster's status, or fails the run and returns nil.
func (r *run) status() *sealanev1.Cluster {
	response, err := ask[*sealanev1.GetClusterResponse](r, "default", `{}`)
	if err != nil {
		r.fail("GetCluster: %v", err)
	}
	return response.GetCluster()
}
