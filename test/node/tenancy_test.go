package node

import (
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// tenancy is a set of secured nodes that share a cluster key.
type tenancy struct {
	*secured
	nodes []*server.Node
}

func tenancyFiles(t *testnode.T) *tenancy {
	return &tenancy{secured: securedFiles(t)}
}

func (s *tenancy) configure(cfg *server.Config) {
	s.secured.configure(cfg)
	cfg.ClusterKey, cfg.Shards = s.Path(secret.KeyFileName), 1
}

func (s *tenancy) startThree(t *testnode.T, change ...func(*server.Config)) *trio {
	c := startCluster(t, 3, append([]func(*server.Config){s.configure}, change...)...)
	s.nodes = []*server.Node{c.Node("n1"), c.Node("n2"), c.Node("n3")}
	return c
}

// with returns a client that calls the nodes in turn. key is an API key, or the name of a principal in the file.
func (s *tenancy) with(t *testnode.T, key string) *streamer {
	if k, ok := s.keys[key]; ok {
		key = k.Text
	}
	out := &streamer{t: t}
	for _, n := range s.nodes {
		at := *s.secured
		at.Node = n
		out.nodes = append(out.nodes, at.showing(t, "Bearer "+key, nil))
	}
	return out
}

// wantSigned waits for a payload, and checks that exactly these secrets signed it.
func (r *receiver) wantSigned(t *testnode.T, payload string, secrets ...string) received {
	t.Helper()
	q := r.Await(t, 1, testreceiver.Carrying(payload))[0]
	t.Must(q.SignedBy(secrets...))
	return receivedOf(q)
}
