package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// soundText is in the URL of the destination and in every payload, so both groups hold it. Altering replaces it.
const soundText, wrongText = "sound-text", "wrong-text"

const onlyShard = 1 // the group number of the only shard

// divergence is a cluster of three nodes and one shard with a delivered message.
type divergence struct {
	*trio
	t       *testnode.T
	ctx     context.Context
	url     string
	message string
}

func startDivergence(t *testnode.T, change func(*server.Config)) *divergence {
	ctx := testwait.Context(t, 3*patience)
	d := &divergence{t: t, ctx: ctx, url: newReceiver(t).URL + "/ok?" + soundText}
	d.trio = startCluster(t, 3, func(cfg *server.Config) { cfg.Shards = 1 }, change)
	d.apply(ctx, "n1", "hook", d.url)
	d.message = d.deliver("n1", "hook")
	return d
}

func everySecond(cfg *server.Config) { cfg.VerifyInterval = time.Second }

func (d *divergence) deliver(through, destination string) string {
	d.t.Helper()
	id := d.At(through).WithContext(d.ctx).Send(destination, soundText)
	d.delivered(d.ctx, through, id)
	return id
}

// alter edits the replicas of a node in its data directory while it is stopped.
func (d *divergence) alter(node, text string, groups ...uint32) {
	d.t.Helper()
	must := func(err error) {
		d.t.Helper()
		d.t.Must(err)
	}
	d.read(node) // it has caught up
	must(partsOf(d.Node(node)).Store.Flush(d.ctx))
	d.Stop(node)
	db, err := pebble.Open("memory/state", &pebble.Options{FS: d.Machines[node].Disk, DisableWAL: true, ErrorIfNotExists: true})
	must(err)
	prefix := func(group uint32) []byte { return binary.BigEndian.AppendUint32([]byte{'G'}, group) }
	for _, group := range groups {
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: prefix(group), UpperBound: prefix(group + 1)})
		must(err)
		for it.First(); it.Valid(); it.Next() {
			must(db.Set(it.Key(), bytes.ReplaceAll(it.Value(), []byte(soundText), []byte(text)), pebble.NoSync))
		}
		must(it.Close())
	}
	must(db.Flush())
	must(db.Close())
	d.Start(node)
}

// read returns the text that a node shows from each group, and the node whose replica of the shard was read.
func (d *divergence) read(through string) (texts [2]string, from string) {
	d.t.Helper()
	conn := d.conn(through)
	testwait.Until(d.t, "reads through "+through, func() bool {
		m, err := sealanev1.NewQueryServiceClient(conn).GetMessage(d.ctx,
			&sealanev1.GetMessageRequest{Id: d.message, IncludePayload: true, Consistency: sealanev1.Consistency_linearizable})
		v, err2 := sealanev1.NewDestinationServiceClient(conn).GetDestination(d.ctx, &sealanev1.GetDestinationRequest{Name: "hook"})
		_, texts[catalog.ControlGroup], _ = strings.Cut(v.GetDestination().GetHttp().GetUrl(), "?")
		texts[onlyShard], from = string(m.GetMessage().GetPayload()), m.GetRead().GetNode()
		return err == nil && err2 == nil
	})
	return texts, from
}

func groupIn(c *sealanev1.Cluster, group uint32) *sealanev1.Shard {
	if group == catalog.ControlGroup {
		return c.GetControlGroup()
	}
	return c.GetShards()[0]
}

// backupSource returns the node whose replica a backup through a node reads.
func (d *divergence) backupSource(through string, group uint32) (node string) {
	d.t.Helper()
	req := &sealanev1.BackupRequest{}
	if group == onlyShard {
		req.Shard = proto.Uint32(0)
	}
	stream, err := sealanev1.NewClusterServiceClient(d.conn(through)).Backup(d.ctx, req)
	for err == nil {
		var part *sealanev1.BackupResponse
		part, err = stream.Recv()
		node += part.GetHeader().GetNodeId()
	}
	if node == "" {
		d.t.Fatalf("backup through %s: %v", through, err)
	}
	return node
}

// wantQuarantined waits until the status names the node, and checks that nothing comes from its replica.
func (d *divergence) wantQuarantined(node string, group uint32) {
	d.t.Helper()
	ref, _ := partsOf(d.Node(node)).Groups.Ref(group)
	testwait.Until(d.t, "the quarantine", ref.Quarantined)
	if texts, _ := d.read(node); texts[group] != soundText {
		d.t.Errorf("%s shows %q", node, texts[group])
	}
	d.until(d.ctx, node, "the quarantine is shown", func(c *sealanev1.Cluster) bool {
		g := groupIn(c, group)
		wrong := func(r *sealanev1.Replica) bool { return r.GetQuarantined() != (r.GetNodeId() == node) }
		return g.GetDiverged() && strings.Contains(g.GetTrouble(), "node "+node+" differs") && g.GetAvailable() &&
			g.GetLeader() != node && !slices.ContainsFunc(g.GetReplicas(), wrong)
	})
	if d.backupSource(node, group) == node {
		d.t.Errorf("%s serves a backup", node)
	}
	if !strings.Contains(d.metrics(node), `,node="`+node+`"} 1`) {
		d.t.Errorf("no metric names %s", node)
	}
}

