package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testwait"
)

// withInit returns the releases that have `sealane init`.
func withInit(list []release) []release {
	return slices.DeleteFunc(slices.Clone(list), func(r release) bool { return !r.version.Has(rules.MemberKeys) })
}

// TestClusterFromInit takes a cluster that the release has set up to the current binary, back and forward again. Each
// build also sets up a node with the other's invitation.
func TestClusterFromInit(t *testing.T) {
	forEach(t, lastRelease, func(t *testing.T, r release) {
		released, current := r.binary(t), currentBinary(t)
		c := startInitCluster(t, released, 2)
		c.join(current, "--hold-upgrade")
		roll := func(p program, flags ...string) {
			for _, n := range c.Nodes {
				c.awaitHealthy(r.version)
				n.Stop()
				n.Binary = string(p)
				n.Start(flags...)
			}
		}
		roll(current, "--hold-upgrade")
		c.join(released)
		roll(released)
		roll(current)
		c.awaitHealthy(rules.Newest)
	})
}

// initCluster is real nodes that were set up with `init` and `invite`, as the README says.
type initCluster struct {
	*realnode.Site
	t      *testing.T
	apiKey string // of the administrator
}

// newInitCluster returns a cluster without nodes, whose administrator uses a program.
func newInitCluster(t *testing.T, p program) *initCluster {
	c := &initCluster{Site: realnode.NewSite(t), t: t}
	c.Binary = string(p)
	return c
}

func startInitCluster(t *testing.T, p program, size int) *initCluster {
	c := newInitCluster(t, p)
	var result struct {
		APIKey string `json:"api_key"`
	}
	first := c.Add(string(p))
	out := c.Init(first, "--set", fmt.Sprint("shards=", shards), "--output", "json")
	must(t, json.Unmarshal([]byte(out), &result))
	c.apiKey = result.APIKey
	first.Start()
	for len(c.Nodes) < size {
		c.join(p)
	}
	return c
}

// join invites the next node, sets it up and starts it.
func (c *initCluster) join(p program, flags ...string) {
	n := c.Add(string(p))
	c.Init(n)
	n.Start(flags...)
}

func (c *initCluster) awaitHealthy(version rules.Version) {
	c.t.Helper()
	testwait.NoError(c.t, "a healthy cluster", func() error {
		out, err := c.Command("cluster", "status", "--output", "json").Output()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		var status sealanev1.Cluster
		if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(out, &status); err != nil {
			return err
		}
		return checkHealthy(&status, len(c.Nodes), 3, version)
	})
}

// checkHealthy requires a healthy cluster in which every group has its voters.
func checkHealthy(c *sealanev1.Cluster, nodes, replicas int, version rules.Version) error {
	ok := c.GetHealth() == sealanev1.ClusterHealth_HEALTHY && len(c.GetNodes()) == nodes
	for _, g := range append(c.GetShards(), c.GetControlGroup()) {
		ok = ok && g.GetApplyVersion() == uint32(version) && len(testapi.Voters(g)) >= replicas
	}
	if !ok || c.GetApplyVersion() != uint32(version) {
		return fmt.Errorf("want %d healthy nodes at version %d: %v", nodes, version, c)
	}
	return nil
}
