package realnode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sealane/sealane/client"
)

// Cluster is the founders of a cluster, with the IDs n1, n2 and so on.
type Cluster []*Node

// NewCluster prepares the founders of a cluster, each as New does, and does not start them.
func NewCluster(t testing.TB, size int, flags ...string) Cluster {
	t.Helper()
	c := make(Cluster, size)
	for i := range c {
		c[i] = newNode(t, fmt.Sprint("n", i+1), flags)
	}
	founders := c.Founders()
	for _, n := range c {
		n.Flags = append(n.Flags, founders)
	}
	return c
}

// StartCluster starts a new cluster and waits until every node is ready.
func StartCluster(t testing.TB, size int, flags ...string) Cluster {
	t.Helper()
	c := NewCluster(t, size, flags...)
	c.Start()
	return c
}

// Founders returns the flag that names the nodes of the cluster.
func (c Cluster) Founders() string {
	var founders []string
	for _, n := range c {
		founders = append(founders, n.ID+"="+n.Peer)
	}
	return "--initial-cluster=" + strings.Join(founders, ",")
}

// Start launches all nodes and waits until each is ready. The flags apply to this launch only.
func (c Cluster) Start(flags ...string) {
	c[0].t.Helper()
	for _, n := range c {
		n.Launch(flags...)
	}
	for _, n := range c {
		n.AwaitReady()
	}
}

// Dial returns a client that knows every node, and is closed when the test ends.
func (c Cluster) Dial(o client.Options) *client.Client {
	c[0].t.Helper()
	return dial(c[0].t, c.addresses(), o)
}

func (c Cluster) addresses() string {
	var addresses []string
	for _, n := range c {
		addresses = append(addresses, n.GRPC)
	}
	return strings.Join(addresses, ",")
}
