package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/testreceiver"
	"github.com/sealane/sealane/test/internal/realnode"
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
		destination := filepath.Join(c.dir, "orders.yaml")
		const definition = "{name: orders, http: {url: %q, signing: {standard_webhooks: {secret: {generate: true}}}}}"
		must(t, os.WriteFile(destination, fmt.Appendf(nil, definition, receiver.URL), 0o600))
		released.call(t, address, "destination", "apply", "-f", destination)
		released.call(t, address, "lane", "pause", "orders", "--reason", "test")
		released.call(t, address, "message", "submit", "orders", "--payload", "kept")
		early := c.command(current, "init", "--adopt", "--advertise", "127.0.0.1", "--dir", filepath.Join(c.dir, "n1"))
		if out, err := early.CombinedOutput(); err == nil || !strings.Contains(string(out), "stop the node first") {
			t.Errorf("a running node is adopted: %s", out)
		}
		for _, id := range c.ids {
			must(t, c.processes[id].Terminate(step(t)))
		}

		c.cli = current
		adopt := func(id string, flags ...string) string {
			return c.call(append([]string{"init", "--adopt", "--advertise", "127.0.0.1", "--dir", filepath.Join(c.dir, id)}, flags...)...)
		}
		adopt("n1")
		shared := t.TempDir()
		for _, name := range []string{"credentials/cluster.keys", "credentials/authority.pem", "auth.yaml"} {
			must(t, os.Link(filepath.Join(c.dir, "n1", name), filepath.Join(shared, filepath.Base(name))))
		}
		adopt("n2", "--keys", shared)
		adopt("n3", "--keys", shared)
		if out := adopt("n3", "--keys", shared); !strings.Contains(out, "Nothing was changed") {
			t.Errorf("a repeat prints %s", out)
		}
		c.startAll(current)
		c.awaitHealthy(rules.Newest)
		c.call("lane", "resume", "orders", "--reason", "test")
		receiver.Await(t, 1, func(q testreceiver.Request) bool {
			return string(q.Body) == "kept" && q.Header.Get("Webhook-Signature") != ""
		})
		c.add(current)
		c.awaitHealthy(rules.Newest)
		if status := c.call("cluster", "status"); strings.Contains(status, "disagree") {
			t.Error(status)
		}
	})
}

// startPlainCluster starts three nodes without TLS, and returns the gRPC address of the first.
func startPlainCluster(t *testing.T, p program) (c *initCluster, address string) {
	c = &initCluster{t: t, cli: p, dir: t.TempDir(), ids: []string{"n1", "n2", "n3"}, processes: map[string]*realnode.Process{}}
	key := filepath.Join(c.dir, "cluster.keys")
	c.call("secret", "new-key", key)
	var founders []string
	for _, id := range c.ids {
		founders = append(founders, id+"="+realnode.FreeAddress(t))
	}
	const settings = "{node-id: %s, data-dir: %q, grpc-addr: %q, http-addr: %q, peer-addr: %q, initial-cluster: [%s], " +
		"cluster-key: %q, shards: %d, allow-loopback-destinations: true}"
	for i := len(c.ids) - 1; i >= 0; i-- {
		id, peer, _ := strings.Cut(founders[i], "=")
		dir := filepath.Join(c.dir, id)
		address = realnode.FreeAddress(t)
		text := fmt.Appendf(nil, settings, id, filepath.Join(dir, "data"), address, realnode.FreeAddress(t), peer,
			`"`+strings.Join(founders, `", "`)+`"`, key, shards)
		must(t, os.Mkdir(dir, 0o700))
		must(t, os.WriteFile(filepath.Join(dir, settingsFile), text, 0o600))
	}
	c.startAll(p)
	return c, address
}

// startAll starts the nodes together, since none is ready without a majority.
func (c *initCluster) startAll(p program) {
	for _, id := range c.ids {
		c.processes[id] = realnode.Background(c.t, c.command(p, "serve", "--config", filepath.Join(c.dir, id, settingsFile)))
	}
	for _, id := range c.ids {
		c.processes[id].Await(c.t, realnode.ReadyLine)
	}
}
