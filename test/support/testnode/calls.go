package testnode

import (
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testapi"
)

// Client returns a Go client that knows the given nodes, or all. In a cluster with Credentials it calls as Admin.
func (c *Cluster) Client(ids ...string) *client.Client {
	c.t.Helper()
	if len(ids) == 0 {
		ids = c.IDs()
	}
	var addresses []string
	for _, id := range ids {
		addresses = append(addresses, c.Machines[id].grpcAddress())
	}
	var options client.Options
	if c.Credentials != nil {
		options.TLS = c.Credentials.TLS()
		options.APIKey = c.Credentials.Keys[Admin.Name].Text
	}
	return c.t.Client(strings.Join(addresses, ","), options)
}

// API returns a caller with a new Client, which repeats calls and chooses among the nodes.
func (c *Cluster) API(ids ...string) testapi.Caller {
	c.t.Helper()
	return testapi.New(c.t, c.Client(ids...))
}

// Conn returns a new connection to one node. It uses TLS if the cluster has Credentials, but sends no API key.
func (c *Cluster) Conn(id string) *grpc.ClientConn {
	c.t.Helper()
	var options []grpc.DialOption
	if c.Credentials != nil {
		options = append(options, grpc.WithTransportCredentials(credentials.NewTLS(c.Credentials.TLS())))
	}
	return c.t.Conn(c.Machines[id].grpcAddress(), options...)
}

// At returns a caller with a new Conn, which makes each call once and at that node. It needs a cluster without
// authentication.
func (c *Cluster) At(id string) testapi.Caller {
	c.t.Helper()
	return testapi.New(c.t, testapi.Direct{Conn: c.Conn(id)})
}

// REST returns a new client of an HTTP port without TLS.
func (t *T) REST(address string) testapi.REST {
	return testapi.REST{URL: "http://" + address, Client: &http.Client{Transport: t.Transport(), Timeout: restTimeout}}
}

const restTimeout = 30 * time.Second

// Metrics scrapes every running node of a cluster without TLS, and sums each series over the nodes.
func (c *Cluster) Metrics() testapi.Metrics {
	c.t.Helper()
	sums := testapi.Metrics{}
	for _, node := range c.Nodes() {
		rest := c.t.REST(node.HTTPAddr())
		metrics, err := rest.Metrics(c.t.Context())
		c.t.Must(err)
		rest.Client.CloseIdleConnections()
		for series, value := range metrics {
			sums[series] += value
		}
	}
	return sums
}

// grpcAddress asks a running node, because one on real sockets chooses its port when it starts.
func (m *Machine) grpcAddress() string {
	if node := m.Node(); node != nil {
		return node.GRPCAddr()
	}
	return m.Config.GRPCAddr
}
