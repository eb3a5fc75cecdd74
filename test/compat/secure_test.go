package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// TestUpgradeKeepsMembersAndScripts upgrades clusters that grew by --join, and then runs the same script again. The third
// member never has the cluster key, since release 0.9 admitted it without.
func TestUpgradeKeepsMembersAndScripts(t *testing.T) {
	type setup struct{ tls, key bool }
	testscale.OnlyFull(t, "it builds release 0.9")
	lastOpen := slices.DeleteFunc(slices.Clone(releases), func(r release) bool { return r.name != "0.9" })
	forEach(t, lastOpen, func(t *testing.T, r release) {
		for _, s := range []setup{{true, true}, {true, false}, {false, true}, {false, false}} {
			t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) { upgradeAndJoin(t, r, s.tls, s.key) })
		}
	})
}

func upgradeAndJoin(t *testing.T, r release, tls, key bool) {
	released, current, dir := r.binary(t), currentBinary(t), filepath.Join(t.TempDir(), "credentials")
	released.run(t, "certs", "dev", dir)
	var nodes realnode.Cluster
	add := func(binary program, withKey bool) *realnode.Node {
		n := realnode.New(t)
		n.ID, n.Binary = fmt.Sprint("n", len(nodes)+1), string(binary)
		if tls {
			n.Flags = append(n.Flags, "--tls-cert="+dir+"/node.pem", "--tls-key="+dir+"/node.key", "--tls-ca="+dir+"/ca.pem")
		}
		if withKey {
			n.Flags = append(n.Flags, "--cluster-key="+dir+"/cluster.keys")
		}
		if len(nodes) > 0 {
			n.Flags = append(n.Flags, "--shards=0", "--join="+nodes[0].Peer)
		}
		nodes = append(nodes, n)
		return n
	}
	await := func(version rules.Version, open ...string) {
		api := nodes[0].Dial(client.Options{}).Cluster()
		testwait.NoError(t, "a healthy cluster", func() error {
			resp, err := api.GetCluster(t.Context(), &sealanev1.GetClusterRequest{})
			c := resp.GetCluster()
			var warned []string
			for _, f := range c.GetFindings() {
				if f.GetKind() == "admission_open" {
					warned = append(warned, f.GetNodeId())
				}
			}
			// The release states no health, so there the voters are counted.
			voters := 0
			for _, g := range append(c.GetShards(), c.GetControlGroup()) {
				for _, replica := range g.GetReplicas() {
					if g.GetAvailable() && replica.GetPlacement() == "VOTER" && replica.GetLag() == 0 {
						voters++
					}
				}
			}
			healthy := voters >= 6 && len(c.GetNodes()) == len(nodes) && (version == r.version || c.GetHealth() == sealanev1.ClusterHealth_HEALTHY)
			if !healthy || c.GetApplyVersion() != uint32(version) || version == rules.Newest && !slices.Equal(warned, open) {
				return fmt.Errorf("%v, error %v", c, err)
			}
			return nil
		})
	}
	var open []string
	for i := range 3 {
		n := add(released, key && i < 2)
		n.Start()
		if tls && (!key || i == 2) {
			open = append(open, n.ID)
		}
	}
	await(r.version)
	for _, n := range nodes {
		n.Stop()
		n.Binary = string(current)
	}
	nodes.Start()
	await(rules.Newest, open...)
	nodes[2].Stop() // it must now prove the key that it has registered
	nodes[2].Start()

	add(current, key).Start()
	if tls && !key {
		open = append(open, "n4")
	}
	await(rules.Newest, open...)
	keyless := add(current, false)
	if keyless.Launch(); !tls || !key {
		keyless.AwaitReady()
		return
	}
	must(t, keyless.AwaitOutput(step(t), "did not start"))
	if out := keyless.Output(); !strings.Contains(out, "no cluster key in common") {
		t.Errorf("a node without the key says: %s", out)
	}
}