// wantSound checks that every node serves the right state from its own replicas.
func (d *divergence) wantSound() {
	d.t.Helper()
	testwait.Until(d.t, "the metrics are clear", func() bool {
		return d.sum("sealane_replica_quarantined")+d.sum("sealane_digests_without_majority") == 0
	})
	for node := range d.Nodes() {
		if texts, from := d.read(node); texts != [2]string{soundText, soundText} || from != node {
			d.t.Errorf("%s shows %q from %s", node, texts, from)
		}
	}
	d.until(d.ctx, "n1", "the cluster is healthy", func(c *sealanev1.Cluster) bool {
		return c.GetControlGroup().GetTrouble()+c.GetShards()[0].GetTrouble() == ""
	})
}

func repairRequest(id string, r *sealanev1.RepairReplicas) *sealanev1.CreateOperationRequest {
	return &sealanev1.CreateOperationRequest{
		OperationId: id, Reason: "test", Parameters: &sealanev1.CreateOperationRequest_RepairReplicas{RepairReplicas: r},
	}
}

func verifyRequest() *sealanev1.CreateOperationRequest {
	return testapi.Request("verify", `"verify_digests": {}`)
}

func (d *divergence) run(through string, req *sealanev1.CreateOperationRequest, want sealanev1.OperationState_Value) {
	d.t.Helper()
	o := d.order(d.ctx, through, req)
	control := sealanev1.NewControlServiceClient(d.conn(through))
	testwait.Until(d.t, "the end of "+req.GetOperationId(), func() bool {
		out, _ := control.GetOperation(d.ctx, &sealanev1.GetOperationRequest{Id: req.GetOperationId()})
		o = out.GetOperation()
		return o.GetCompletedAt() != nil
	})
	if o.GetState() != want || !proto.Equal(o.GetRepairReplicas(), req.GetRepairReplicas()) {
		d.t.Fatalf("%v, want %s", o, want)
	}
}

func (d *divergence) lead(node string, group uint32) {
	d.t.Helper()
	ref, _ := partsOf(d.Node(node)).Groups.Ref(group)
	testwait.Until(d.t, node+" leads", func() bool {
		for _, n := range d.Nodes() {
			if g, err := partsOf(n).Groups.Group(group); err == nil {
				_ = g.TransferLeadershipTo(d.ctx, partsOf(d.Node(node)).Proc.Replica) // only the leader can
			}
		}
		return ref.Leads()
	})
}

func TestAlteredFollowerIsFoundAndRepaired(t *testing.T) {
	for _, group := range []uint32{catalog.ControlGroup, onlyShard} {
		t.Run(catalog.GroupName(group), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				d := startDivergence(t, everySecond)
				d.alter("n2", wrongText, group)
				d.wantQuarantined("n2", group)

				d.Stop("n3") // no comparison can find the divergence again, and every write needs n2's vote
				d.Restart("n2")
				d.wantQuarantined("n2", group)
				d.apply(d.ctx, "n2", "second", d.url)
				d.deliver("n2", "second")
				d.deliver("n2", "hook") // the altered definition gets into the caches
				d.Start("n3")

				d.run("n2", repairRequest("repair", &sealanev1.RepairReplicas{}), sealanev1.OperationState_COMPLETED)
				d.wantSound()
				d.lead("n2", group)
				d.deliver("n2", "hook")
				d.run("n2", verifyRequest(), sealanev1.OperationState_COMPLETED)
			})
		})
	}
}

