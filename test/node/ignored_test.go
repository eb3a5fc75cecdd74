package node

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/test/support/testscale"

	"github.com/sealane/sealane/test/support/testnode"
)

// wantIgnored checks what a node says of its settings, once it has had the time to look. An empty text wants nothing.
func (c *trio) wantIgnored(id, want string) {
	c.t.Helper()
	time.Sleep(30 * time.Second)
	synctest.Wait()
	if got := partsOf(c.Node(id)).Member.IgnoredSettings(); !strings.Contains(got, want) || want == "" && got != "" {
		c.t.Errorf("%s says %q, want %q", id, got, want)
	}
}

func TestInitialClusterOfANodeThatRanAlone(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := &trio{t.NewCluster(3), t}
		cfg := &c.Machines["n1"].Config
		founders := cfg.InitialCluster
		cfg.InitialCluster = nil
		c.Start("n1")
		c.wantIgnored("n1", "")
		c.Stop("n1")
		cfg.InitialCluster = founders
		c.Start("n1")
		c.wantIgnored("n1", "initial-cluster is ignored: the data directory already belongs to a cluster without n2, n3")

		c.Join("n2", "n1") // as advised
		c.Join("n3", "n1")
		c.wantIgnored("n1", "")
	})
}

func TestJoinOfAnotherCluster(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		other := c.Add("other")
		c.Start("other")
		c.StopAll()
		other.Config.Join = c.Machines["n1"].Config.PeerAddr
		c.Start("other")
		c.wantIgnored("other", "") // the address may be that of a member that was replaced
		c.Start("n1")
		c.wantIgnored("other", "join is ignored")
	})
}

func TestOriginalSettingsAreNotReported(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		c.Join("n4", "n3")
		c.Join("n5", "n1")
		c.Stop("n3")
		c.command(t.Context(), "n1", &catalog.SetNodeState{Node: "n3", State: catalog.NodeRemoved, Gone: true})
		time.Sleep(time.Minute)
		for _, id := range []string{"n1", "n4", "n5"} {
			c.Restart(id)
			c.wantIgnored(id, "")
		}
	})
}
