package compat

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestMixedFounders founds a cluster of two builds, which must start at the release's version. Of two founders only the
// first votes in the control group, so each build gets to drive the upgrade.
func TestMixedFounders(t *testing.T) {
	forEach(t, lastRelease, func(t *testing.T, r release) {
		released, current := r.binary(t), currentBinary(t)
		for name, builds := range map[string][]program{"released leads": {released, current}, "current leads": {current, released}} {
			t.Run(name, func(t *testing.T) {
				c := newCluster(t, current, len(builds))
				for i, m := range c.Members() {
					c.Use(string(builds[i]))
					must(t, c.Launch(m))
				}
				must(t, c.AwaitReady(step(t)))
				awaitVersion(t, c, r.version)
				checkDefinitionsAreShared(t, c)
				c.Use(string(current))
				for i, m := range c.Members() {
					if builds[i] == released {
						must(t, c.Terminate(step(t), m))
						must(t, c.Launch(m))
					}
				}
				awaitVersion(t, c, rules.Newest)
				compareShards(t, c)
			})
		}
	})
}

// checkDefinitionsAreShared changes a destination through each of two nodes in turn, and reads it through the other.
func checkDefinitionsAreShared(t *testing.T, c *robustness.Cluster) {
	var nodes []sealanev1.DestinationServiceClient
	for _, m := range c.Members() {
		conn, err := grpc.NewClient(m.Site.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(t, err)
		defer conn.Close()
		nodes = append(nodes, sealanev1.NewDestinationServiceClient(conn))
	}
	for i := range 10 {
		target := &sealanev1.HttpTarget{Url: fmt.Sprint("http://127.0.0.1:1/", i)}
		d := &sealanev1.Destination{Name: "shared", Adapter: &sealanev1.Destination_Http{Http: target}}
		applied, err := nodes[i%2].ApplyDestination(step(t), &sealanev1.ApplyDestinationRequest{Destination: d})
		must(t, err)
		read, err := nodes[(i+1)%2].GetDestination(step(t), &sealanev1.GetDestinationRequest{Name: d.Name})
		must(t, err)
		if got, want := read.GetDestination().GetVersion(), applied.GetVersion(); got != want {
			t.Errorf("the other node shows version %d, want %d", got, want)
		}
	}
}

// TestUpgradeBegunByRelease kills a release in the middle of its own upgrade. Under a hold the current build
// must finish that upgrade and go no further than the floor, so that the last release opens the directory.
func TestUpgradeBegunByRelease(t *testing.T) {
	upgraders := slices.DeleteFunc(slices.Clone(builtReleases()), func(r release) bool { return r.version == rules.Oldest })
	forEach(t, upgraders, testUpgradeBegunByRelease)
}

func testUpgradeBegunByRelease(t *testing.T, r release) {
	released, current := r.binary(t), currentBinary(t)
	for _, point := range []string{fault.PointUpgradeMarked, fault.PointUpgradeShard} {
		t.Run(point, func(t *testing.T) {
			dir := killedAt(t, released, point)
			open := func(p program, dir string, want rules.Version, flags ...string) string {
				c, node := newSingleNode(t, p, flags...)
				must(t, os.CopyFS(node.Dir, os.DirFS(dir)))
				must(t, c.Start(step(t)))
				awaitVersion(t, c, want)
				must(t, c.Terminate(step(t), node))
				return node.Dir
			}
			held := open(current, dir, rules.Floor, "--hold-upgrade")
			if r.version == rules.Floor {
				open(released, held, r.version)
			}
			open(current, dir, rules.Newest)
		})
	}
}

// killedAt returns the data directory of a node that was killed at a stall point of its upgrade.
func killedAt(t *testing.T, p program, point string) string {
	c, node := newSingleNode(t, p, "--hold-upgrade")
	must(t, c.Start(step(t)))
	must(t, node.Faults.Set(step(t), func(s *fault.Spec) { s.Stalls = map[string]fault.Pause{point: {For: -1}} }))
	ctx, cancel := context.WithCancel(step(t))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		// It cannot succeed, and awaitStall notices if it does not get far enough.
		_, _ = p.output(ctx, "", "cluster", "upgrade", "--reason", "test", "--addr", node.Site.GRPC, "--timeout", "1m")
	}()
	defer func() {
		cancel()
		<-ended
	}()
	must(t, c.Kill(awaitStall(t, c, point)))
	return node.Dir
}

// awaitStall returns the node that has reached a stall point.
func awaitStall(t *testing.T, c *robustness.Cluster, point string) (stalled *robustness.Member) {
	testwait.NoError(t, "a stalled node", func() error {
		for _, stalled = range c.Members() {
			if counts, err := stalled.Faults.Counts(t.Context()); err != nil || counts["stall."+point] > 0 {
				return err
			}
		}
		return fmt.Errorf("no node has reached %s", point)
	})
	return stalled
}
