package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// TestClusterWithoutTLSIsAdopted secures a cluster of a release with `init --adopt`. A message that waits, and is to be
// signed with a stored secret, must arrive afterwards.
func TestClusterWithoutTLSIsAdopted(t *testing.T) {
	forEach(t, builtReleases(), func(t *testing.T, r release) {
		if !r.version.Has(rules.Onboarding) {
			t.Skip("the release cannot generate a secret")
		}
		receiver := testreceiver.Start(t, nil)
		released, current := r.binary(t), currentBinary(t)
		c, address := startPlainCluster(t, released)
		destination := filepath.Join(c.Home, "orders.yaml")
		const definition = "{name: orders, http: {url: %q, signing: {standard_webhooks: {secret: {generate: true}}}}}"
		must(t, os.WriteFile(destination, fmt.Appendf(nil, definition, receiver.URL), 0o600))
		released.call(t, address, "destination", "apply", "-f", destination)
		released.call(t, address, "lane", "pause", "orders", "--reason", "test")
		released.call(t, address, "message", "submit", "orders", "--payload", "kept")
		early := c.CommandOf(string(current), "init", "--adopt", "--advertise", "127.0.0.1", "--dir", filepath.Join(c.Home, "n1"))
		if out, err := early.CombinedOutput(); err == nil || !strings.Contains(string(out), "stop the node first") {
			t.Errorf("a running node is adopted: %s", out)
		}
		for _, n := range c.Nodes {
			n.Stop()
			n.Binary = string(current)
		}

		c.Binary = string(current)
		adopt := func(id string, flags ...string) string {
			return c.CLI(append([]string{"init", "--adopt", "--advertise", "127.0.0.1", "--dir", filepath.Join(c.Home, id)}, flags...)...)
		}
		adopt("n1")
		shared := t.TempDir()
		for _, name := range []string{"credentials/cluster.keys", "credentials/authority.pem", "auth.yaml"} {
			must(t, os.Link(filepath.Join(c.Home, "n1", name), filepath.Join(shared, filepath.Base(name))))
		}
		adopt("n2", "--keys", shared)
		adopt("n3", "--keys", shared)
		if out := adopt("n3", "--keys", shared); !strings.Contains(out, "Nothing was changed") {
			t.Errorf("a repeat prints %s", out)
		}
		c.Nodes.Start()
		c.awaitHealthy(rules.Newest)
		c.CLI("lane", "resume", "orders", "--reason", "test")
		receiver.Await(t, 1, func(q testreceiver.Request) bool {
			return string(q.Body) == "kept" && q.Header.Get("Webhook-Signature") != ""
		})
		c.join(current)
		c.awaitHealthy(rules.Newest)
		if status := c.CLI("cluster", "status"); strings.Contains(status, "disagree") {
			t.Error(status)
		}
	})
}

// startPlainCluster starts three nodes without TLS, and returns the gRPC address of the first.
func startPlainCluster(t *testing.T, p program) (c *initCluster, address string) {
	c = newInitCluster(t, p)
	key := filepath.Join(c.Home, "cluster.keys")
	c.CLI("secret", "new-key", key)
	var founders []string
	for range 3 {
		n := c.Add(string(p))
		founders = append(founders, strconv.Quote(n.ID+"="+n.Peer))
	}
	const settings = "{node-id: %s, data-dir: %q, grpc-addr: %q, http-addr: %q, peer-addr: %q, initial-cluster: [%s], " +
		"cluster-key: %q, shards: %d, allow-loopback-destinations: true}"
	for _, n := range c.Nodes {
		text := fmt.Sprintf(settings, n.ID, n.Dir, n.GRPC, n.HTTP, n.Peer, strings.Join(founders, ", "), key, shards)
		testfile.Write(t, n.Config, text)
	}
	c.Nodes.Start()
	return c, c.Nodes[0].GRPC
}
