package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/parts"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

const newestVersion = uint32(rules.Newest)

// atVersion reports whether the features and every group are at an apply version.
func atVersion(want uint32) func(*sealanev1.Cluster) bool {
	return func(c *sealanev1.Cluster) bool {
		return c.GetApplyVersion() == want && c.GetControlGroup().GetApplyVersion() == want &&
			!slices.ContainsFunc(c.GetShards(), func(s *sealanev1.Shard) bool { return s.GetApplyVersion() != want })
	}
}

func (c *trio) wantFormat(want uint32) {
	c.t.Helper()
	for id, n := range c.Nodes() {
		if got := partsOf(n).Store.Identity().FormatVersion; got != want {
			c.t.Errorf("the directory of %s has format %d, want %d", id, got, want)
		}
	}
}

// follower names a node that does not lead the control group.
func (c *trio) follower() string {
	c.t.Helper()
	for id, n := range c.Nodes() {
		if !partsOf(n).Groups.Control.Ref.Leads() {
			return id
		}
	}
	c.t.Fatal("no follower")
	return ""
}

// applyUnchecked stores and installs a definition without the API, so that it can have the form of an older release.
func applyUnchecked(t *testnode.T, node parts.Node, apply *catalog.ApplyDestination) {
	t.Helper()
	caller := &access.Caller{Name: "test", Namespace: apply.Namespace}
	_, _, err := node.Installer.ApplyCommand(access.With(t.Context(), caller), apply)
	t.Must(err)
}

func upgradeRequest(id string) *sealanev1.CreateOperationRequest {
	return testapi.Request(id, `"upgrade_cluster": {}`)
}

func TestNewClusterStartsAtTheNewestVersion(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		if got := c.status(t.Context(), "n1"); !atVersion(newestVersion)(got) || got.GetUpgradeStatus() != "" {
			t.Errorf("%v", got)
		}
		c.Join("n2", "n1")
		c.wantFormat(newestVersion)
	})
}

func TestLargeEntriesAreCompressed(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t, func(cfg *server.Config) { cfg.Shards = 1 })
		b.apply(t, "hook", "http://127.0.0.1:1/")
		payload := strings.Repeat(`{"invoice":17}`, 10_000)
		code, answer := b.call(t, "POST", "/v1/destinations/hook/messages", payload, "Sealane-Deliver-At", time.Now().Add(time.Hour).Format(time.RFC3339))
		if code != 200 || string(b.get(t, answer["message_id"].(string)).GetPayload()) != payload {
			t.Fatal(code, answer)
		}
		log, err := partsOf(b.n).Store.RaftLog(1)
		t.Must(err)
		for i, _ := log.LastIndex(); i > 0; i-- {
			if info, _ := log.Describe(i); int(info.Bytes) > len(payload) {
				t.Errorf("entry %d has %d bytes", i, info.Bytes)
			}
		}
	})
}

func TestHeldUpgrade(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.HoldUpgrade = cfg.NodeID == "n2" })
		ctx := testwait.Context(t, 2*patience)
		c.until(ctx, "n1", "the hold is shown", func(s *sealanev1.Cluster) bool {
			return atVersion(newestVersion-1)(s) && strings.Contains(s.GetUpgradeStatus(), "--hold-upgrade is set on n2")
		})
		control := sealanev1.NewControlServiceClient(c.conn("n1"))
		c.order(ctx, "n1", testapi.Request("taken", `"snapshot": {}`))
		if _, err := control.CreateOperation(ctx, upgradeRequest("taken")); status.Code(err) != codes.AlreadyExists {
			t.Errorf("under the id of another operation: %v", err)
		}

		c.Stop("n2") // n2 must still hold back the upgrade while it is down
		_, err := control.CreateOperation(ctx, upgradeRequest("up"))
		if st := status.Convert(err); apierr.ReasonOf(st) != "UPGRADE_REQUIRED" || !strings.Contains(st.Message(), "n2") {
			t.Errorf("with a node down: %v", err)
		}
		c.Start("n2")
		c.wantFormat(newestVersion - 1)

		through := c.follower()
		testwait.Until(t, "the operation is completed", func() bool {
			return c.order(ctx, through, upgradeRequest("up")).GetState() == sealanev1.OperationState_COMPLETED
		})
		if got := c.status(ctx, through).GetApplyVersion(); got != newestVersion {
			t.Errorf("apply version %d after the operation", got)
		}
		c.until(ctx, through, "all groups are raised", atVersion(newestVersion))
		t.Must(partsOf(c.Node(through)).Upgrader.Require(ctx, rules.Rule(rules.Newest), "the feature"))
		c.wantFormat(newestVersion)
	})
}

// A node without a leader cannot tell a held upgrade from one that it has forgotten in a crash. Workers stop for good
// at UPGRADE_REQUIRED.
func TestOnlyAConfirmedVersionRefusesACall(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.HoldUpgrade = true })
		upgrader := partsOf(c.Node(c.follower())).Upgrader
		require := func(version rules.Version) error {
			return upgrader.Require(testwait.Context(t, 10*time.Second), rules.Rule(version), "the feature")
		}
		t.Must(require(rules.Floor))
		err := require(rules.Newest)
		if !errors.Is(err, catalog.ErrUpgradeRequired) || !strings.Contains(err.Error(), "--hold-upgrade is set on") {
			t.Errorf("in a held cluster: %v", err)
		}

		for id, n := range c.Nodes() {
			if partsOf(n).Upgrader != upgrader {
				c.Stop(id)
			}
		}
		t.Pause(10 * time.Second)
		t.Must(require(rules.Floor))
		if err := require(rules.Newest); status.Code(apierr.Response(err)) != codes.Unavailable {
			t.Errorf("without a leader: %v", err)
		}
	})
}

// A backup reads one group after the other, so an upgrade can fall between any two.
func TestRestoreResumesAnUpgrade(t *testing.T) {
	raiseShard := func(to uint32) func(context.Context, *server.Node) error {
		return func(ctx context.Context, n *server.Node) error {
			_, err := partsOf(n).Groups.Shards()[1].Do(ctx, replication.Engine, &command.RaiseVersion{To: to})
			return err
		}
	}
	for _, c := range []struct {
		name                 string
		raise                func(context.Context, *server.Node) error
		logVersion, restored uint32
	}{
		{"not begun", func(context.Context, *server.Node) error { return nil }, 10, newestVersion - 1},
		{"one shard", raiseShard(newestVersion), 11, newestVersion},
		{"control group", func(ctx context.Context, n *server.Node) error {
			partsOf(n).Controller.Stop()
			return partsOf(n).Upgrader.Begin(ctx, "test", "test")
		}, 11, newestVersion},
	} {
		t.Run(c.name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				ctx, dir := t.Context(), t.TempDir()
				old := startNode(t, func(cfg *server.Config) { cfg.HoldUpgrade = true })
				t.Must(c.raise(ctx, old.n))
				m, err := backup.Take(ctx, old.cluster, dir, backup.TakeOptions{})
				if err != nil || m.LogVersion != c.logVersion {
					t.Fatalf("%+v, %v; want log version %d", m, err, c.logVersion)
				}
				restored, _ := t.Restore(dir, "node-1", func(cfg *server.Config) { cfg.HoldUpgrade = true })
				b := connect(t, restored.Start())
				got, err := b.cluster.GetCluster(ctx, &sealanev1.GetClusterRequest{})
				if err != nil || !atVersion(c.restored)(got.GetCluster()) || partsOf(b.n).Store.Identity().FormatVersion != c.restored {
					t.Errorf("%v, %v; want version %d", got, err, c.restored)
				}
			})
		})
	}
}
