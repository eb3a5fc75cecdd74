package compat

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// belowFloor returns the releases whose nodes this build refuses as peers.
func belowFloor(list []release) []release {
	return slices.DeleteFunc(slices.Clone(list), func(r release) bool { return r.version >= rules.Floor })
}

// checkWaits requires the status of a cluster that serves nothing, and says why.
func checkWaits(c *sealanev1.Cluster, why string) error {
	findings := c.GetFindings()
	if c.GetHealth() != sealanev1.ClusterHealth_UNAVAILABLE || len(findings) == 0 ||
		findings[0].GetKind() != "upgrade_unfinished" || !strings.HasSuffix(findings[0].GetCause(), why) {
		return fmt.Errorf("the cluster is %s with %v, want it to wait for %s", c.GetHealth(), findings, why)
	}
	return nil
}

// TestOldClusterWaitsForALostNode starts a killed cluster without one of its nodes.
func TestOldClusterWaitsForALostNode(t *testing.T) {
	testscale.Check(t)
	forEach(t, belowFloor(withInit(releases)), func(t *testing.T, r release) {
		f, dir := loadCluster(t, r, killed)
		testnode.Simulate(t, func(t *testnode.T) {
			nodes, c := prepareCluster(t, f, dir, rules.Newest)
			present, lost := f.Nodes[:len(f.Nodes)-1], f.Nodes[len(f.Nodes)-1]
			started := nodes.Begin(present...)
			t.Pause(10 * time.Second)
			why := "waits for a response from " + lost
			view, err := c.Cluster().GetCluster(t.Context(), &sealanev1.GetClusterRequest{})
			t.Must(err)
			t.Must(checkWaits(view.GetCluster(), why))

			asked := time.Now() // a simulated clock, which advances only while everything waits
			_, published := c.Streams().Publish(t.Context(), &sealanev1.PublishRequest{Stream: "events", Payload: []byte("early")})
			if waited := time.Since(asked); waited >= time.Second {
				t.Errorf("the refusal took %s, in which a client's deadline leaves it in doubt", waited)
			}
			_, listed := c.Streams().ListStreams(t.Context(), &sealanev1.ListStreamsRequest{})
			_, paused := c.Control().CreateOperation(t.Context(), testapi.Request("pause", `"pause_cluster": {}`))
			for _, err := range []error{published, listed, paused} {
				st := status.Convert(err)
				if st.Code() != codes.Unavailable || apierr.ReasonOf(st) != "CLUSTER_UPGRADING" || !strings.HasSuffix(st.Message(), why) {
					t.Errorf("a call below the floor: %v", err)
				}
			}
			if details := fmt.Sprint(status.Convert(published).Details()); !strings.Contains(details, "NOT_ACCEPTED") {
				t.Errorf("the refused publish has %s", details)
			}

			removal := fmt.Sprintf(`"remove_node": {"node_id": %q, "gone": true}`, lost)
			_, err = c.Control().CreateOperation(t.Context(), testapi.Request("remove", removal))
			t.Must(err)
			started()
			checkStreamGoesOn(t, c)
		})
	})
}

// TestUpgradeFromAnOlderRelease first tries a rolling upgrade, which is refused, and then kills the cluster under load
// and starts all its nodes with this build. It kills a node at each stage of the raise.
func TestUpgradeFromAnOlderRelease(t *testing.T) {
	testscale.OnlyFull(t, "it builds the older releases")
	forEach(t, belowFloor(releases), func(t *testing.T, r release) {
		c, current := startLoadedCluster(t, r), program(programs.SealaneWithFaults(t))
		_, err := current.output(step(t), "", "deadletter", "purge", "--destination", "hold", "--error", "none such",
			"--reason", "test", "--yes", "--addr", c.Member("n1").Site.GRPC)
		if !strings.Contains(fmt.Sprint(err), "nothing was sent") {
			t.Errorf("a purge whose filter the release may ignore: %v", err)
		}
		c.tryBeside(c.Member("n1"), current)
		c.replace(c.Member("n1"), r.binary(t))

		for _, m := range c.Members() {
			must(t, c.Kill(m))
		}
		c.Use(string(current))
		for _, m := range c.Members()[:2] {
			must(t, c.Launch(m))
		}
		c.awaitWaiting(c.Member("n1"), "waits for a response from n3")
		received := len(c.Receiver.Requests())
		c.awaitOutput(c.Member("n2"), "accepts nothing until it has reached apply version")
		if now := len(c.Receiver.Requests()); now != received {
			t.Errorf("%d requests were sent below the floor", now-received)
		}

		down := c.Member("n3")
		for _, point := range []string{fault.PointUpgradeMarked, fault.PointUpgradeShard} {
			c.launchWithStalls(down, map[string]fault.Pause{point: {For: -1}})
			down = awaitStall(t, c.Cluster, point)
			must(t, c.Kill(down))
		}
		c.launchWithStalls(down, nil)
		awaitVersion(t, c.Cluster, rules.Newest)
		c.workAndCompare()
		e, err := c.Finish(t.Context(), rand.New(rand.NewPCG(1, 1)))
		t.Log(c.Summary(nil, e))
		must(t, err)
		for _, finding := range c.Findings(e) {
			t.Error(finding)
		}
		c.compareControlAndStop(current)
	})
}

// tryBeside runs one node with this build for a while. The node must say what is wrong, and the others must go on.
func (c loadedCluster) tryBeside(m *robustness.Member, current program) {
	const advice = "upgrade to one release after the other"
	must(c.t, c.Terminate(step(c.t), m))
	c.Use(string(current))
	must(c.t, c.Launch(m))
	c.awaitOutput(m, advice)
	c.awaitOutput(c.Member("n2"), advice)
	c.awaitWaiting(m, "waits for a newer binary on n2, n3")
	c.work()
}

func (c loadedCluster) awaitOutput(m *robustness.Member, text string) {
	c.t.Helper()
	testwait.Until(c.t, m.ID+" logs "+text, func() bool { return strings.Contains(m.Output(), text) })
}

func (c loadedCluster) awaitWaiting(m *robustness.Member, why string) {
	c.t.Helper()
	testwait.NoError(c.t, "the status", func() error {
		view, err := clusterAt(m.Site.HTTP)
		return errors.Join(err, checkWaits(view, why))
	})
}
