package compat

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// clusterFixture describes all files of the nodes that a release has set up with `init` and `invite`.
type clusterFixture struct {
	Written time.Time
	Dir     string // where the nodes' directories were, which their settings name
	Nodes   []string
	APIKey  string // of the administrator
	Token   string // an invitation that was not used
	Grown   bool   // the cluster has got five replicas and more shards
}

// TestStoredCluster starts the committed clusters of every release that has `init`.
func TestStoredCluster(t *testing.T) { testClusters(t, loadCluster) }

func loadCluster(t *testing.T, r release, form string) (f clusterFixture, dir string) {
	dir = t.TempDir()
	unpack(t, r.testdata("cluster-"+form+".zip"), dir, &f)
	return f, dir
}

// TestFreshCluster has each release set up its clusters again.
func TestFreshCluster(t *testing.T) {
	if !*recording {
		testscale.OnlyFull(t, "it builds every release")
	}
	testClusters(t, writeCluster)
}

func testClusters(t *testing.T, source func(t *testing.T, r release, form string) (clusterFixture, string)) {
	forEach(t, withInit(releases), func(t *testing.T, r release) {
		leaveOlderToCheck(t, r)
		for _, form := range []string{stopped, killed} {
			t.Run(form, func(t *testing.T) {
				f, dir := source(t, r, form)
				for name, version := range map[string]rules.Version{"held": rules.Floor, "upgraded": rules.Newest} {
					t.Run(name, func(t *testing.T) {
						testnode.Simulate(t, func(t *testnode.T) { checkClusterReturns(t, f, dir, version) })
					})
				}
			})
		}
	})
}

// writeCluster ends all nodes as soon as the cluster has stored an event. Killed nodes have then flushed little of their
// state, and have the rest in their logs.
func writeCluster(t *testing.T, r release, form string) (clusterFixture, string) {
	c := startInitCluster(t, r.binary(t), 3)
	c.awaitHealthy(r.version)
	f := clusterFixture{Dir: c.Home, APIKey: c.apiKey, Grown: r.version.Has(rules.Growth)}
	if f.Grown {
		c.join(r.binary(t))
		c.join(r.binary(t))
		c.CLI("cluster", "set-replicas", "5", "--reason", "test", "--wait")
		c.CLI("cluster", "add-shards", "--to", fmt.Sprint(fixtureShards), "--reason", "test", "--wait")
		c.awaitHealthy(r.version)
	}
	f.Token = c.CLI("cluster", "invite", fmt.Sprint("n", len(c.Nodes)+1))
	c.CLI("stream", "apply", "events")
	c.CLI("stream", "publish", "events", "--payload", "before")
	for _, n := range c.Nodes {
		f.Nodes = append(f.Nodes, n.ID)
		if form == killed {
			n.Kill()
		} else {
			n.Stop()
		}
	}
	f.Written = time.Now().UTC()
	if *recording {
		pack(t, r.testdata("cluster-"+form+".zip"), c.Home, f)
	}
	return f, c.Home
}

// prepareCluster sets up a copy of the nodes, and an administrator's client of the first. They are simulated, so they
// have the date and the ports of their recording, and their certificates and the invitation have not expired.
func prepareCluster(t *testnode.T, f clusterFixture, original string, version rules.Version) (*testnode.Cluster, *client.Client) {
	dir := t.TempDir()
	copyPrivately(t, dir, original)
	t.Pause(time.Until(f.Written))
	nodes := t.NewCluster(0)
	for _, id := range f.Nodes {
		settings, err := os.ReadFile(filepath.Join(dir, id, realnode.SettingsFile))
		t.Must(err)
		cfg := &nodes.Add(id).Config
		testnode.DefaultSizes(cfg)
		t.Must(readSettings(strings.ReplaceAll(string(settings), f.Dir, dir), cfg))
		cfg.HoldUpgrade = version < rules.Newest
	}
	first := nodes.Machines[f.Nodes[0]].Config
	roots, err := client.LoadTLS(trust.Dir(first.CredentialsDir).Path(trust.TrustedFile), "", "")
	t.Must(err)
	return nodes, t.Client(first.GRPCAddr, client.Options{TLS: roots, APIKey: f.APIKey})
}

func checkClusterReturns(t *testnode.T, f clusterFixture, original string, version rules.Version) {
	nodes, c := prepareCluster(t, f, original, version)
	nodes.StartAll()
	testwait.NoError(t, "a healthy cluster", func() error {
		r, err := c.Cluster().GetCluster(t.Context(), &sealanev1.GetClusterRequest{})
		if err != nil {
			return err
		}
		if got := len(r.GetCluster().GetShards()); f.Grown && got != fixtureShards {
			return fmt.Errorf("%d shards, want %d", got, fixtureShards)
		}
		return checkHealthy(r.GetCluster(), len(f.Nodes), len(f.Nodes), version)
	})

	checkStreamGoesOn(t, c)
	token, err := trust.ParseToken(f.Token)
	t.Must(err)
	if _, _, err := token.Enroll(t.Context(), t.Dial, trust.NewMemberKey()); err != nil {
		t.Errorf("the release's invitation: %v", err)
	}
}

func checkStreamGoesOn(t *testnode.T, c *client.Client) {
	_, err := c.Publish(t.Context(), client.Entry{Stream: "events", Payload: []byte("after")})
	t.Must(err)
	page, err := c.Streams().ListEntries(t.Context(), &sealanev1.ListEntriesRequest{Name: "events"})
	t.Must(err)
	var payloads []string
	for _, e := range page.GetEntries() {
		payloads = append(payloads, string(e.GetPayload()))
	}
	if !slices.Equal(payloads, []string{"before", "after"}) {
		t.Errorf("the stream has %q", payloads)
	}
}

// copyPrivately copies a directory, and lets only its owner read the files, as `init` does.
func copyPrivately(t *testnode.T, to, from string) {
	t.Must(os.CopyFS(to, os.DirFS(from)))
	t.Must(filepath.WalkDir(to, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		return os.Chmod(path, 0o600)
	}))
}

// readSettings reads a file that `init` wrote, in which every value is a string.
func readSettings(text string, cfg *server.Config) error {
	var settings map[string]string
	if err := yaml.Unmarshal([]byte(text), &settings); err != nil {
		return err
	}
	for field, value := range reflect.ValueOf(cfg).Elem().Fields() {
		key := field.Tag.Get("koanf")
		if given, ok := settings[key]; ok {
			scalar := yaml.Node{Kind: yaml.ScalarNode, Value: given}
			if err := scalar.Decode(value.Addr().Interface()); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
			delete(settings, key)
		}
	}
	if len(settings) > 0 {
		return fmt.Errorf("this build lacks the settings %v", settings)
	}
	return nil
}
