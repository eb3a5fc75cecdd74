package compat

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testwait"
)

const shards = 3

var must = testcheck.NoError

// step bounds one step of a test.
func step(t *testing.T) context.Context { return testwait.Context(t, testwait.Limit) }

func clusterOptions(t *testing.T, binary program, nodes int) robustness.ClusterOptions {
	dir, err := os.MkdirTemp(t.ArtifactDir(), "cluster")
	must(t, err)
	return robustness.ClusterOptions{
		Binary: string(binary), Dir: dir, Nodes: nodes, Shards: shards, Net: robustness.NewLoopback(nil), Log: t.Logf,
	}
}

// logOnFailure prints the end of each node's log if the test fails.
func logOnFailure(t *testing.T, c *robustness.Cluster) {
	t.Cleanup(func() {
		for _, m := range c.Members() {
			if out := m.Output(); t.Failed() {
				t.Logf("end of the log of %s:\n%s", m.ID, out[max(0, len(out)-4000):])
			}
		}
	})
}

// newCluster prepares a cluster and does not start it.
func newCluster(t *testing.T, binary program, nodes int) *robustness.Cluster {
	t.Helper()
	c, err := robustness.NewCluster(clusterOptions(t, binary, nodes))
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	logOnFailure(t, c)
	return c
}

// newSingleNode prepares a cluster of one node and does not start it.
func newSingleNode(t *testing.T, binary program, flags ...string) (*robustness.Cluster, *robustness.Member) {
	t.Helper()
	c := newCluster(t, binary, 1)
	c.Use(string(binary), flags...)
	return c, c.Members()[0]
}

// call runs a command of the CLI against a node.
func (p program) call(t *testing.T, address string, args ...string) string {
	t.Helper()
	out, err := p.output(step(t), "", append(args, "--addr", address, "--timeout", "1m")...)
	must(t, err)
	return out
}

// verify checks the directory of a stopped node.
func (p program) verify(t *testing.T, dir string) (report offline.VerifyReport) {
	t.Helper()
	must(t, json.Unmarshal([]byte(p.run(t, "verify", "--data-dir", dir, "--output", "json")), &report))
	return report
}

func httpGet(address, path string) ([]byte, error) {
	rest := testapi.REST{URL: "http://" + address, Client: &http.Client{Timeout: time.Minute}}
	body, err := rest.Call(context.Background(), http.MethodGet, path, "")
	return []byte(body), err
}