// Nothing compares the replicas of a new cluster before the verify operation, so the altered replicas lead when they are
// found.
func TestAlteredLeader(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDivergence(t, func(*server.Config) {})
		d.alter("n1", wrongText, catalog.ControlGroup, onlyShard)
		d.lead("n1", catalog.ControlGroup)
		d.lead("n1", onlyShard)
		if texts, _ := d.read("n1"); texts != [2]string{wrongText, wrongText} {
			t.Fatalf("before it is found n1 shows %q", texts)
		}
		watchers := partsOf(d.Node("n1")).Groups.Shards()[0].Replica.Load().Watch
		before, _, _ := watchers.Subscribe(record.MessageID{})
		d.run("n1", verifyRequest(), sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING)
		d.wantQuarantined("n1", catalog.ControlGroup)
		d.wantQuarantined("n1", onlyShard)
		transfer := testapi.Request("transfer", `"transfer_leadership": {"to_node_id": "n1"}`)
		testwait.Until(t, "a transfer to it fails and says why", func() bool {
			return strings.Contains(d.order(d.ctx, "n2", transfer).String(), "n1 is quarantined")
		})

		d.run("n1", repairRequest("repair", &sealanev1.RepairReplicas{}), sealanev1.OperationState_COMPLETED)
		d.wantSound()
		if after, _, _ := watchers.Subscribe(record.MessageID{}); !wait.IsClosed(before.Gone) || wait.IsClosed(after.Gone) {
			t.Error("watchers must be sent to another node during the quarantine, and only then")
		}
	})
}

func TestDivergenceWithoutMajority(t *testing.T) {
	testscale.Nightly(t)
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDivergence(t, func(cfg *server.Config) { cfg.HoldUpgrade = true })
		time.Sleep(11 * time.Minute) // a cluster is not compared in its first ten minutes
		synctest.Wait()
		d.ctx = testwait.Context(t, 3*patience)
		d.alter("n1", wrongText, onlyShard)
		d.alter("n2", "other-text", onlyShard)
		d.lead("n1", onlyShard)
		d.run("n3", upgradeRequest("upgrade"), sealanev1.OperationState_COMPLETED)
		d.until(d.ctx, "n3", "the comparison after the upgrade", func(c *sealanev1.Cluster) bool {
			return strings.Contains(c.GetShards()[0].GetTrouble(), "repair --shard 0 --from NODE")
		})
		d.run("n3", repairRequest("undecided", &sealanev1.RepairReplicas{}), sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING)
		if texts, _ := d.read("n1"); texts[onlyShard] != wrongText || d.sum("sealane_replica_quarantined") != 0 ||
			d.sum("sealane_digests_without_majority") == 0 {
			t.Errorf("n1 shows %q; nothing but the mismatch may be reported:\n%s", texts, d.metrics("n1"))
		}
		d.run("n3", repairRequest("decided", &sealanev1.RepairReplicas{Shard: proto.Uint32(0), FromNodeId: "n3"}),
			sealanev1.OperationState_COMPLETED)
		d.wantSound()
	})
}

// A node that is alone with a quarantined control replica refuses to read it, and stays up for the others' return.
func TestQuarantinedControlReplicaAlone(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDivergence(t, everySecond)
		d.alter("n2", wrongText, catalog.ControlGroup)
		d.wantQuarantined("n2", catalog.ControlGroup)
		d.Stop("n1")
		d.Stop("n3")
		_, err := sealanev1.NewDestinationServiceClient(d.conn("n2")).ListDestinations(d.ctx, &sealanev1.ListDestinationsRequest{})
		if apierr.ReasonOf(status.Convert(err)) != "NO_REPLICA" {
			t.Errorf("a listing: %v", err)
		}
		if err := partsOf(d.Node("n2")).Groups.Reconcile(d.ctx); err != nil {
			t.Errorf("the node would stop: %v", err)
		}
		d.Start("n1")
		d.wantQuarantined("n2", catalog.ControlGroup)
	})
}

func TestRepairParameters(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		control := sealanev1.NewControlServiceClient(startCluster(t, 1).conn("n1"))
		for field, r := range map[string]*sealanev1.RepairReplicas{
			"shard":         {Shard: proto.Uint32(4)},
			"control_group": {Shard: proto.Uint32(0), ControlGroup: true},
			"from_node_id":  {FromNodeId: "n1"},
		} {
			_, err := control.CreateOperation(t.Context(), repairRequest("bad", r))
			if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "repair_replicas."+field) {
				t.Errorf("%v: %v", r, err)
			}
		}
	})
}

func TestStatusNamesAnUnreadableRecord(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDivergence(t, func(*server.Config) {})
		d.apply(d.ctx, "n1", soundText, d.url) // the lane's record has the name
		d.deliver("n1", soundText)
		d.alter("n2", "shorter", onlyShard)
		d.until(d.ctx, "n2", "the finding", func(c *sealanev1.Cluster) bool {
			return slices.ContainsFunc(c.GetFindings(), func(f *sealanev1.Finding) bool {
				return f.GetCause() == "node n2 cannot read a record of its replica"
			})
		})
		d.run("n1", repairRequest("repair", &sealanev1.RepairReplicas{}), sealanev1.OperationState_COMPLETED)
		d.wantSound()
	})
}
