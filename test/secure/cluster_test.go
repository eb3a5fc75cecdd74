package secure

import (
	"fmt"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
)

// cluster is nodes with TLS and authentication, each with a directory of its own files.
type cluster struct {
	*testnode.Cluster
	t *testnode.T
}

// newCompany returns founders that have certificates from a company's authority, and a cluster key. None is started.
func newCompany(t *testnode.T, founders int) *cluster {
	company := t.NewCredentials(testnode.Admin)
	c := &cluster{t.NewCluster(founders), t}
	c.Credentials = company
	for id := range c.Machines {
		c.certify(id)
	}
	return c
}

// certify gives a machine the company's files.
func (c *cluster) certify(id string) *testnode.Machine {
	m := c.Machines[id]
	m.Credentials = c.Credentials.Copy()
	m.Credentials.Configure(&m.Config)
	m.Config.ClusterKey = m.Credentials.Path(trust.ClusterKeysFile)
	m.Config.AuditLog = m.Credentials.Path("audit.log")
	c.issue(id, c.Credentials.Authority, "127.0.0.1")
	return m
}

// files returns the directory of a node.
func (c *cluster) files(id string) *testnode.Credentials { return c.Machines[id].Credentials }

func (c *cluster) issue(id string, by *testcert.Certificate, host string) {
	c.files(id).Install(by.Issue(id, testcert.Hosts(host)))
}

// joiner returns a machine of the company that would join through n1.
func (c *cluster) joiner(id string) *testnode.Machine {
	c.Add(id).Config.Join = c.Machines["n1"].Config.PeerAddr
	return c.certify(id)
}

// initCluster starts nodes that were set up as by init, and waits until they have no finding.
func initCluster(t *testnode.T, size int, change ...func(*server.Config)) *cluster {
	c := &cluster{t.InitCluster(size, change...), t}
	c.awaitFindings("n1")
	return c
}

// awaitFindings waits until a node shows exactly these findings, each as "kind node", and returns their causes.
func (c *cluster) awaitFindings(through string, want ...string) (causes string) {
	c.t.Helper()
	c.t.Pause(500 * time.Millisecond) // a status is reused for that long
	status := c.API(through).AwaitStatus(fmt.Sprint("the findings are ", want), func(s *sealanev1.Cluster) bool {
		return slices.Equal(slices.Sorted(slices.Values(testapi.Findings(s))), want)
	})
	for _, f := range status.GetFindings() {
		causes += f.GetCause() + "\n"
	}
	return causes
}

func (c *cluster) remove(through, id string, gone bool) *sealanev1.Operation {
	c.t.Helper()
	return c.API(through).Operate(`"remove_node": {"node_id": %q, "gone": %t}`, id, gone)
}

func (c *cluster) rotate(through string, authority bool) {
	c.t.Helper()
	c.API(through).Operate(`"rotate_keys": {"authority": %t}`, authority)
}

// refused checks that a machine does not start, and why.
func (c *cluster) refused(m *testnode.Machine, why string) {
	c.t.Helper()
	if _, err := m.Open(c.t.Context()); err == nil || !strings.Contains(err.Error(), why) {
		c.t.Errorf("%s starts with the error %v, want %q", m.Config.NodeID, err, why)
	}
}
